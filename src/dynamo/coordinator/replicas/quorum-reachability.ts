// Checks whether enough replicas are reachable to start an operation, and waits briefly for links that are still coming
// up. It never waits longer than the grace period or past the request's deadline.

import type { Clock } from '../../../support/ports/clock.ts'
import type { KeyPlan } from '../plan.ts'
import type { Replicas } from './replicas.ts'

export interface ReachDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  /** How long to wait for links to come up before reporting that a quorum is unreachable. */
  readonly reachGraceMs: number
}

/**
 * Waits until `required` replicas are reachable or the grace period ends. Returns undefined if there is no need to
 * wait.
 */
export function linksToRead(deps: ReachDeps, plan: KeyPlan, required: number): Promise<void> | undefined {
  return waitUntil(deps, plan, () => reaches(deps, plan, required))
}

/** Like `linksToRead`, for a write quorum. */
export function linksToWrite(deps: ReachDeps, plan: KeyPlan): Promise<void> | undefined {
  return waitUntil(deps, plan, () => canWrite(deps, plan))
}

function waitUntil(deps: ReachDeps, plan: KeyPlan, isEnough: () => boolean): Promise<void> | undefined {
  if (isEnough()) return undefined
  const { replicas, clock, reachGraceMs } = deps
  return new Promise((resolve) => {
    const done = (): void => {
      stop()
      timer.cancel()
      resolve()
    }
    const timer = clock.after(Math.min(reachGraceMs, Math.max(0, plan.deadlineAt - clock.monotonic())), done)
    const stop = replicas.onChange(() => {
      if (isEnough()) done()
    })
  })
}

function reaches(deps: ReachDeps, plan: KeyPlan, required: number): boolean {
  return countReachable(deps, plan, required) >= required
}

/**
 * Whether W replicas are reachable. During a membership change this must hold in both ring layouts, because a joining
 * node becomes a primary before every member has a link to it.
 */
export function canWrite(deps: ReachDeps, plan: KeyPlan): boolean {
  const { others } = plan
  return reaches(deps, plan, plan.w) && (!others || reaches(deps, { ...plan, primaries: others.primaries }, others.w))
}

/** Counts the reachable primaries, plus fallbacks if the plan is sloppy, up to `most`. */
export function countReachable(
  { replicas }: ReachDeps,
  { primaries, fallbacks, sloppy }: KeyPlan,
  most: number,
): number {
  let reachable = 0
  for (const primary of primaries) if (reachable < most && replicas.reachable(primary)) reachable++
  if (sloppy) for (const member of fallbacks) if (reachable < most && replicas.reachable(member)) reachable++
  return reachable
}
