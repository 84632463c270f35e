// Decides what happens next to a request: each usable address gets one attempt, then comes a backoff, and then all of
// them again, until the call's deadline leaves no room for more.
//
// An attempt at a silent address may be *abandoned*, so that another address can be asked. A read then takes whichever
// answer comes first. A write abandons only an attempt that cannot undo its retry (`write-guard.ts`), and awaits the retry.
//
// There are no timers or I/O here. Each `on…` method takes an event and returns the next action, which `retry.ts` carries
// out for the Node client, and `simulator/retries/client.ts` for a simulated one. `now` is monotonic time.
//
// Invariants: `outcome` is `not-applied` only if no attempt can have been applied. A write that fails in doubt ends only
// after its abandoned attempt has, so that no later write of its key overtakes that attempt.

import type { Outcome } from '../errors/errors.ts'
import type { FencedWrite } from './fences.ts'
import { type Failure, isFaultOfAddress, NOT_SENT } from '../operations.ts'
import { showsOutage } from './outage.ts'
import type { WriteGuard } from './write-guard.ts'

/**
 * An attempt gets a third of the call's timeout, so that two silent nodes do not use it up, within these bounds. The
 * upper bound doubles after each attempt that timed out, in case the request needs that long.
 */
const ATTEMPT_MS_MIN = 100
const ATTEMPT_MS_MAX = 5000
/** The shortest timeout that opens a node's breaker. A shorter one says nothing about the node. */
const SILENCE_MS_MIN = 20
const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/** A call gives up this long before its deadline, so that its error arrives within its timeout. */
export const MARGIN_MS = 10

/**
 * - `idle`: no attempt is open. The request waits for a backoff, a fence or an address.
 * - `queued`: an attempt has its address, but nothing of it has left the client.
 * - `sent`: a node may have the attempt.
 * - `draining`: the write has failed in doubt, and waits for the end of its abandoned attempt.
 */
type State = 'idle' | 'queued' | 'sent' | 'draining' | 'ended'

export type Action<Address, T> =
  | { readonly type: 'send'; readonly address: Address; readonly timeoutMs: number }
  | { readonly type: 'pause'; readonly ms: number }
  /** No address was usable at `since`. The wait must start from that time, or it misses a breaker that has just closed. */
  | { readonly type: 'await-address'; readonly since: number }
  | { readonly type: 'await-abandoned' }
  | { readonly type: 'succeed'; readonly result: T }
  | { readonly type: 'fail'; readonly error: unknown }

/**
 * Replaces the usual step after a failure. `again` repeats a changed request at once, and `later` after a backoff.
 * `fail-for-good` says that no attempt has been applied or ever will be.
 */
export type Override = 'again' | 'later' | 'fail' | 'fail-for-good'

export interface Rules {
  readonly isWrite: boolean
  /** Set for a write of one key. No other write is abandoned. */
  readonly guard?: WriteGuard | null
  readonly onFailure?: ((failure: Failure) => Override | undefined) | undefined
}

/** The call that makes the request, as in `call.ts`. */
export interface Caller {
  readonly timeoutMs: number
  readonly deadline: number
  readonly failsFast: boolean
  readonly isInDoubt: boolean
  readonly stopped: Error | null
  refused(failure: Failure): Error
  exhausted(): Error
  timedOut(): Error
}

export interface Addresses<Address> {
  count(): number
  choose(except: readonly Address[], now: number): Address | null
  /** The other addresses of the same node. */
  aliasesOf(address: Address): readonly Address[]
  /** Whether all other addresses are known to be down. */
  areDown(except: readonly Address[], now: number): boolean
}

export class Attempts<Address, T> {
  /** The addresses that this round passes over. */
  tried: Address[] = []
  /** Whether an attempt that is no longer awaited may have been applied. Only the same write may then be repeated. */
  isInDoubt: boolean
  readonly #call: Caller
  readonly #rules: Rules
  readonly #addresses: Addresses<Address>
  readonly #random: () => number
  #state: State = 'idle'
  /** The time limit of the latest attempt, and whether that is all the time that was left. */
  #attemptMs = 0
  #isLast = false
  #attemptMsMax = ATTEMPT_MS_MAX
  #uploadedAt = 0
  /** The longest `Retry-After` of this round. */
  #retryAfterMs = 0
  #backoffs = 0
  /** `overtaken`: an attempt after the one that was last abandoned may have been applied too. */
  #abandoned: 'none' | 'latest' | 'overtaken' = 'none'
  /** The addresses whose last failure has shown an outage. */
  #failed: Address[] = []
  #error: unknown

  constructor(call: Caller, rules: Rules, addresses: Addresses<Address>, random: () => number) {
    this.#call = call
    this.#rules = rules
    this.#addresses = addresses
    this.#random = random
    this.isInDoubt = rules.isWrite && call.isInDoubt
  }

  /** What the caller of a write must assume if it stops now. */
  get outcome(): Outcome {
    return this.isInDoubt || this.#state === 'sent' ? 'unknown' : 'not-applied'
  }

  /** Set if the write's attempts have fences. */
  get fenced(): FencedWrite | null {
    return this.#rules.guard?.fenced ?? null
  }

  /** Whether the open attempt may be abandoned. A write that is still queued is withdrawn instead. */
  get mayAbandon(): boolean {
    return !this.#rules.isWrite || (this.#state === 'sent' && this.#rules.guard?.mayBeAbandoned === true)
  }

