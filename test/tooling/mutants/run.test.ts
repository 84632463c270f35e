// Tests what counts as catching a mutant. The release check runs all of them.

import { expect, test } from 'vitest'
import { edit, type Edit } from '../../../scripts/mutants/mutant.ts'
import { runNamedTest } from '../../../scripts/mutants/named-tests.ts'
import { Search, type Verdict } from '../../../scripts/mutants/search.ts'
import { runScript } from '../../simulator/run-script.ts'

/** Replaces the simulation, so that a seed costs nothing. */
const seedRuns = (code: string): Edit => ({
  file: 'scripts/simulator/workloads.ts',
  find: 'ordinary: runSeed',
  replace: `ordinary: () => ${code}`,
})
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
  expect(verdicts).toMatchObject([{ isCaught: false, text: expect.stringContaining(why) as string }])
})

test('a mutant is caught by its named test', async () => {
  const { status, stdout } = await runScript('scripts/mutants/run.ts', 'bulk-fill-overwrites-writes')
  expect(stdout).toMatch(/bulk-fill-overwrites-writes .*: caught by ".+" in test\//)
  expect(status).toBe(0)
})

test.for([
  ['changes nothing', 'export function beginWrite', 'NOT CAUGHT'],
  ['fails to load', 'export function (', 'NOT RUN'],
] as const)('a named test does not catch a mutant that %s', async ([, replacement, why]) => {
  const edits = [edit('core/quorum/write-tally.ts', 'export function beginWrite', replacement)]
  const verdict = await runNamedTest(
    { name: 'planted', guarantee: 'G1', edits },
    'test/core/quorum/write-tally.test.ts',
  )
  expect(verdict).toMatchObject({ isCaught: false, text: expect.stringContaining(why) as string })
})
