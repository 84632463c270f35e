// State shared by operations that start together: one reading of the cluster view and of the clocks. Operations with the
// same timeout therefore get the same deadline, and their rounds can share a timer (`replicas/fan-out.ts`).

import type { ClusterView, SettingsInForce } from '../../core/membership/cluster-view.ts'
import type { Failure, KeyOptions } from './operations.ts'
import { type KeyPlan, planAgain, planIn, type StartDeps } from './plan.ts'

/** All operations of a batch are on one bucket, and must start synchronously, before anything is awaited. */
export class RequestBatch {
  /** In monotonic time. */
  readonly startedAt: number
  readonly wallMs: number
  readonly view: ClusterView | null
  readonly #deps: StartDeps
  readonly #notServing: string | null
  #inForce: SettingsInForce | undefined

  constructor(deps: StartDeps) {
    this.#deps = deps
    this.#notServing = deps.notServing()
    this.startedAt = deps.clock.monotonic()
    this.wallMs = deps.clock.now()
    this.view = deps.clusterView()
  }

  /**
   * Plans one operation, under the settings of the batch's first plan. A fast path that continues in a full round plans
   * again, and must get the replicas that it has asked, even if the bucket has been created with another `n` meanwhile.
   */
  plan(options: KeyOptions): KeyPlan | Failure {
    const current = this.view?.settingsOf(options.bucket)
    this.#inForce ??= current
    const first = this.#inForce
    let { view } = this
    if (view && first && first !== current) view = { ...view, settingsOf: () => first }
    return planIn(view, this.#notServing, options, this.startedAt)
  }

  /** Whether the members, the ring and the bucket's settings are unchanged since this batch made `plan`. */
  isCurrent(plan: KeyPlan): boolean {
    return this.#deps.clusterView() === this.view && planAgain(plan, this.view) === plan
  }
}
