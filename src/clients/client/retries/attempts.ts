// Decides what happens next to a request: each usable address gets one attempt, then comes a backoff, and then all of
// them again, until the call's deadline leaves no room for more.
//
// An attempt at a silent address may be *abandoned*, so that another address can be asked. A read then takes whichever
// answer comes first. A write abandons only an attempt that cannot undo its retry (`write-guard.ts`), and awaits the retry.
//
// There are no timers or I/O here. Each `on…` method takes an event and returns the next action, which `routing/retry.ts` carries
// out for the Node client, and `simulator/retries/client.ts` for a simulated one. `now` is monotonic time.
//
// Invariants: `outcome` is `not-applied` only if no attempt can have been applied. A write that fails in doubt ends only
// after its abandoned attempt has, so that no later write of its key overtakes that attempt. Only a write that finds its
// key changed ends sooner. Its condition or lease still binds the abandoned attempt, whose node may stay frozen for long.

import { backoffStep, withJitter } from '../../../support/backoff.ts'
import type { Outcome } from '../errors/errors.ts'
import type { FencedWrite } from './fences.ts'
import { type Failure, isFaultOfAddress, isRecord, NOT_SENT } from '../operations.ts'
import type { WriteGuard } from './write-guard.ts'

/**
 * An attempt gets a third of the call's timeout, so that two silent nodes do not use it up, within these bounds. The
 * upper bound doubles after each attempt that timed out, in case the request needs that long.
 */
const ATTEMPT_MS_MIN = 100
const ATTEMPT_MS_MAX = 5000
/** The shortest timeout that opens a node's breaker. A shorter one says nothing about the node. */
const SILENCE_MS_MIN = 20
const BACKOFF_MS = { min: 20, max: 1000 }
/** A call gives up this long before its deadline, so that its error arrives within its timeout. */
export const MARGIN_MS = 10
/**
 * A conditional write may wait for its key's turn for as long as its node is given, and is then refused. This share of the
 * call's timeout, up to the bound, is kept for that answer, without which the outcome would be unknown.
 */
const RESERVE_SHARE = 1 / 20
const RESERVE_MS_MAX = 250
/** The status with which a proxy gives up on a node that may still have the request. */
const GATEWAY_TIMEOUT = 504
/** The answers with which a 503 describes a replica that is away. */
const ABSENT: readonly unknown[] = ['unreachable', 'failed', 'filling', 'refused:not-serving']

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
  /** Only the abandoned attempt leaves the write in doubt. Its answer is awaited unless its address stays silent. */
  | { readonly type: 'resolve-doubt'; readonly refusal: Failure }
  | { readonly type: 'succeed'; readonly result: T }
  | { readonly type: 'fail'; readonly error: unknown }

/**
 * What follows a failed attempt. `#stepAfter` chooses the step, and `onFailure` takes it.
 *
 * | Step            | After                                    | What happens                                        |
 * |-----------------|------------------------------------------|-----------------------------------------------------|
 * | `go-on`         | a fault of the address                   | The round goes on. The breaker excludes the address |
 * | `next-address`  | a fault of the cluster                   | The round goes on without this address              |
 * | `again`         | a refusal that has changed the request   | A new round begins at once                          |
 * | `later`         | a late arrival, or a passing refusal     | The round goes on after a backoff                   |
 * | `time-out`      | a timeout that took all the time left    | The call times out                                  |
 * | `fail`          | a fault of the request                   | The call fails with this failure                    |
 * | `fail-for-good` | a refusal that holds for every attempt   | The same, and the write is no longer in doubt       |
 * | `give-up`       | a refusal because the key has changed    | Like `fail`, but no abandoned attempt is awaited    |
 * | `undecided`     | a false condition that no key remembers  | It is the result only if no other attempt may apply |
 */
export type Step =
  | 'go-on'
  | 'next-address'
  | 'again'
  | 'later'
  | 'time-out'
  | 'fail'
  | 'fail-for-good'
  | 'give-up'
  | 'undecided'

/** An earlier attempt may be the very change that has made the condition false. */
const UNDECIDED: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'the key has changed since an attempt whose result is not known',
  outcome: 'unknown',
  fault: 'request',
}

const STEP_BY_FAULT: Readonly<Record<Failure['fault'], Step>> = {
  node: 'go-on',
  busy: 'go-on',
  cluster: 'next-address',
  rate: 'later',
  request: 'fail',
}

/** What decides where an operation goes. */
export interface Route {
  readonly bucket: string
  readonly key: string
  /** The bucket's replication factor, if it is known. */
  readonly n: number | undefined
  /** Whether any primary replica serves the operation equally well, so that it may join other calls (`routing/affinity.ts`). */
  readonly joins?: boolean
  /** Whether the operation stays with a primary replica that is silent, until that is found slow or dead. */
  readonly stays?: boolean
}

