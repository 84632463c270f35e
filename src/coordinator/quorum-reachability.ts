// Whether enough replicas are in reach to begin, and the moment that links which are just coming up deserve. Decides nothing about what
// is sent. Invariant: waits no longer than the grace, nor past the request's deadline.

import type { Clock } from '../ports/clock.ts'
import type { Plan } from './plan.ts'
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

  /** Undefined: enough are in reach already. With too few after the wait, nothing should be sent at all. */
  enough(plan: Plan, required: number): Promise<void> | undefined {
    return this.#until(plan, () => this.isEnough(plan, required))
  }

  /** The same for a write. */
  enoughToWrite(plan: Plan): Promise<void> | undefined {
    return this.#until(plan, () => this.canWrite(plan))
  }

  #until(plan: Plan, isEnough: () => boolean): Promise<void> | undefined {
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

  /** Whether so many of those who may answer are in reach. */
  isEnough(plan: Plan, required: number): boolean {
    return this.count(plan, required) >= required
  }

  /** Whether W are in reach; where homes move, of the old ones and of the new ones: newcomers are homes before everybody has a link to them. */
  canWrite(plan: Plan): boolean {
    const { others } = plan
    return this.isEnough(plan, plan.w) && (!others || this.isEnough({ ...plan, primaries: others.primaries }, others.w))
  }

  /** How many of those who may answer are in reach; no more than `most`. */
  count({ primaries, fallbacks, sloppy }: Plan, most: number): number {
    const replicas = this.#replicas
    let reachable = 0
    for (const primary of primaries) if (reachable < most && replicas.reachable(primary)) reachable++
    if (sloppy) for (const member of fallbacks) if (reachable < most && replicas.reachable(member)) reachable++
    return reachable
  }
}
