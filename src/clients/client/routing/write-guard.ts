// Gives each attempt of a write the options that make its retry safe. Like `attempts.ts`, it has no timers or I/O.
//
// A silent node may still run an attempt that was abandoned. In `siblings` and `lww`, a fence makes that harmless
// (`fences.ts`). An atomic key decides all attempts in one order, and remembers the result under the idempotency key. But
// a busy key forgets results, and so does a bucket that is cleared or deleted. So the first attempt *claims* the greatest
// age at which a node would still accept it, and names the bucket's generation. It is refused if the key does not
// remember that far back, or in another generation.

import { FencedWrite, type Fences } from './fences.ts'
import { DATE_PRECISION_MS } from '../requests/node-clock.ts'
import { type Failure, keyId, type Mode, type Operation } from '../operations.ts'

/** With fewer replicas, every quorum includes the silent one, so no attempt is abandoned. */
export const REPLICAS_MIN = 3
const BUSY_MS = 60_000
const BUSY_KEYS_MAX = 1000

/** What the client knows about a bucket. A refusal corrects it. */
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
  hasSeveralAddresses(): boolean
  /** Returns a new idempotency key, and the function that releases it. */
  number(bucket: string, key: string): { readonly idempotencyKey: string; readonly end: () => void }
}

export class WriteGuard {
  /** Set if the attempt needs a fence, which is placed when it leaves. */
  fenced: FencedWrite | null = null
  /** Whether an atomic key remembers the result under an idempotency key. */
  isRemembered = false
  /** Whether the latest attempt has a fence with an end or a claimed age, so that it cannot undo its retry. */
  mayBeAbandoned = false
  readonly #deps: GuardDeps
  readonly #operation: Operation
  #number: ReturnType<GuardDeps['number']> | null = null
  #firstAt = 0
  #isHedgeRefused = false

  constructor(deps: GuardDeps, operation: Operation) {
    this.#deps = deps
    this.#operation = operation
  }

  /** Whether only the bucket's mode, which is unknown, can tell if the write may be repeated. */
  get needsSettings(): boolean {
    return this.#lacksKey && this.#facts?.settings === undefined
  }