export interface Rules {
  readonly route: Route | null
  readonly isWrite: boolean
  /** Set for a write of one key. No other write is abandoned. */
  readonly guard?: Pick<
    WriteGuard,
    'fenced' | 'mayBeAbandoned' | 'isRemembered' | 'isConditional' | 'reliesOnDeadline' | 'patienceMs'
  > | null
  /** How long an address must have been silent before a read leaves it. A write's guard has its own. */
  readonly patienceMs?: number
  /** The step after a failure that this kind of request understands. After any other, the fault decides. */
  readonly stepAfter?: ((failure: Failure, now: number) => Step | undefined) | undefined
}

/** The call that makes the request, as in `routing/call.ts`. */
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
  readonly endpoints: readonly Address[]
  choose(route: Route | null, except: readonly Address[], now: number): Address | null
  /** The other addresses of the same node. */
  aliasesOf(address: Address): readonly Address[]
  /** Whether all other addresses are known to be down. */
  areDown(except: readonly Address[], now: number): boolean
}

export class Attempts<Address, T> {
  /** The addresses that this round passes over. */
  tried: Address[] = []
  /** Whether an attempt that is no longer awaited may have been applied. Only the same write may then be repeated. */
  #isInDoubt: boolean
  /** How long the answer to the latest attempt is awaited beyond that attempt's time limit. */
  reserveMs = 0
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
  /** When the deadline of the latest attempt passes, and that of an attempt which its retry must not overtake. */
  #lapsesAt = 0
  #retriesAt = 0
  /** The longest `Retry-After` of this round. */
  #retryAfterMs = 0
  #backoffs = 0
  /** `overtaken`: an attempt after the one that was last abandoned may have been applied too. */
  #abandoned: 'none' | 'latest' | 'overtaken' = 'none'
  /** Whether the attempt that was last abandoned is the first that may have been applied. */
  #isFirstDoubt = false
  /** The addresses whose last failure has shown an outage. */
  #inOutage: Address[] = []
  #error: unknown

  constructor(call: Caller, rules: Rules, addresses: Addresses<Address>, random: () => number) {
    this.#call = call
    this.#rules = rules
    this.#addresses = addresses
    this.#random = random
    this.#isInDoubt = rules.isWrite && call.isInDoubt
  }

  get isInDoubt(): boolean {
    return this.#isInDoubt
  }

  /** What the caller of a write must assume if it stops now. */
  get outcome(): Outcome {
    return this.#isInDoubt || this.#state === 'sent' ? 'unknown' : 'not-applied'
  }

  /** Set if the write's attempts have fences. */
  get fenced(): FencedWrite | null {
    return this.#rules.guard?.fenced ?? null
  }

  /** Whether the open attempt may be abandoned. A write that is still queued is withdrawn instead. */
  get mayAbandon(): boolean {
    return !this.#rules.isWrite || (this.#state === 'sent' && this.#rules.guard?.mayBeAbandoned === true)
  }

