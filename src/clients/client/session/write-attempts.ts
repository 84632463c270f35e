// Prepares each attempt of a write, and decides whether a retry is safe. An attempt is prepared so that it may be
// hedged (`routing/hedged-writes.ts`), if its bucket allows that.
//
// In an atomic bucket a write must take effect at most once: a second attempt of a plain write could undo what another
// client wrote after the first.

import type { Call } from '../routing/call.ts'
import type { Endpoint } from '../routing/endpoint.ts'
import { FencedWrite } from '../routing/fences.ts'
import { REPLICAS_MIN } from '../routing/hedged-writes.ts'
import type { Failure, Operation, Success } from '../operations.ts'
import type { WriteRules } from '../routing/retry.ts'
import type { SettingsCache } from './settings-cache.ts'
import { clock } from '../time.ts'
import type { Topology } from '../routing/topology.ts'
import type { NumberedWrite, WriteNumbers } from './write-numbers.ts'

export function isLinearizable({ receipt }: Success): boolean {
  return receipt.guarantee === 'linearizable'
}

export interface WriteAttemptsDeps {
  readonly topology: Topology
  readonly settings: SettingsCache
  readonly writeNumbers: WriteNumbers
}

export class WriteAttempts implements WriteRules {
  readonly #deps: WriteAttemptsDeps
  readonly #call: Call
  readonly #operation: Operation
  /** Whether the write waits for a silent primary replica, instead of going elsewhere. */
  readonly #stays: boolean
  #numbered: NumberedWrite | null = null
  #fenced: FencedWrite | null = null
  #firstAt = 0
  #isRemembered = false
  #isHedgeRefused = false
  /** Whether an attempt after the one that was last left behind may still be applied. */
  #isAnswerInDoubt = false

  constructor(deps: WriteAttemptsDeps, call: Call, operation: Operation, stays: boolean) {
    this.#deps = deps
    this.#call = call
    this.#operation = operation
    this.#stays = stays
  }

  get mayBeHedged(): boolean {
    return this.#operation.hedgeGeneration !== undefined && !this.#stays
  }

  /** Without an atomic key to refuse it, a retry in doubt could still replace what follows the write. */
  get takesHedgedResult(): boolean {
    return this.#isRemembered || (!this.#isAnswerInDoubt && this.#call.waitingFor === null)
  }

  delayMs(): number {
    return this.#fenced?.waitMs(clock.now()) ?? 0
  }

  graceMs(): number {
    const now = clock.now()
    return Math.max(this.#call.uploadedAt - now, this.#fenced?.graceMs(now) ?? 0)
  }

  noteHedged(): void {
    this.#isAnswerInDoubt = false
    this.#fenced?.noteDoubt()
  }

  /** Whether an attempt without an idempotency key may have been applied, in a bucket whose mode is still unknown. */
  get needsSettings(): boolean {
    return this.#call.isInDoubt && this.#lacksKey && this.#deps.settings.known(this.#operation.bucket) === undefined
  }

  get #lacksKey(): boolean {
    return this.#operation.idempotencyKey === undefined && this.#operation.isRepeatable !== true
  }

  /** Loads the bucket's settings from the node that gets the next attempt. See `SettingsCache.load`. */
  loadSettings(endpoint: Endpoint, timeoutMs: number): Promise<Failure | null> {
    this.#operation.hedgeGeneration = undefined
    return this.#deps.settings.load(this.#operation.bucket, endpoint, timeoutMs)
  }

