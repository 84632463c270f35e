// Runs a share of the mutants, and tests what does not count as catching one.

import { expect, test } from 'vitest'
import { testSeed } from '../../../scripts/ci/seed.ts'
import { MUTANTS } from '../../../scripts/mutants/list.ts'
import { edit, type Edit } from '../../../scripts/mutants/mutant.ts'
import { Search, type Verdict } from '../../../scripts/mutants/search.ts'
import { shareOf } from '../../../scripts/mutants/selection.ts'
import { runScript } from '../../simulator/run-script.ts'
import { IS_RELEASE } from '../../suites.ts'

// The release check runs all mutants in steps of their own.
if (!IS_RELEASE) {
  test('a twentieth of the mutants is caught', { timeout: 1_800_000 }, async () => {
    const { status, stdout, stderr } = await runScript('scripts/mutants/run.ts', '--share', '20', '--jobs', '1')
    console.log(stdout)
    expect(status, stdout + stderr).toBe(0)
    expect(stdout.match(/: caught by /g)).toHaveLength(shareOf(MUTANTS, 20, testSeed()).length)
  })
}

/** Replaces the simulation, so that a seed costs nothing. */
const seedRuns = (code: string): Edit => edit('simulator/workloads.ts', 'ordinary: runSeed', `ordinary: () => ${code}`)
const violates = (name: string): Edit => seedRuns(`({ simulatedMs: 1, violations: [{ guarantee: '${name}', at: 1 }] })`)

test.for([
  ['does not fit', edit('errors.ts', 'no such text', ''), 'no longer fits'],
  ['fails to load', seedRuns('('), 'NOT RUN'],
  ['ends its worker', seedRuns('process.exit(1)'), 'NOT RUN'],
  ['violates another guarantee', violates('G2'), 'violate G2 instead'],
  ['fails a seed that fails without it', violates('G1'), 'FAILS WITHOUT THE MUTANT'],
] as const)('a mutant that %s is not caught', async ([, change, why]) => {
  const verdicts: Verdict[] = []
  const search = new Search(
    { name: 'planted', guarantee: 'G1', edits: [change] },
    { seeds: [1], passesUnmutated: () => Promise.resolve(false), onVerdict: (verdict) => verdicts.push(verdict) },
  )
  await search.work()
  expect(verdicts).toMatchObject([{ seed: null, text: expect.stringContaining(why) as string }])
})
