// Waits for an amount of work without requiring a rate, which also depends on the machine and on what else runs there.

import { until } from '../harness/waiting.ts'

/** A store that completes fewer operations than this in the time allowed has stopped making progress. */
const OPERATIONS_MIN = 16

/** Waits until `completed` has risen by `operations`, for as long as each `withinMs` brings progress. */
export async function untilCompleted(
  what: string,
  completed: () => number,
  operations: number,
  withinMs: number,
): Promise<void> {
  const goal = completed() + operations
  while (completed() < goal) {
    const next = Math.min(goal, completed() + OPERATIONS_MIN)
    await until(what, () => completed() >= next, withinMs)
  }
}
