// A lock while it is held: renews its lease, and aborts its signal before the lease can have passed to another holder.
//
// A node starts the TTL when it carries out the write, which is after the client sent it. So a lease is counted from the
// first attempt of the write that granted it, on the monotonic clock, and ends early by a margin for the nodes' clocks.
// Renewals and the release are conditional on the ETag of this holder's write, so they never affect another holder.

import { AsyncResource } from 'node:async_hooks'
import type { Lock } from '../api/bucket-api.ts'
import { shownKey } from '../arguments.ts'
import { isConflict, LockLostError, QuorateError } from '../errors/errors.ts'
import { messageOf } from '../errors/message-of.ts'
import type { Operation } from '../operations.ts'
import type { Session } from '../session/session.ts'
import { clearTimeout, clock, setTimeout } from '../time.ts'

const RENEWALS_PER_TTL = 3
/** The difference between clocks that nodes tolerate by default. For a short lease, the margin is a share of its TTL. */
const CLOCK_SKEW_MS = 500
const SKEW_SHARE_MAX = 0.25
const DRIFT_SHARE = 0.01
/** The pause after a failed renewal, as a fraction of the TTL. */
const RETRY_SHARE = 0.05

export interface Grant {
  readonly bucket: string
  readonly key: string
  readonly etag: string
  readonly revision: number
  readonly ttlMs: number
  /** When the write was first sent, on the `performance.now()` clock. */
  readonly sentAt: number
}

export class HeldLock implements Lock {
  readonly key: string
  readonly fencingToken: number
  readonly #session: Session
  readonly #grant: Grant
  readonly #onRelease: () => void
  readonly #controller = new AbortController()
  /** The async context of the holder. The signal's listeners run in it, even if another call ends the lock. */
  readonly #holder = new AsyncResource('QuorateLock')
  /** When the write behind the current lease was first sent. */
  #leasedAt: number
  #renewalTimer: NodeJS.Timeout | undefined
  #expiryTimer: NodeJS.Timeout | undefined
  #lastFailure: unknown
  #released: Promise<boolean> | null = null

  constructor(session: Session, grant: Grant, onRelease: () => void) {
    this.key = grant.key
    this.fencingToken = grant.revision
    this.#session = session
    this.#grant = grant
    this.#onRelease = onRelease
    this.#leasedAt = grant.sentAt
  }

  /** The lock's signal. Reading it checks the expiry, because timers have not fired yet right after a process pause. */
  get signal(): AbortSignal {
    this.#checkLease()
    return this.#controller.signal
  }

  /**
   * Starts the renewals, with an immediate one if the grant took long to arrive. Returns false if the lock was lost
   * meanwhile.
   */
  async start(signal: AbortSignal): Promise<boolean> {
    if (clock.now() >= this.#renewAt) {
      const sentAt = clock.now()
      if (!(await this.#send('touch', undefined, signal))) return false
      this.#leasedAt = sentAt
    }
    this.#schedule()
    return !this.signal.aborted
  }

  release(): Promise<boolean> {
    if (this.#released !== null) return this.#released
    const wasHeld = !this.signal.aborted
    this.#released = this.#session
      .continuing(() => this.#send('delete', undefined, undefined))
      .then((wasDeleted) => wasHeld && wasDeleted)
      .finally(this.#onRelease)
    this.#end('lock-released', 'was released')
    return this.#released
  }

  /**
   * Releases the lock, and ignores a failure. The lock expires anyway, and the error would hide the result of the
   * caller's block.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch((error: unknown) => {
      if (!(error instanceof QuorateError)) throw error
    })
  }

  get #renewAt(): number {
    return this.#leasedAt + this.#grant.ttlMs / RENEWALS_PER_TTL
  }

  get #validUntil(): number {
    const { ttlMs } = this.#grant
    return this.#leasedAt + ttlMs * (1 - DRIFT_SHARE) - Math.min(CLOCK_SKEW_MS, ttlMs * SKEW_SHARE_MAX)
  }

  #schedule(): void {
    const now = clock.now()
    clearTimeout(this.#expiryTimer)
    this.#expiryTimer = setTimeout(() => this.#expire(), Math.max(0, this.#validUntil - now)).unref()
    this.#renewAfter(this.#renewAt - now)
  }

  #renewAfter(ms: number): void {
    this.#renewalTimer = setTimeout(() => void this.#renew(), Math.max(0, ms)).unref()
  }

  async #renew(): Promise<void> {
    if (this.signal.aborted) return
    const sentAt = clock.now()
    try {
      const isHeld = await this.#send('touch', Math.max(1, this.#validUntil - sentAt), this.#controller.signal)
      if (this.signal.aborted) return
      if (!isHeld) return this.#end('lock-lost', 'was lost: its key expired, or another client changed or deleted it')
      this.#leasedAt = sentAt
      this.#lastFailure = undefined
      this.#schedule()
    } catch (error) {
      this.#lastFailure = error
      if (!this.signal.aborted) this.#renewAfter(this.#grant.ttlMs * RETRY_SHARE)
    }
  }

  #checkLease(): void {
    if (clock.now() >= this.#validUntil) this.#expire()
  }

  #expire(): void {
    const cause = this.#lastFailure === undefined ? '' : `: ${messageOf(this.#lastFailure)}`
    this.#end('lock-lost', `was lost: it was not renewed in time for its TTL of ${this.#grant.ttlMs} ms${cause}`)
  }

  #end(code: string, what: string): void {
    if (this.#controller.signal.aborted) return
    clearTimeout(this.#renewalTimer)
    clearTimeout(this.#expiryTimer)
    const message = `the lock ${shownKey(this.#grant.bucket, this.key)} ${what}`
    const reason = new LockLostError(code, message, { cause: this.#lastFailure })
    this.#holder.runInAsyncScope(() => this.#controller.abort(reason))
  }

  /**
   * Renews or releases the lock, and returns whether the key still had this holder's value. The request bypasses the
   * per-key queue, where other calls could delay it.
   */
  async #send(op: 'touch' | 'delete', timeout: number | undefined, signal: AbortSignal | undefined): Promise<boolean> {
    const { bucket, key, etag, ttlMs } = this.#grant
    const isRenewal = op === 'touch'
    // A renewal is safe to repeat, and idempotency keys would pile up in the register of a lock that is held for long.
    const operation: Operation = {
      op,
      bucket,
      key,
      ifMatch: etag,
      expectConflict: 'atomic',
      ...(isRenewal && { ttlMs, isRepeatable: true }),
    }
    const describe = (): string => `${isRenewal ? 'renewal' : 'release'} of ${shownKey(bucket, key)}`
    const session = this.#session
    try {
      const result = await session.call(describe, true, { timeout, signal, isPatient: true }, (call) =>
        session.execute(call, operation),
      )
      return result.status !== 404
    } catch (error) {
      if (isConflict(error, 'precondition-failed') || isConflict(error, 'wrong-bucket-mode')) return false
      throw error
    }
  }
}