  /** For how much longer the open attempt should be awaited although its address is silent. */
  graceMs(now: number): number {
    return Math.max(0, this.#uploadedAt - now, this.fenced?.graceMs(now) ?? 0)
  }

  /** Whether this failure of the open attempt should keep all calls away from its address. */
  opensBreaker(failure: Failure): boolean {
    if (failure.code !== 'timeout' || !this.#isLast) return isFaultOfAddress(failure)
    return this.#attemptMs >= SILENCE_MS_MIN && this.#addresses.count() > 1
  }

  /** The request begins, or a wait has ended. */
  onReady(now: number): Action<Address, T> {
    this.#state = 'idle'
    if (this.#call.stopped !== null) return this.onError(this.#call.stopped)
    if (this.#call.failsFast && this.#addresses.areDown(this.#failed, now)) return this.onError(this.#call.exhausted())
    const waitMs = this.fenced?.waitMs(now) ?? 0
    if (waitMs > 0) return { type: 'pause', ms: Math.ceil(waitMs) }
    const address = this.#addresses.choose(this.tried, now)
    if (address === null) return this.#endRound(now)
    const leftMs = this.#call.deadline - now
    const shareMs = Math.min(this.#attemptMsMax, Math.max(ATTEMPT_MS_MIN, this.#call.timeoutMs / 3))
    this.#isLast = this.#addresses.count() === 1 || leftMs <= shareMs
    this.#attemptMs = Math.max(1, Math.ceil(this.#isLast ? leftMs : shareMs))
    this.#state = 'queued'
    return { type: 'send', address, timeoutMs: this.#attemptMs }
  }

  /** The attempt leaves. Until `uploadedAt`, it may still be on the client's own link. */
  onSent(uploadedAt: number): void {
    this.#state = 'sent'
    this.#uploadedAt = uploadedAt
  }

  /** The address has stayed silent beyond `graceMs`, and the attempt may be abandoned. */
  onSilent(address: Address, now: number): Action<Address, T> {
    this.tried.push(address)
    this.isInDoubt = this.#rules.isWrite
    this.#abandoned = 'latest'
    this.fenced?.noteDoubt()
    return this.onReady(now)
  }

  onSuccess(result: T): Action<Address, T> {
    this.#state = 'ended'
    return { type: 'succeed', result }
  }

  onFailure(address: Address, failure: Failure, now: number): Action<Address, T> {
    this.#state = 'idle'
    if (failure === NOT_SENT) return this.onReady(now)
    if (failure.outcome === 'unknown') {
      this.isInDoubt = this.#rules.isWrite
      if (this.#abandoned === 'latest') this.#abandoned = 'overtaken'
    }
    if (failure.code === 'timeout') {
      if (this.#isLast) return this.onError(this.#call.timedOut())
      this.#attemptMsMax *= 2
      this.tried.push(...this.#addresses.aliasesOf(address))
    }
    this.#failed = this.#failed.filter((other) => other !== address)
    if (timeOfLateArrival(failure) !== null) return this.#backOff(0, now)

    const override = this.#rules.guard?.onFailure(failure, now) ?? this.#rules.onFailure?.(failure)
    if (override === 'fail-for-good') this.isInDoubt = false
    if (override === 'later') return this.#backOff(0, now)
    if (override === undefined && showsOutage(failure)) this.#failed.push(address)
    if (override === 'again') this.tried = []
    else if (override !== undefined || failure.fault === 'request') return this.onError(this.#call.refused(failure))
    else if (failure.fault === 'cluster') {
      // After any other fault, the breaker excludes the address.
      this.tried.push(address)
      this.#retryAfterMs = Math.max(this.#retryAfterMs, failure.retryAfterMs ?? 0)
    }
    return this.onReady(now)
  }

  /** No further attempt can be made. */
  onError(error: unknown): Action<Address, T> {
    this.#error = error
    this.#state = this.isInDoubt && this.#abandoned !== 'none' ? 'draining' : 'ended'
    return this.#state === 'draining' ? { type: 'await-abandoned' } : { type: 'fail', error }
  }

  /**
   * A success of the abandoned attempt is the write's result, unless a retry in doubt could still overwrite the caller's
   * next write. An atomic key rules that out, because it remembers the result.
   */
  onAbandonedEnd(success: T | null): Action<Address, T> {
    this.#state = 'ended'
    const isSettled = this.#abandoned === 'latest' || this.#rules.guard?.isRemembered === true
    return success !== null && isSettled ? this.onSuccess(success) : { type: 'fail', error: this.#error }
  }

  #endRound(now: number): Action<Address, T> {
    if (this.tried.length === 0) return { type: 'await-address', since: now }
    const action = this.#backOff(this.#retryAfterMs, now)
    this.tried = []
    this.#retryAfterMs = 0
    return action
  }

  #backOff(retryAfterMs: number, now: number): Action<Address, T> {
    const ms = backoffMs(this.#backoffs++, this.#call.deadline - now, retryAfterMs, this.#random())
    return ms === null ? this.onError(this.#call.exhausted()) : { type: 'pause', ms }
  }
}

/** Exponential backoff with jitter, and at least a node's `Retry-After`. Null if too little time is left for it. */
export function backoffMs(waits: number, leftMs: number, retryAfterMs: number, jitter: number): number | null {
  const roomMs = leftMs - MARGIN_MS
  if (roomMs < BACKOFF_MS_MIN || retryAfterMs >= roomMs) return null
  const ms = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** waits, roomMs / 2)
  return Math.max(ms * (0.5 + jitter / 2), retryAfterMs)
}

/** The node's time if it has refused the attempt as too late, and otherwise null. */
export function timeOfLateArrival({ code, problem }: Failure): number | null {
  const nowMs = problem?.['nowMs']
  return code === 'deadline-passed' && typeof nowMs === 'number' ? nowMs : null
}
