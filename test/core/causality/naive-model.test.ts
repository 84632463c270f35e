// Compares the production rules with a full-history model on random schedules. Set CAUSALITY_RUNS=200000 for a longer
// search. To replay a failure, set CAUSALITY_SEED and CAUSALITY_PATH to the values that it prints.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { IS_RELEASE } from '../../suites.ts'
import { RULES } from './model-replica.ts'
import { World } from './naive-model.ts'
import { TOMBSTONES, EVERYTHING, LOST_DISKS, steps } from './schedules.ts'
import { travelsByContext, VARIANTS } from './variants.ts'
import { runDetailsOf } from '../../run-details.ts'

const runs = Number(process.env.CAUSALITY_RUNS ?? (IS_RELEASE ? 600 : 200))
const replay = {
  ...(process.env.CAUSALITY_SEED && { seed: Number(process.env.CAUSALITY_SEED) }),
  ...(process.env.CAUSALITY_PATH && { path: process.env.CAUSALITY_PATH }),
}

describe('replicas compared with the full-history model', () => {
  test(
    'siblings: every replica shows the maximal events that it has received, and all converge',
    { timeout: 3_600_000 },
    async () => {
      await fc.assert(
        fc.property(steps(EVERYTHING), (schedule) => new World().run(schedule)),
        { numRuns: runs, ...replay },
      )
    },
  )

  test(
    'siblings: the same holds if a sync sends only the records that the requester lacks',
    { timeout: 3_600_000 },
    async () => {
      await fc.assert(
        fc.property(steps(EVERYTHING), (schedule) => new World(travelsByContext).run(schedule)),
        { numRuns: Math.ceil(runs / 3), ...replay },
      )
    },
  )

  test('lww: every replica shows the greatest event that it has received', { timeout: 3_600_000 }, async () => {
    await fc.assert(
      fc.property(steps({ ...EVERYTHING, purge: 0, delete: 1 }), (schedule) => new World(RULES, 'lww').run(schedule)),
      { numRuns: Math.ceil(runs / 4), ...replay },
    )
  })
})

describe('the model detects', () => {
  test.each(VARIANTS)('%s', async (name, rules) => {
    const weights = /T7|T8/.test(name) ? TOMBSTONES : /T12|T13|T19/.test(name) ? LOST_DISKS : EVERYTHING
    const result = await runDetailsOf(
      fc.property(steps(weights, /T4|T13/.test(name) ? 2 : 1), (schedule) => new World(rules).run(schedule)),
      { numRuns: 20_000, endOnFailure: true, seed: 1 },
    )
    expect(result.failed).toBe(true)
  })
})
