// Runs the attempts of one request: each usable address once, then a backoff, then all of them again, until the call's
// deadline leaves no room for more. `next-step.ts` decides what follows a failed attempt.
//
// An attempt at a silent address may be left behind, and is then said to be hedged. A read takes whichever answer comes
// first. A write leaves behind only an attempt that cannot undo its retry (`hedged-writes.ts`), and then awaits the retry.

import { type Call, NO_RESPONSE } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import { decide, type FailedAttempt, isFaultOfAddress, NOT_SENT, type Step, timeOfLateArrival } from './next-step.ts'
import type { Failure } from '../operations.ts'
import { clock } from '../time.ts'
import type { Route, Topology } from './topology.ts'
import { backOff, untilUsable } from './waits.ts'

/**
 * An attempt gets a third of the call's timeout, so that two silent nodes do not use it up, within these bounds. The
 * upper bound doubles after each attempt that timed out, in case the request needs that long.
 */
const ATTEMPT_MS_MIN = 100
const ATTEMPT_MS_MAX = 5000
/** How often an attempt at a silent address checks whether the client's link is still congested. */
const CONGESTION_CHECK_MS = 50

export interface Attempts<T> {
  readonly route: Route | null
  readonly isWrite: boolean
  /** Whether a second attempt of a read may start while the first waits for a silent address (`hedges.ts`). */
  readonly isHedged?: boolean
  /** The rules for hedging a write. Without them, it is not hedged. */
  readonly write?: WriteRules | null
  send(endpoint: Endpoint, timeoutMs: number): Promise<T | Failure>
  /** Overrides what follows a failure. */
  readonly onFailure?: ((failure: Failure) => Extract<Step, 'again' | 'later' | 'fail'> | undefined) | undefined
}

export interface WriteRules {
  /** Whether the attempt that was just sent may be left behind. */
  readonly mayBeHedged: boolean
  /** Whether the success of the attempt that was left behind is the write's result, although its retries have failed. */
  readonly takesHedgedResult: boolean
  /** How long the next attempt must wait. */
  delayMs(): number
  /** How long it is until the attempt that was just sent may be retried. */
  graceMs(): number
  noteHedged(): void
}

export function withRetries<T extends { readonly ok: true }>(
  topology: Topology,
  call: Call,
  attempts: Attempts<T>,
): Promise<T> {
  return new Retries(topology, call, attempts).run()
}

class Retries<T extends { readonly ok: true }> {
  readonly #topology: Topology
  readonly #call: Call
  readonly #attempts: Attempts<T>
  /** The addresses that this round passes over. */
  #tried: Endpoint[] = []
  /** The longest `Retry-After` of this round. */
  #retryAfterMs = 0
  #backoffs = 0
  #attemptMsMax = ATTEMPT_MS_MAX
  /** The success of the attempt that was last left behind, or null if it fails. */
  #hedged: Promise<T | null> | null = null

  constructor(topology: Topology, call: Call, attempts: Attempts<T>) {
    this.#topology = topology
    this.#call = call
    this.#attempts = attempts
  }