  get #facts(): BucketFacts | undefined {
    return this.#deps.factsOf(this.#operation.bucket)
  }

  get #lacksKey(): boolean {
    return this.#operation.idempotencyKey === undefined && this.#operation.isRepeatable !== true
  }

  /** Sets the options of the next attempt. Returns a failure if that could apply an atomic write twice. */
  prepare(isInDoubt: boolean, timeoutMs: number, now: number): Failure | null {
    const operation = this.#operation
    const facts = this.#facts
    // A bucket that becomes atomic on its first write does not show that mode in its settings until then.
    const isAtomic = operation.expectConflict === 'atomic' || facts?.settings?.isAtomic === true
    if (isInDoubt && isAtomic && this.#lacksKey) return NOT_REPEATABLE
    if (!isInDoubt) this.#prepareFirst(isAtomic, timeoutMs, now)
    else if (operation.idempotencyKey !== undefined) operation.retryAgeMs = Math.ceil(now - this.#firstAt)
    const claimsAge = !isInDoubt && operation.retryAgeMs !== undefined
    this.mayBeAbandoned = (claimsAge || this.fenced?.isBounded === true) && facts?.hedgeGeneration !== undefined
    operation.hedgeGeneration = this.mayBeAbandoned ? facts?.hedgeGeneration : undefined
    operation.fence = undefined
    return null
  }

  /** Each attempt counts as the first until one may have been applied. */
  #prepareFirst(isAtomic: boolean, timeoutMs: number, now: number): void {
    const deps = this.#deps
    const operation = this.#operation
    if ((isAtomic || operation.needsIdempotencyKey === true) && this.#lacksKey) {
      this.#number = deps.number(operation.bucket, operation.key)
      operation.idempotencyKey = this.#number.idempotencyKey
    }
    this.isRemembered = isAtomic && operation.idempotencyKey !== undefined
    this.#firstAt = now
    const protection = this.#protection(now)
    this.fenced = protection === 'fence' ? (this.fenced ?? new FencedWrite(deps.fences)) : null
    // A request may take longer than an attempt's timeout, in a batch or on a slow link, but at most twice as long.
    operation.retryAgeMs = protection === 'claimed-age' ? 2 * timeoutMs + DATE_PRECISION_MS : undefined
  }

  #protection(now: number): 'fence' | 'claimed-age' | 'none' {
    const { op, bucket, key, expectConflict, ifMatch, ifNoneMatch, leaseToken, isRepeatable } = this.#operation
    const facts = this.#facts
    if (facts?.settings === undefined || facts.hedgeGeneration === undefined || this.#isHedgeRefused) return 'none'
    if (facts.settings.n < REPLICAS_MIN || !this.#deps.hasSeveralAddresses()) return 'none'
    if ((expectConflict ?? facts.mode) === 'atomic') {
      const isBusy = now < (this.#deps.busyUntil.get(keyId(bucket, key)) ?? 0)
      return facts.settings.isAtomic && isRepeatable !== true && !isBusy ? 'claimed-age' : 'none'
    }
    // With a condition or a lease, the first attempt could make its retry fail.
    const isPlain = (op === 'put' || op === 'delete') && (ifMatch ?? ifNoneMatch ?? leaseToken) === undefined
    return isPlain && facts.hasFences === true && facts.settings.keepsVersions ? 'fence' : 'none'
  }

  /** Returns `again` if only the options of the attempt were refused. */
  onFailure(failure: Failure, now: number): 'again' | 'fail' | 'fail-for-good' | undefined {
    const { code } = failure
    this.fenced?.noteFailure(failure, now)
    if (this.#learnFromRefusal(failure, now)) return 'again'
    // The key remembers a failed condition under the idempotency key, so no earlier attempt can apply any more.
    if (code === 'precondition-failed' && this.isRemembered) return 'fail-for-good'
    return code === 'retry-too-old' ? 'fail' : undefined
  }

  /** Returns whether the node has refused the fence, the generation or the claimed age. */
  #learnFromRefusal(failure: Failure, now: number): boolean {
    const { code, problem: { generation, nowMs } = {} } = failure
    const facts: Pick<BucketFacts, 'hedgeGeneration' | 'hasFences'> = this.#facts ?? {}
    const isRefused = code === 'hedge-refused'
    if (this.fenced !== null && code === 'outside-fence' && typeof nowMs === 'number') return true
    if (this.fenced !== null && isRefused && typeof generation === 'number') {
      facts.hedgeGeneration = generation
      return true
    }
    if (this.fenced !== null && isRefused) {
      facts.hasFences = false
      this.fenced = null
      return true
    }
    if (!this.mayBeAbandoned || (!isRefused && code !== 'retry-too-old')) return false
    if (typeof generation === 'number') facts.hedgeGeneration = generation
    else this.#noteBusy(now)
    this.#isHedgeRefused = true
    return true
  }

  #noteBusy(now: number): void {
    const { busyUntil } = this.#deps
    if (busyUntil.size >= BUSY_KEYS_MAX) busyUntil.clear()
    busyUntil.set(keyId(this.#operation.bucket, this.#operation.key), now + BUSY_MS)
  }

  /** Releases a generated idempotency key, which must not be sent again. Call after the last attempt. */
  end(): void {
    if (this.#number === null) return
    this.#number.end()
    this.#operation.idempotencyKey = undefined
    this.#operation.retryAgeMs = undefined
  }
}

const NOT_REPEATABLE: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'it was sent before the bucket was known to be atomic, so it has no idempotency key and cannot be retried',
  outcome: 'unknown',
  fault: 'request',
}
