// Gives each attempt of a write the options that make its retry safe. Like `attempts.ts`, it has no timers or I/O.
//
// That does not depend on the client's addresses: a single one may be a load balancer, which gives up on a node and sends
// the retry to another. Only whether the client itself abandons an attempt does.
//
// A node may still run an attempt that was given up. In `siblings` and `lww`, a fence makes that harmless
// (`fences.ts`). An atomic key decides all attempts in one order, and remembers the result under the idempotency key. But
// a busy key forgets results, and so does a bucket that is cleared or deleted. So the first attempt *claims* the greatest
// age at which a node would still accept it, and names the bucket's generation. It is refused if the key does not
// remember that far back, or in another generation.
//
// In the other modes, a conditional write or an increment has only its idempotency key. That is enough once its node has
// been paused for a second, because the node must then rule out a retry (`dynamo/coordinator/at-most-once/paused-writes.ts`).
// These attempts name the generation too. A request about a lease needs nothing, because a late one costs at most a
// second computation.
//
// A guard changes only its own state. It returns each attempt as a copy of the operation, and what a refusal means for
// other writes in a `Verdict`, which its caller passes to `learn`.

import { FencedWrite, type Fences, type LateAttempt } from './fences.ts'
import { DATE_PRECISION_MS } from '../requests/node-clock.ts'
import { type Failure, hasCondition, keyId, type Mode, type Operation } from '../operations.ts'

/** With fewer replicas, every quorum includes the silent one, so no attempt is abandoned. */
const REPLICAS_MIN = 3
/** No key remembers a result for five minutes, so a greater claim would only be refused. */
const CLAIM_MS_MAX = 240_000
/** How long a node must be silent before an attempt that has only its idempotency key is abandoned. */
const PAUSE_MS_MIN = 1000
/** The same for a request about a lease. A shorter silence may be that of a busy node. */
export const LEASE_PATIENCE_MS = 500
const BUSY_MS = 60_000
const BUSY_KEYS_MAX = 1000

/** What the client knows about a bucket. `learn` corrects it. */
export interface BucketFacts {
  readonly settings: { readonly n: number; readonly isAtomic: boolean; readonly keepsVersions: boolean } | undefined
  /** The mode that writes expect. */
  readonly mode: Mode | undefined
  /** The bucket's generation, once a lookup has shown it. */
  hedgeGeneration?: number | undefined
  /** Whether a lookup has shown the nodes' time, and no node has refused fences in this bucket since. */
  hasFences?: boolean | undefined
}

export interface GuardDeps {
  readonly fences: Fences
  /** The keys that have refused a claimed age, each with the time until which its writes claim none. */
  readonly busyUntil: Map<string, number>
  factsOf(bucket: string): BucketFacts | undefined
  /** Returns a new idempotency key, and the function that releases it. */
  number(bucket: string, key: string): { readonly idempotencyKey: string; readonly end: () => void }
}

/** What keeps an attempt from undoing its retry. */
type Protection = 'fence' | 'claimed-age' | 'idempotency-key' | 'lease' | 'none'

/** The step after a failure (`attempts.ts`), and what the failure means for other writes. */
export interface Verdict {
  readonly step: 'again' | 'fail' | 'fail-for-good' | 'give-up' | 'undecided'
  /** Corrections of what the client knows about the bucket. */
  readonly facts?: Pick<BucketFacts, 'hedgeGeneration' | 'hasFences'>
  readonly lateAttempt?: LateAttempt | null
  /** Whether the key forgets its results too soon for a claimed age. */
  readonly isKeyBusy?: boolean
}

export class WriteGuard {
  /** Set if the attempt needs a fence, which is placed when it leaves. */
  #fenced: FencedWrite | null = null
  /** Whether an atomic key remembers the result under an idempotency key. */
  #isRemembered = false
  /** Whether the latest attempt has a protection, so that it cannot undo its retry. */
  #isProtected = false
  readonly #deps: GuardDeps
  readonly #operation: Operation
  #number: ReturnType<GuardDeps['number']> | null = null
  #protection: Protection = 'none'
  #firstAt = 0
  #isHedgeRefused = false

  constructor(deps: GuardDeps, operation: Operation) {
    this.#deps = deps
    this.#operation = operation
  }