  /**
   * Gives the operation its idempotency key and its age. Throws if another attempt would not be safe. Returns the write
   * if the sender must place its fence, which it does when the operation leaves its queue.
   */
  prepare(timeoutMs: number): FencedWrite | null {
    const { settings, writeNumbers } = this.#deps
    const operation = this.#operation
    // A bucket that becomes atomic on its first write does not show that mode in its settings until then.
    const isAtomic = operation.expectConflict === 'atomic' || settings.known(operation.bucket)?.isAtomic === true
    operation.hedgeGeneration = undefined
    operation.fence = undefined
    if (!this.#call.isInDoubt) {
      if ((isAtomic || operation.needsIdempotencyKey === true) && this.#lacksKey) {
        this.#numbered = writeNumbers.begin(operation.bucket, [operation.key])
        operation.idempotencyKey = this.#numbered.idempotencyKey
      }
      this.#isRemembered = isAtomic && operation.idempotencyKey !== undefined
      this.#firstAt = clock.now()
      operation.retryAgeMs = undefined
      this.#prepareHedge(timeoutMs)
    } else if (isAtomic && this.#lacksKey) throw this.#call.refused(NOT_REPEATABLE)
    else if (operation.idempotencyKey !== undefined) operation.retryAgeMs = Math.ceil(clock.now() - this.#firstAt)

    if (this.#fenced?.isBounded === true) operation.hedgeGeneration = settings.hedgeGenerationOf(operation.bucket)
    return this.#fenced
  }

  /** Makes a first attempt safe to hedge if possible: by a claimed age in an atomic bucket, and otherwise by a fence. */
  #prepareHedge(timeoutMs: number): void {
    const { settings, topology } = this.#deps
    const operation = this.#operation
    const { bucket, expectConflict = settings.modeOf(bucket) } = operation
    const known = settings.known(bucket)
    const generation = settings.hedgeGenerationOf(bucket)
    const hasOtherNode = topology.endpoints.length > 1 && (known?.n ?? 0) >= REPLICAS_MIN
    const mayHedge = hasOtherNode && generation !== undefined && !this.#isHedgeRefused
    const isFenced = mayHedge && isPlain(operation) && expectConflict !== 'atomic' && settings.takesFences(bucket)
    this.#fenced = isFenced ? (this.#fenced ?? new FencedWrite(topology.fences)) : null
    if (mayHedge && expectConflict === 'atomic' && known?.isAtomic === true && operation.isRepeatable !== true)
      operation.retryAgeMs = topology.hedgedWrites.ageMsFor(operation, timeoutMs)
    if (operation.retryAgeMs !== undefined) operation.hedgeGeneration = generation
  }

  /**
   * Releases the idempotency key that `prepare` generated, which must not be sent again. Call after the last attempt.
   */
  end(): void {
    if (this.#numbered === null) return
    this.#numbered.end()
    this.#operation.idempotencyKey = undefined
    this.#operation.retryAgeMs = undefined
  }

  /** Records a failed attempt. Returns `again` if only its preparation was refused, and `fail` if it ends the write. */
  noteFailure(failure: Failure): 'again' | 'fail' | undefined {
    const { code, outcome } = failure
    const isRefusal = this.#noteFenceRefusal(failure) || this.#noteHedgeRefusal(failure)
    if (outcome === 'unknown') this.#isAnswerInDoubt = true
    if (isRefusal) return 'again'
    if (outcome === 'unknown') this.#fenced?.noteDoubt()
    // The key remembers a failed condition under the idempotency key, so no earlier attempt can apply any more.
    if (code === 'precondition-failed' && this.#isRemembered) this.#call.isInDoubt = false
    return code === 'retry-too-old' ? 'fail' : undefined
  }

  #noteFenceRefusal(failure: Failure): boolean {
    if (this.#fenced === null) return false
    const { settings } = this.#deps
    const { bucket } = this.#operation
    const { code, outcome, problem: { nowMs, keyAhead, generation } = {} } = failure
    if (code === 'outside-fence' && typeof nowMs === 'number')
      this.#fenced.noteOutside({ nowMs, isKeyAhead: keyAhead === true, outcome }, clock.now())
    else if (code === 'hedge-refused' && typeof generation === 'number') {
      settings.noteHedgeGeneration(bucket, generation)
      this.#fenced.noteRefusal()
    } else if (code === 'hedge-refused' || isUnknownOption(failure, 'quorate-fence', 'fence')) {
      settings.noteFencesRefused(bucket)
      this.#fenced = null
    } else return false
    return true
  }

  /** After a refusal, the next attempt is one that is not hedged. */
  #noteHedgeRefusal(failure: Failure): boolean {
    const { settings, topology } = this.#deps
    const { bucket, hedgeGeneration } = this.#operation
    if (hedgeGeneration === undefined) return false
    const { code, problem: { generation } = {} } = failure
    if (isUnknownOption(failure, 'quorate-hedge-generation', 'hedgeGeneration'))
      settings.noteHedgeGeneration(bucket, undefined)
    else if (code !== 'hedge-refused' && code !== 'retry-too-old') return false
    else if (typeof generation === 'number') settings.noteHedgeGeneration(bucket, generation)
    else topology.hedgedWrites.noteBusy(this.#operation)
    this.#isHedgeRefused = true
    return true
  }
}

/** A write with a condition or a lease is not plain: its first attempt could make its retry fail. */
function isPlain({ op, ifMatch, ifNoneMatch, leaseToken }: Operation): boolean {
  return (op === 'put' || op === 'delete') && (ifMatch ?? ifNoneMatch ?? leaseToken) === undefined
}

/** Whether the node does not know the option, as after it has been rolled back. */
function isUnknownOption({ problem = {} }: Failure, header: string, field: string): boolean {
  return problem['header'] === header || String(problem['properties']).includes(field)
}

const NOT_REPEATABLE: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'it was sent before the bucket was known to be atomic, so it has no idempotency key and cannot be retried',
  outcome: 'unknown',
  fault: 'request',
}