  async run(): Promise<T> {
    const call = this.#call
    const { route, write } = this.#attempts
    try {
      for (;;) {
        const delayMs = write?.delayMs() ?? 0
        if (delayMs > 0 && call.stopped === null) await call.pause(Math.ceil(delayMs))
        call.throwIfStopped()
        const now = clock.now()
        const endpoint = this.#topology.choose(route, this.#tried, now)
        const success = await (endpoint === null ? this.#nextRound(now) : this.#attempt(endpoint, now))
        if (success !== null) return success
      }
    } catch (error) {
      // A write in doubt keeps its place in the key's queue until the attempt that was left behind has ended.
      const success = write && call.isInDoubt ? await this.#hedged : null
      if (success !== null && write?.takesHedgedResult === true) return success
      throw error
    }
  }

  async #nextRound(now: number): Promise<null> {
    if (this.#tried.length === 0) await untilUsable(this.#topology, this.#call, now)
    else await backOff(this.#call, this.#backoffs++, this.#retryAfterMs)
    this.#tried = []
    this.#retryAfterMs = 0
    return null
  }

  /** Makes one attempt. Returns null if another must follow, and throws if the call has failed. */
  async #attempt(endpoint: Endpoint, now: number): Promise<T | null> {
    const call = this.#call
    const leftMs = call.deadline - now
    const isOnlyAddress = this.#topology.endpoints.length === 1
    const thirdMs = Math.min(this.#attemptMsMax, Math.max(ATTEMPT_MS_MIN, call.timeoutMs / 3))
    const isLast = isOnlyAddress || leftMs <= thirdMs
    const timeoutMs = Math.max(1, Math.ceil(isLast ? leftMs : thirdMs))

    call.waitingFor = endpoint
    const answer = this.#orEarlierRead(this.#attempts.send(endpoint, timeoutMs))
    const result = await (isOnlyAddress ? answer : this.#unlessSilent(endpoint, answer))
    call.isWriting = false
    if (result === null) this.#leaveBehind(endpoint, answer)
    else if (!result.ok) await this.#follow(endpoint, { failure: result, timeoutMs, isLast, isOnlyAddress })
    else {
      call.waitingFor = null
      endpoint.succeeded()
      return result
    }
    return null
  }

  // ── hedging ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Lets a read that was left behind still answer the call. */
  #orEarlierRead(sent: Promise<T | Failure>): Promise<T | Failure> {
    if (this.#hedged === null || this.#attempts.isWrite) return sent
    return Promise.race([this.#hedged.then((success) => success ?? sent), sent])
  }

  /** The answer, or null if the address falls silent and the attempt may be hedged. */
  #unlessSilent(endpoint: Endpoint, answer: Promise<T | Failure>): Promise<T | Failure | null> {
    const { isHedged, isWrite, write } = this.#attempts
    if (isHedged !== true && write?.mayBeHedged !== true) return answer
    // A write that has not left the sender's queue is withdrawn from it instead.
    const mayHedge = (): boolean => (!isWrite || this.#call.isWriting) && this.#topology.hasOther(endpoint, this.#tried)
    const graceMs = (): number =>
      Math.max(write?.graceMs() ?? 0, this.#topology.isCongested(endpoint) ? CONGESTION_CHECK_MS : 0)
    return this.#topology.hedges.unlessSilent(endpoint, answer, mayHedge, graceMs)
  }

  #leaveBehind(endpoint: Endpoint, answer: Promise<T | Failure>): void {
    this.#call.record(endpoint, NO_RESPONSE)
    this.#call.isInDoubt ||= this.#attempts.isWrite
    this.#attempts.write?.noteHedged()
    this.#tried.push(endpoint)
    this.#hedged = successOf(endpoint, answer)
  }

  // ── failures ─────────────────────────────────────────────────────────────────────────────────────────────────────

  async #follow(endpoint: Endpoint, attempt: FailedAttempt): Promise<void> {
    const call = this.#call
    const { failure } = attempt
    const { step, opensBreaker, asksCaller } = decide(attempt)
    call.isInDoubt ||= this.#attempts.isWrite && failure.outcome === 'unknown'
    if (opensBreaker) endpoint.failed(failure)
    if (step !== 'time-out') this.#learnFrom(endpoint, failure)

    const override = asksCaller ? this.#attempts.onFailure?.(failure) : undefined
    switch (override ?? step) {
      case 'choose':
        return
      case 'elsewhere':
        this.#tried.push(endpoint)
        this.#retryAfterMs = Math.max(this.#retryAfterMs, failure.retryAfterMs ?? 0)
        return
      case 'again':
        this.#tried = []
        return
      case 'later':
        return backOff(call, this.#backoffs++, 0)
      case 'fail':
        throw call.refused(failure)
      case 'time-out':
        throw call.timedOut()
    }
  }

  /** Records what a failure means for later attempts, and for the call's error. */
  #learnFrom(endpoint: Endpoint, failure: Failure): void {
    this.#call.waitingFor = null
    if (failure !== NOT_SENT) this.#call.record(endpoint, failure)
    const nodeMs = timeOfLateArrival(failure)
    if (nodeMs !== null) endpoint.clock.hasPassed(nodeMs)
    if (failure.code !== 'timeout') return
    this.#attemptMsMax *= 2
    this.#tried.push(...this.#topology.aliasesOf(endpoint))
  }
}

/** The result of an attempt that was left behind, or null if it fails. Its failure still opens the breaker. */
async function successOf<T extends { readonly ok: true }>(
  endpoint: Endpoint,
  attempt: Promise<T | Failure>,
): Promise<T | null> {
  // The later attempt reports whatever is wrong with the request itself.
  const result = await attempt.catch(() => NOT_SENT)
  if (result.ok) return result
  if (isFaultOfAddress(result)) endpoint.failed(result)
  return null
}
