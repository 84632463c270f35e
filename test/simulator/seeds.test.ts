// Runs a few seeds of `npm run simulate`, and tests that they have no violations and are deterministic.

import { afterAll, expect, test } from 'vitest'
import { runSeedTask, seedPool, type SeedTask } from '../../scripts/simulate/seed-worker.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { Report } from '../../scripts/simulator/reports/report.ts'
import type { SeedResult } from '../../src/simulator/run.ts'
import { flagsOf, type Workload } from '../../scripts/simulator/workloads.ts'
import { IS_RELEASE } from '../suites.ts'
import { runScript } from './run-script.ts'

// `npm run coverage:simulate` runs more seeds, and in this process, to measure their coverage. A worker is faster.
const COVERED = process.env['QUORATE_SEEDS']
const LIMIT = { timeout: 30_000 * Number(COVERED ?? 24) }
const pool = seedPool({ jobs: 1 })
afterAll(() => pool[Symbol.asyncDispose]())

const run = async (task: SeedTask): Promise<SeedResult> => (await (COVERED ? runSeedTask(task) : pool.run(task))).result

/** A seed draws a few of many kinds of fault, so the first seeds need not have the most common ones. This one has them. */
const EVERYDAY_SEED = 2518

/** Runs the first `count` seeds, and then the `further` ones. */
async function passing(
  workload: Workload,
  count: number,
  operationsMin: number,
  further: readonly number[] = [],
): Promise<SeedResult[]> {
  const results: SeedResult[] = []
  const first = Array.from({ length: Number(COVERED ?? count) }, (_, index) => index + 1)
  for (const seed of [...first, ...further]) {
    const result = await run({ seed, workload })
    expect(result.violations, `npm run simulate -- ${flagsOf(workload).join()} --seed ${seed} --trace`).toEqual([])
    expect(result.operationCount).toBeGreaterThanOrEqual(operationsMin)
    results.push(result)
  }
  return results
}

test(
  'ordinary seeds have everyday faults, violate nothing, and mostly judge their failed operations',
  LIMIT,
  async () => {
    const results = await passing('ordinary', IS_RELEASE ? 24 : 1, 200, [EVERYDAY_SEED])
    const onThreeNodes = results
      .filter(({ seed }) => planOf(seed).nodes === 3)
      .flatMap(({ faults }) => Object.keys(faults))
    for (const kind of ['kill', 'pause', 'split'])
      expect(onThreeNodes, `choose an EVERYDAY_SEED with three nodes and a ${kind}`).toContain(kind)
    for (const { faultCount } of results) expect(faultCount).toBeGreaterThanOrEqual(10)
    const [, judged, excused] = /G11 failed operations +(\d+) +(\d+)/.exec(new Report(results).text) ?? []
    // In a few seeds, one long fault can outweigh all others.
    expect(Number(judged)).toBeGreaterThan(IS_RELEASE ? Number(excused) : 0)
  },
)

test('seeds of counters, sets and maps match the ledger', LIMIT, async () => {
  for (const { verdicts } of await passing('data-types', IS_RELEASE ? 20 : 2, 40))
    expect(verdicts['G20 ledger: judged']).toBeGreaterThan(0)
})

// The release check runs enough seeds of these workloads to meet each of their rare cases.
test.for([
  ['buckets', 1],
  ['operator', 1],
  ['damage', 50],
  ['atomic', 20],
  ['transactions', 20],
] as const)('the first seeds of the workload %s violate nothing', LIMIT, async ([workload, operationsMin]) => {
  await passing(workload, 2, operationsMin)
})

if (IS_RELEASE)
  test('buckets are created, cleared and deleted with members absent', LIMIT, async () => {
    const kinds = (await passing('buckets', 12, 1)).flatMap(({ operations }) => Object.keys(operations))
    for (const kind of ['putBucket ok', 'clearBucket deleted', 'deleteBucket deleted'])
      expect(kinds).toContain(`${kind} with members absent`)
  })

if (IS_RELEASE)
  test('a careless operator loses no strict write', LIMIT, async () => {
    const results = await passing('operator', 38, 1)
    const kinds = results.flatMap(({ operations, verdicts }) => Object.keys({ ...operations, ...verdicts }))
    for (const kind of [
      'remove ok',
      'remove quorum-at-risk',
      'cancel cancelled',
      'create no-cover',
      'lost-disk streaming',
      'switch to the balanced order',
    ])
      expect(kinds).toContain(kind)
    for (const judged of ['G4 old copies', 'G5 automatic removals', 'G24 writes'])
      expect(kinds).toContain(`${judged}: judged`)
  })

if (IS_RELEASE)
  test('the loss of every copy of a key is never silent', LIMIT, async () => {
    const kinds = (await passing('damage', 12, 50)).flatMap(({ operations }) => Object.keys(operations))
    for (const copies of ['one replica', 'replicas'])
      for (const type of ['found', 'value-lost']) expect(kinds).toContain(`get ${type} with ${copies} damaged`)
  })

if (IS_RELEASE)
  test('atomic seeds are linearizable', LIMIT, async () => {
    const kinds = (await passing('atomic', 24, 20)).flatMap(({ operations }) => Object.keys(operations))
    expect(kinds).toContainEqual(expect.stringContaining('of several keys: some fail'))
    for (const kind of ['guarded steps executed', 'guarded program executed', 'program unknown'])
      expect(kinds).toContain(`atomic ${kind}`)
  })

if (IS_RELEASE)
  test(
    'seeds with transactions are strictly serializable, and each of their snapshots is one instant',
    LIMIT,
    async () => {
      const results = await passing('transactions', 4, 20, [1020, 1040])
      const kinds = results.flatMap(({ operations, faults }) => Object.keys({ ...operations, ...faults }))
      for (const kind of ['committed', 'aborted', 'unknown', 'program committed'])
        expect(kinds).toContain(`atomic transaction ${kind}`)
      for (const kind of ['write', 'read']) expect(kinds).toContain(`atomic wide ${kind} committed`)
      for (const kind of ['atomic list page', 'atomic clearBucket deleted', 'late-command'])
        expect(kinds).toContain(kind)
      for (const kind of ['staggered-holds', 'snapshot end ended']) expect(kinds).toContain(kind)
      const withSeveral = results.filter(({ verdicts }) => (verdicts['G26 snapshots: judged'] ?? 0) >= 3)
      expect(withSeveral.length).toBeGreaterThan(results.length / 2)
      expect(results.some(({ verdicts }) => 'G14 unused snapshots: judged' in verdicts)).toBe(true)
    },
  )

test('the combined hash depends on every history, but not on the process or the checkers', LIMIT, async () => {
  const one = await run({ seed: 7, workload: 'ordinary', isUnwatched: true })
  const other = await run({ seed: 8, workload: 'ordinary' })
  const hashIn = (text: string): string | undefined => /histories of seeds 7\.\.8: (\w+)/.exec(text)?.[1]
  const { stdout } = await runScript('scripts/simulate/run.ts', '--seeds', '7..8')
  expect(hashIn(new Report([one, other]).text)).toBe(hashIn(stdout))
  expect(hashIn(new Report([one, { ...other, hash: one.hash }]).text)).not.toBe(hashIn(stdout))
})
