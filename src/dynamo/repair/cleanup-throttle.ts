// Throttles one cleanup run for deleted and expired keys. Clients can create such work without end, so no fixed share
// of the time is sure to keep up with them. A run therefore pauses for clients only for a limited time, and then goes
// on at full speed. The throttle can thus delay a cleanup, but cannot make its backlog grow without bound.

import type { ClientLoadDeps } from './client-load.ts'
import { CLEANUP_SHARE_MIN, RepairThrottle } from './throttle.ts'

export interface CleanupThrottleDeps extends ClientLoadDeps {
  readonly storage: { readonly space: { readonly isFull: boolean } }
}

/** How long a run is throttled before it continues at full speed. */
export const THROTTLED_MS_MAX = 5000

export class CleanupThrottle {
  readonly #deps: CleanupThrottleDeps
  readonly #throttle: RepairThrottle
  readonly #begunAt: number

  constructor(deps: CleanupThrottleDeps) {
    this.#deps = deps
    this.#throttle = new RepairThrottle(deps, CLEANUP_SHARE_MIN)
    this.#begunAt = deps.clock.monotonic()
  }

  /** Whether the run has fallen behind, or clients are waiting for the room that it frees. */
  get isUrgent(): boolean {
    const { clock, storage } = this.#deps
    return clock.monotonic() - this.#begunAt >= THROTTLED_MS_MAX || storage.space.isFull
  }

  /** Pauses after a slice that took `ms` of this node's event loop. Any state may have changed when it resolves. */
  async afterSlice(ms: number, signal?: AbortSignal): Promise<void> {
    this.#throttle.noteWork(ms)
    if (!this.isUrgent) await this.#throttle.next(signal)
  }

  /** Like `afterSlice`, for requests that cost all replicas together about `ms`. */
  async afterRequests(ms: number): Promise<void> {
    this.#throttle.charge(ms)
    if (!this.isUrgent) await this.#throttle.next()
  }
}
