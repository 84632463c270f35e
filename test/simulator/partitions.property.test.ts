// Short explicit schedules of operations, partitions, crashes and restarts under any settings, which fast-check shrinks when a checker
// objects. A failure prints the story that is left, a few lines, and seed and path to run it again.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { run, type Schedule, schedule, scenarioOf } from './schedules.ts'

/** The same ones each time, so that a change is blamed for nothing else; whoever looks for more gives another seed, and minutes. */
const { QUORATE_SCHEDULES_SEED: seed = '20260101', QUORATE_SCHEDULES_MINUTES: minutes } = process.env
/** `path` of a failure goes here. */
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
      // On from where the search had to end.
      const again = { seed: found.seed, path: found.counterexamplePath, interruptAfterTimeLimit: SHRINK_MS }
      const { counterexample, counterexamplePath } = await fc.check(property, again)
      const [given] = counterexample ?? found.counterexample ?? []
      const path = counterexamplePath ?? found.counterexamplePath
      expect.fail(`${given ? await scenarioOf(given) : ''}\n\nreplay: seed ${found.seed}, path '${path}'`)
    },
  )
})
