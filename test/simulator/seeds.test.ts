// Runs a few seeds of `npm run simulate`, and tests that they have no violations and are deterministic.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { runDataTypeSeed } from '../../src/simulator/data-types/run.ts'
import { runAtomicSeed } from '../../src/simulator/atomic/run.ts'
import { Report } from '../../src/simulator/report.ts'
import { runSeed } from '../../src/simulator/run.ts'

// `npm run coverage:simulate` runs more seeds, to measure their coverage.
const COUNT = Number(process.env['QUORATE_SEEDS'] ?? 20)
const SEEDS = Array.from({ length: COUNT }, (_, i) => i + 1)

describe('seeds', () => {
  test(`1..${COUNT} violate nothing`, { timeout: 10_000 * COUNT }, async () => {
    for (const seed of SEEDS) {
      const { violations, operationCount, faultCount } = await runSeed(seed)
      expect(violations, `npm run simulate -- --seed ${seed} --trace`).toEqual([])
      expect(operationCount).toBeGreaterThanOrEqual(200)
      expect(faultCount).toBeGreaterThanOrEqual(10)
    }
  })

  test.for([
    [50_745, 'a lost value has a later version only on an arriving replica'],
    [50_690, 'only followers see a write before its actor retires'],
    [50_797, 'a write that may leave a duplicate is never acknowledged'],
    [51_375, 'the last change of a watched key is a touch'],
    [51_529, 'a delete overtakes a touch in a bucket with W above R'],
    [60_403, 'the write of a retired actor is retried while its only replica is replaced'],
  ] as const)('%i violates nothing: %s', { timeout: 120_000 }, async ([seed]) => {
    expect((await runSeed(seed)).violations).toEqual([])
  })

  test(
    `1..${COUNT} of the workload of counters, sets and maps match the ledger`,
    { timeout: 10_000 * COUNT },
    async () => {
      for (const seed of SEEDS) {
        const { violations, operationCount } = await runDataTypeSeed(seed)
        expect(violations, `npm run simulate -- --data-types --seed ${seed} --trace`).toEqual([])
        expect(operationCount).toBeGreaterThanOrEqual(40)
      }
    },
  )

  test(`1..${COUNT} of the atomic workload are linearizable`, { timeout: 10_000 * COUNT }, async () => {
    const kinds: string[] = []
    for (const seed of SEEDS) {
      const { violations, operationCount, operations } = await runAtomicSeed(seed)
      expect(violations, `npm run simulate -- --atomic --seed ${seed} --trace`).toEqual([])
      expect(operationCount).toBeGreaterThanOrEqual(20)
      kinds.push(...Object.keys(operations))
    }
    expect(kinds).toContainEqual(expect.stringContaining('of several keys: some fail'))
    for (const kind of ['guarded steps executed', 'guarded program executed', 'program unknown'])
      expect(kinds).toContain(`atomic ${kind}`)
  })

  test(
    'the combined hash depends on every history but not on the number of processes',
    { timeout: 120_000 },
    async () => {
      const [one, other] = [await runSeed(7), await runSeed(8)]
      const hashIn = (text: string): string | undefined => /histories of seeds 7\.\.8: (\w+)/.exec(text)?.[1]
      const { stdout } = await promisify(execFile)(process.execPath, ['scripts/simulate.ts', '--seeds', '7..8'])
      expect(hashIn(new Report([one, other]).text)).toBe(hashIn(stdout))
      expect(hashIn(new Report([one, { ...other, hash: one.hash }]).text)).not.toBe(hashIn(stdout))
    },
  )

  test('a seed gives the same history in every process, with or without checkers', { timeout: 60_000 }, async () => {
    const here = await runSeed(7)
    const again = await runSeed(7, { isUnwatched: true })
    expect(again.hash).toBe(here.hash)
    const { stdout } = await promisify(execFile)(process.execPath, ['scripts/simulate.ts', '--seed', '7'])
    expect(stdout).toContain(`seed 7: ${here.hash}`)
  })
})

test(
  'a node that has left and stops during the final reads need not answer (seed 5425)',
  { timeout: 60_000 },
  async () => {
    expect((await runSeed(5425)).violations).toEqual([])
  },
)

test(
  'a touch at W=all is answered if a replica evicts the value on arrival (seed 91)',
  { timeout: 60_000 },
  async () => {
    expect((await runSeed(91)).violations).toEqual([])
  },
)
