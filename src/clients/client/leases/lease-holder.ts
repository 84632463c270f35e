// Holds one lease while the user's function computes the value: renews it, and ends it with a write or a release.

import { isConflict } from '../errors/errors.ts'
import type { Content, Operation, Success } from '../operations.ts'
import { clearInterval, clock, setInterval } from '../time.ts'

/** How long a lease is renewed. A computation that takes longer may be stuck, so its lease is left to expire. */
const HOLD_MS_MAX = 60_000
const RENEWALS_PER_LEASE = 3

export class LeaseHolder {
  readonly #send: (operation: Operation) => Promise<Success>
  readonly #put: Operation
  readonly #timer: NodeJS.Timeout
  #renewal: Promise<void> | null = null

  /** `put` is the lease write without its content. `onOverdue` is called if the lease is held for `HOLD_MS_MAX`. */
  constructor(
    send: (operation: Operation) => Promise<Success>,
    put: Operation,
    leaseMs: number,
    onOverdue: () => void,
  ) {
    this.#send = send
    this.#put = put
    const overdueAt = clock.now() + HOLD_MS_MAX
    this.#timer = setInterval(() => {
      if (clock.now() >= overdueAt) {
        clearInterval(this.#timer)
        onOverdue()
      } else if (this.#renewal === null) {
        this.#renewal = this.#sendBestEffort('renew', leaseMs).finally(() => (this.#renewal = null))
      }
    }, leaseMs / RENEWALS_PER_LEASE).unref()
  }

  /** Stores the value, or a negative entry for `undefined`. Returns false if the key has changed since the grant. */
  async write(content: Content | undefined): Promise<boolean> {
    const { bucket, key, w, sloppy, leaseToken, expectConflict } = this.#put
    try {
      await this.#send(
        content ? { ...this.#put, content } : { op: 'delete', bucket, key, w, sloppy, leaseToken, expectConflict },
      )
      return true
    } catch (error) {
      if (isConflict(error, 'lease-lost')) return false
      throw error
    } finally {
      clearInterval(this.#timer)
    }
  }

  async release(): Promise<void> {
    clearInterval(this.#timer)
    // A renewal that arrived after the release would take the lease again.
    if (this.#renewal !== null) await this.#renewal
    return this.#sendBestEffort('release', undefined)
  }

  /**
   * Renews or releases the lease. A failure is ignored, because it costs at most a second computation or a wait until
   * the lease expires.
   */
  async #sendBestEffort(op: 'renew' | 'release', leaseMs: number | undefined): Promise<void> {
    const { bucket, key, leaseToken } = this.#put
    await this.#send({ op, bucket, key, leaseToken, leaseMs }).catch(() => null)
  }
}
