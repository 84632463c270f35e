// Runs short random schedules of operations, partitions, crashes and restarts under random settings. If a checker finds
// a violation, fast-check shrinks the schedule, and the test prints it with the seed and path that replay it.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { run, type Schedule, schedule, scenarioOf } from './schedules.ts'

/** The default seed is fixed, so a new failure is due to a code change. Set these variables for a wider search. */
const { QUORATE_SCHEDULES_SEED: seed = '20260101', QUORATE_SCHEDULES_MINUTES: minutes } = process.env
/** To replay a failure, add its `path` here. */
const PARAMETERS: fc.Parameters<[Schedule]> = { numRuns: minutes ? 1_000_000 : 250, seed: Number(seed) }
const SEARCH_MS = minutes ? 60_000 * Number(minutes) : 20_000
const SHRINK_MS = 60_000

describe('partitions', () => {
  test(
    'no schedule of operations, partitions and crashes breaks a guarantee',
    { timeout: SEARCH_MS + 160_000 },
    async () => {
      const property = fc.asyncProperty(schedule, async (given) => (await run(given)).violations.length === 0)
      const limits = { interruptAfterTimeLimit: SEARCH_MS, markInterruptAsFailure: false }
      const found = await fc.check(property, { ...PARAMETERS, ...limits })
      if (!found.failed || found.counterexamplePath === null) {
        process.stdout.write(`${found.numRuns} schedules\n`)
        expect(found.numRuns).toBeGreaterThan(5)
        return
      }
      // Continue shrinking from where the search ran out of time.
      const again = { seed: found.seed, path: found.counterexamplePath, interruptAfterTimeLimit: SHRINK_MS }
      const { counterexample, counterexamplePath } = await fc.check(property, again)
      const [given] = counterexample ?? found.counterexample ?? []
      const path = counterexamplePath ?? found.counterexamplePath
      expect.fail(`${given ? await scenarioOf(given) : ''}\n\nreplay: seed ${found.seed}, path '${path}'`)
    },
  )
})
