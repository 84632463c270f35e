// Checks whether enough replicas are reachable to start an operation, and waits briefly for links that are still coming
// up. It never waits longer than the grace period or past the request's deadline.

import type { Clock } from '../../../support/ports/clock.ts'
import type { KeyPlan } from '../plan.ts'
import type { Replicas } from './replicas.ts'

export class QuorumReachability {
  readonly #replicas: Replicas
  readonly #clock: Clock
  readonly #graceMs: number

  constructor(replicas: Replicas, clock: Clock, graceMs: number) {
    this.#replicas = replicas
    this.#clock = clock
    this.#graceMs = graceMs
  }

  /**
   * Waits until `required` replicas are reachable or the grace period ends. Returns undefined if there is no need to
   * wait.
   */
  enough(plan: KeyPlan, required: number): Promise<void> | undefined {
    return this.#until(plan, () => this.isEnough(plan, required))
  }

  /** Like `enough`, for a write quorum. */
  enoughToWrite(plan: KeyPlan): Promise<void> | undefined {
    return this.#until(plan, () => this.canWrite(plan))
  }

  #until(plan: KeyPlan, isEnough: () => boolean): Promise<void> | undefined {
    if (isEnough()) return undefined
    const clock = this.#clock
    return new Promise((resolve) => {
      const done = (): void => {
        stop()
        timer.cancel()
        resolve()
      }
      const timer = clock.after(Math.min(this.#graceMs, Math.max(0, plan.deadlineAt - clock.monotonic())), done)
      const stop = this.#replicas.onChange(() => {
        if (isEnough()) done()
      })
    })
  }

  isEnough(plan: KeyPlan, required: number): boolean {
    return this.count(plan, required) >= required
  }

  /**
   * Whether W replicas are reachable. During a membership change this must hold in both ring layouts, because a joining
   * node becomes a primary before every member has a link to it.
   */
  canWrite(plan: KeyPlan): boolean {
    const { others } = plan
    return this.isEnough(plan, plan.w) && (!others || this.isEnough({ ...plan, primaries: others.primaries }, others.w))
  }

  /** Counts the reachable primaries, plus fallbacks if the plan is sloppy, up to `most`. */
  count({ primaries, fallbacks, sloppy }: KeyPlan, most: number): number {
    const replicas = this.#replicas
    let reachable = 0
    for (const primary of primaries) if (reachable < most && replicas.reachable(primary)) reachable++
    if (sloppy) for (const member of fallbacks) if (reachable < most && replicas.reachable(member)) reachable++
    return reachable
  }
}