  get fenced(): FencedWrite | null {
    return this.#fenced
  }

  get isRemembered(): boolean {
    return this.#isRemembered
  }

  get mayBeAbandoned(): boolean {
    const hasSpareReplica = (this.#facts?.settings?.n ?? 0) >= REPLICAS_MIN
    return this.#protection === 'lease' || (this.#isProtected && hasSpareReplica)
  }

  /** Whether only the bucket's mode, which is unknown, can tell if the write may be repeated. */
  get needsSettings(): boolean {
    return this.#lacksKey && this.#facts?.settings === undefined
  }

  /** How long the node of the latest attempt must have been silent before that attempt is abandoned. */
  get patienceMs(): number {
    if (this.#protection === 'lease') return LEASE_PATIENCE_MS
    return this.#protection === 'idempotency-key' ? PAUSE_MS_MIN : 0
  }

  /** Whether the write has a condition, outside an atomic bucket. No key then remembers that the condition has failed. */
  get isConditional(): boolean {
    return hasCondition(this.#operation) && !this.#isAtomic
  }

  /** Whether only its deadline keeps a late attempt from a newer value, because no fence or remembered key covers it. */
  get reliesOnDeadline(): boolean {
    const { op, ifMatch, leaseToken } = this.#operation
    if (this.#isAtomic || leaseToken !== undefined || (ifMatch !== undefined && ifMatch !== '*')) return false
    return op === 'touch' || (op === 'delete' && this.#facts?.settings?.keepsVersions === false)
  }

  /** A bucket that becomes atomic on its first write does not show that mode in its settings until then. */
  get #isAtomic(): boolean {
    return this.#operation.expectConflict === 'atomic' || this.#facts?.settings?.isAtomic === true
  }

  get #facts(): Readonly<BucketFacts> | undefined {
    return this.#deps.factsOf(this.#operation.bucket)
  }

  get #idempotencyKey(): string | undefined {
    return this.#operation.idempotencyKey ?? this.#number?.idempotencyKey
  }

  get #lacksKey(): boolean {
    return this.#idempotencyKey === undefined && this.#operation.isRepeatable !== true
  }

  /** Returns the operation to send next, or a failure if another attempt could apply an atomic write twice. */
  nextAttempt(isInDoubt: boolean, timeoutMs: number, now: number): Operation | Failure {
    const operation = this.#operation
    const facts = this.#facts
    const isAtomic = this.#isAtomic
    if (isInDoubt && isAtomic && this.#lacksKey) return NOT_REPEATABLE

    // Each attempt counts as the first until one may have been applied.
    if (!isInDoubt) this.#beginFirst(isAtomic, now)
    const claimsAge = !isInDoubt && this.#protection === 'claimed-age'
    const reliesOnKey = this.#protection === 'idempotency-key' && !this.#isHedgeRefused
    const hedgeGeneration = claimsAge || reliesOnKey || this.#fenced?.isBounded ? facts?.hedgeGeneration : undefined
    this.#isProtected = hedgeGeneration !== undefined || this.#protection === 'lease'
    const idempotencyKey = this.#idempotencyKey
    let retryAgeMs: number | undefined
    // A request may take longer than an attempt's timeout, in a batch or on a slow link, but at most twice as long.
    if (claimsAge) retryAgeMs = Math.min(2 * timeoutMs + DATE_PRECISION_MS, CLAIM_MS_MAX)
    else if (isInDoubt && idempotencyKey !== undefined) retryAgeMs = Math.max(1, Math.ceil(now - this.#firstAt))
    const expectConflict = followsMode(operation) ? facts?.mode : operation.expectConflict
    return { ...operation, expectConflict, idempotencyKey, retryAgeMs, hedgeGeneration }
  }

  #beginFirst(isAtomic: boolean, now: number): void {
    const { bucket, key, needsIdempotencyKey } = this.#operation
    const needsKey = isAtomic || needsIdempotencyKey === true || hasCondition(this.#operation)
    if (needsKey && this.#lacksKey) this.#number = this.#deps.number(bucket, key)
    this.#isRemembered = isAtomic && this.#idempotencyKey !== undefined
    this.#firstAt = now
    this.#protection = this.#chooseProtection(now)
    this.#fenced = this.#protection === 'fence' ? (this.#fenced ?? new FencedWrite()) : null
  }

  #chooseProtection(now: number): Protection {
    const { op, bucket, key, expectConflict, ifMatch, leaseToken, isRepeatable } = this.#operation
    if (leaseToken !== undefined) return 'lease'
    const facts = this.#facts
    if (facts?.settings === undefined || facts.hedgeGeneration === undefined || this.#isHedgeRefused) return 'none'
    if ((expectConflict ?? facts.mode) === 'atomic') {
      const isBusy = now < (this.#deps.busyUntil.get(keyId(bucket, key)) ?? 0)
      return facts.settings.isAtomic && isRepeatable !== true && !isBusy ? 'claimed-age' : 'none'
    }
    if (op === 'increment') return 'idempotency-key'
    if (op !== 'put' && op !== 'delete') return 'none'
    const { keepsVersions } = facts.settings
    if (!hasCondition(this.#operation)) return keepsVersions && facts.hasFences === true ? 'fence' : 'none'
    // A late delete of a counter, set or map finds no trace of its retry. Only an ETag keeps it from a later value.
    return keepsVersions || ifMatch !== '*' ? 'idempotency-key' : 'none'
  }

  /** Returns null if the failure has nothing to do with the guard's options. */
  onFailure(failure: Failure, now: number): Verdict | null {
    const { code, problem: { generation, nowMs } = {} } = failure
    const facts = typeof generation === 'number' ? { hedgeGeneration: generation } : null
    if (this.#fenced !== null) {
      const lateAttempt = this.#fenced.onFailure(failure, now)
      if (code === 'outside-fence' && typeof nowMs === 'number') return { step: 'again', lateAttempt }
      if (code === 'hedge-refused') {
        // A refusal that names no other generation is one of fences as such.
        if (facts === null) this.#fenced = null
        return { step: 'again', facts: facts ?? { hasFences: false } }
      }
    }
    const isClaimRefused = code === 'retry-too-old' && this.#protection === 'claimed-age'
    if (this.#isProtected && (code === 'hedge-refused' || isClaimRefused)) {
      this.#isHedgeRefused = true
      return facts === null ? { step: 'again', isKeyBusy: true } : { step: 'again', facts }
    }
    // The key remembers a failed condition under the idempotency key, so no earlier attempt can apply any more.
    if (code === 'precondition-failed' && this.#isRemembered) return { step: 'fail-for-good' }
    if (code === 'precondition-failed') return this.isConditional ? { step: 'undecided' } : null
    if (code === 'lease-lost') return { step: 'give-up' }
    if (code === 'retry-too-old') return { step: this.isConditional ? 'give-up' : 'fail' }
    return null
  }

  /** Releases a generated idempotency key, which must not be sent again. Call after the last attempt. */
  end(): void {
    this.#number?.end()
  }
}

/**
 * Whether the write expects the mode that the client last saw, so that it cannot recreate a deleted bucket. Writes other
 * than puts and deletes need a certain mode, so a deleted bucket refuses them anyway.
 */
export function followsMode({ op, expectConflict }: Operation): boolean {
  return (op === 'put' || op === 'delete') && expectConflict === undefined
}

/** Applies the verdict on one write to what all writes of the client share. */
export function learn(deps: GuardDeps, { bucket, key }: Operation, verdict: Verdict, now: number): void {
  const { facts, lateAttempt, isKeyBusy } = verdict
  if (facts) Object.assign(deps.factsOf(bucket) ?? {}, facts)
  if (lateAttempt) {
    deps.fences.setTime(lateAttempt.nodeMs, now)
    deps.fences.noteRoundTrip(lateAttempt.sentAt, now)
  }
  if (isKeyBusy) {
    if (deps.busyUntil.size >= BUSY_KEYS_MAX) deps.busyUntil.clear()
    deps.busyUntil.set(keyId(bucket, key), now + BUSY_MS)
  }
}

const NOT_REPEATABLE: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'it was sent before the bucket was known to be atomic, so it has no idempotency key and cannot be retried',
  outcome: 'unknown',
  fault: 'request',
}