  /** How long the address of the open attempt must have been silent before that attempt is abandoned. */
  get patienceMs(): number {
    return (this.#rules.guard ?? this.#rules).patienceMs ?? 0
  }

  /** For how much longer the open attempt should be awaited although its address has been silent since `silentAt`. */
  graceMs(now: number, silentAt: number): number {
    return Math.max(0, this.#uploadedAt - now, silentAt + this.patienceMs - now, this.fenced?.graceMs(now) ?? 0)
  }

  /** Whether this failure of the open attempt should keep all calls away from its address. */
  opensBreaker(failure: Failure): boolean {
    if (failure.code !== 'timeout') return isFaultOfAddress(failure)
    if (this.#addresses.endpoints.length === 1) return false
    return this.#isLast ? this.#attemptMs >= SILENCE_MS_MIN : isFaultOfAddress(failure)
  }

  /** The request begins, or a wait has ended. */
  onReady(now: number): Action<Address, T> {
    this.#state = 'idle'
    if (this.#call.stopped !== null) return this.onError(this.#call.stopped)
    if (this.#call.failsFast && this.#addresses.areDown(this.#inOutage, now))
      return this.onError(this.#call.exhausted())
    const waitMs = Math.max(this.fenced?.waitMs(now) ?? 0, this.#retriesAt - now)
    if (waitMs > 0) return { type: 'pause', ms: Math.ceil(waitMs) }
    const address = this.#addresses.choose(this.#rules.route, this.tried, now)
    if (address === null) return this.#endRound(now)
    const needsReserve = !this.#isInDoubt && this.#rules.guard?.isConditional === true
    this.reserveMs = needsReserve ? Math.floor(Math.min(RESERVE_MS_MAX, this.#call.timeoutMs * RESERVE_SHARE)) : 0
    const leftMs = this.#call.deadline - now - this.reserveMs
    if (needsReserve && leftMs < this.reserveMs)
      return this.onError(this.#attemptMs === 0 ? this.#call.timedOut() : this.#call.exhausted())
    const shareMs = Math.min(this.#attemptMsMax, Math.max(ATTEMPT_MS_MIN, this.#call.timeoutMs / 3))
    // With one address an attempt gets all the time, unless a retry would have to wait for its deadline.
    const takesAll = this.#addresses.endpoints.length === 1 && this.#rules.guard?.reliesOnDeadline !== true
    this.#isLast = takesAll || leftMs <= shareMs
    this.#attemptMs = Math.max(1, Math.ceil(this.#isLast ? leftMs : shareMs))
    this.#state = 'queued'
    return { type: 'send', address, timeoutMs: this.#attemptMs }
  }

  /** The attempt leaves. Until `uploadedAt`, it may still be on the client's own link. At `lapsesAt` its deadline passes. */
  onSent(uploadedAt: number, lapsesAt: number = uploadedAt + this.#attemptMs): void {
    this.#lapsesAt = lapsesAt
    this.#state = 'sent'
    this.#uploadedAt = uploadedAt
  }

  /** The address has stayed silent beyond `graceMs`, and the attempt may be abandoned. */
  onSilent(address: Address, now: number): Action<Address, T> {
    this.tried.push(address)
    this.#isFirstDoubt = !this.#isInDoubt
    this.#isInDoubt = this.#rules.isWrite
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
    this.#noteFailure(address, failure)
    switch (this.#stepAfter(failure, now)) {
      case 'go-on':
        return this.onReady(now)
      case 'next-address':
        this.tried.push(address)
        this.#retryAfterMs = Math.max(this.#retryAfterMs, failure.retryAfterMs ?? 0)
        if (showsOutage(failure)) this.#inOutage.push(address)
        return this.onReady(now)
      case 'again':
        this.tried = []
        return this.onReady(now)
      case 'later':
        return this.#backOff(failure.fault === 'rate' ? (failure.retryAfterMs ?? 0) : 0, now)
      case 'time-out':
        return this.onError(this.#call.timedOut())
      case 'fail':
        return this.onError(this.#call.refused(failure))
      case 'fail-for-good':
        this.#isInDoubt = false
        return this.onError(this.#call.refused(failure))
      case 'give-up':
        return this.#giveUp(failure)
      case 'undecided':
        if (this.#isFirstDoubt && this.#abandoned === 'latest') return { type: 'resolve-doubt', refusal: failure }
        return this.#giveUp(this.#isInDoubt ? UNDECIDED : failure)
    }
  }

  /** Ends `resolve-doubt`. `late` is the success or the outcome of the abandoned attempt. */
  onLateAnswer(refusal: Failure, late: { readonly success: T } | Outcome): Action<Address, T> {
    if (typeof late === 'object') return this.onSuccess(late.success)
    this.#isInDoubt = late === 'unknown'
    return this.#giveUp(this.#isInDoubt ? UNDECIDED : refusal)
  }

  #giveUp(failure: Failure): Action<Address, T> {
    this.#state = 'ended'
    return { type: 'fail', error: this.#call.refused(failure) }
  }

  #stepAfter(failure: Failure, now: number): Step {
    if (failure.code === 'timeout' && this.#isLast) return 'time-out'
    if (failure.fault === 'rate' || timeOfLateArrival(failure) !== null) return 'later'
    return this.#rules.stepAfter?.(failure, now) ?? STEP_BY_FAULT[failure.fault]
  }

  /** Records what holds whichever step follows. */
  #noteFailure(address: Address, { code, outcome, status }: Failure): void {
    if (status === GATEWAY_TIMEOUT && this.#rules.guard?.reliesOnDeadline === true) this.#retriesAt = this.#lapsesAt
    if (outcome === 'unknown') {
      this.#isInDoubt = this.#rules.isWrite
      if (this.#abandoned === 'latest') this.#abandoned = 'overtaken'
    }
    if (code === 'timeout') {
      this.#attemptMsMax *= 2
      this.tried.push(...this.#addresses.aliasesOf(address))
    }
    this.#inOutage = this.#inOutage.filter((other) => other !== address)
  }

  /** No further attempt can be made. */
  onError(error: unknown): Action<Address, T> {
    this.#error = error
    this.#state = this.#isInDoubt && this.#abandoned !== 'none' ? 'draining' : 'ended'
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
  if (roomMs < BACKOFF_MS.min || retryAfterMs >= roomMs) return null
  const stepMs = Math.min(backoffStep(waits, BACKOFF_MS), roomMs / 2)
  return Math.max(withJitter(stepMs, jitter), retryAfterMs)
}

/** The node's time if it has refused the attempt as too late, and otherwise null. */
export function timeOfLateArrival({ code, problem }: Failure): number | null {
  const nowMs = problem?.['nowMs']
  return code === 'deadline-passed' && typeof nowMs === 'number' ? nowMs : null
}

/**
 * Whether a fault of the cluster will last until something is repaired, which is what `failFast` asks. That does not hold
 * for a quorum that was missed although enough replicas are up, as under contention. A fault of the address proves no
 * outage, because the address may be a load balancer's: `Endpoint.isDown` judges those.
 */
function showsOutage({ code, problem: { replicas, required } = {} }: Failure): boolean {
  if (code !== 'quorum-not-met' || !Array.isArray(replicas)) return true
  const absent = replicas.filter((replica) => isRecord(replica) && ABSENT.includes(replica['answer'])).length
  return absent > 0 && replicas.length - absent < Number(required)
}
