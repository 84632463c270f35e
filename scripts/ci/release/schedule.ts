// Decides which step of the release check starts next.

import type { Step } from './step.ts'

/** The first waiting step that may start beside the running ones. If none is running, that is the first of all. */
export function nextStep(waiting: readonly Step[], running: readonly Step[], capacity: number): Step | undefined {
  if (running.length === 0) return waiting[0]
  const freeCapacity = capacity - running.reduce((sum, { load }) => sum + load, 0)
  return waiting.find((step) => step.load <= freeCapacity && running.every((other) => mayOverlap(step, other)))
}

function mayOverlap(one: Step, other: Step): boolean {
  const isContended = one.exclusive !== undefined && one.exclusive === other.exclusive
  return one.phase === other.phase && !isContended
}
