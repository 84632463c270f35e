// Prepares each attempt of a write, and decides whether a retry is safe. In an atomic bucket a write must take effect
// at most once: a second attempt of a plain write could undo what another client wrote after the first.

import type { Call } from '../routing/call.ts'
import type { Endpoint } from '../routing/endpoint.ts'
import type { HedgedWrites } from '../routing/hedged-writes.ts'
import type { Failure, Operation, Success } from '../operations.ts'
import type { SettingsCache } from './settings-cache.ts'
import { clock } from '../time.ts'
import type { NumberedWrite, WriteNumbers } from './write-numbers.ts'

export function isLinearizable({ receipt }: Success): boolean {
  return receipt.guarantee === 'linearizable'
}

export class WriteAttempts {
  readonly #settings: SettingsCache
  readonly #numbers: WriteNumbers
  readonly #hedged: HedgedWrites
  readonly #call: Call
  readonly #operation: Operation
  #numbered: NumberedWrite | null = null
  #firstAt = 0
  #isRemembered = false
  #isHedgeRefused = false

  constructor(settings: SettingsCache, numbers: WriteNumbers, hedged: HedgedWrites, call: Call, operation: Operation) {
    this.#settings = settings
    this.#numbers = numbers
    this.#hedged = hedged
    this.#call = call
    this.#operation = operation
  }

  /** Whether an attempt without an idempotency key may have been applied, in a bucket whose mode is still unknown. */
  get needsSettings(): boolean {
    return this.#call.isInDoubt && this.#lacksKey && this.#settings.known(this.#operation.bucket) === undefined
  }

  /** Whether the next attempt will have an idempotency key and go to a known generation of an atomic bucket. */
  get mayBeHedged(): boolean {
    const { bucket, isRepeatable, expectConflict = this.#settings.modeOf(bucket) } = this.#operation
    if (this.#isHedgeRefused || this.#settings.hedgeGenerationOf(bucket) === undefined) return false
    return expectConflict === 'atomic' && isRepeatable !== true && this.#settings.known(bucket)?.isAtomic === true
  }

  get #lacksKey(): boolean {
    return this.#operation.idempotencyKey === undefined && this.#operation.isRepeatable !== true
  }

  /** Loads the bucket's settings from the node that gets the next attempt. See `SettingsCache.load`. */
  loadSettings(endpoint: Endpoint, timeoutMs: number): Promise<Failure | null> {
    return this.#settings.load(this.#operation.bucket, endpoint, timeoutMs)
  }

  /** Gives the operation its idempotency key and its age. Throws if another attempt would not be safe. */
  prepare(claimedAgeMs: number | undefined): void {
    const operation = this.#operation
    // A bucket that becomes atomic on its first write does not show that mode in its settings until then.
    const isAtomic = operation.expectConflict === 'atomic' || this.#settings.known(operation.bucket)?.isAtomic === true
    operation.hedgeGeneration =
      claimedAgeMs === undefined ? undefined : this.#settings.hedgeGenerationOf(operation.bucket)
    if (!this.#call.isInDoubt) {
      if ((isAtomic || operation.needsIdempotencyKey === true) && this.#lacksKey) {
        this.#numbered = this.#numbers.begin(operation.bucket, [operation.key])
        operation.idempotencyKey = this.#numbered.idempotencyKey
      }
      this.#isRemembered = isAtomic && operation.idempotencyKey !== undefined
      this.#firstAt = clock.now()
      operation.retryAgeMs = claimedAgeMs
    } else if (isAtomic && this.#lacksKey) throw this.#call.refused(NOT_REPEATABLE)
    else if (operation.idempotencyKey !== undefined) operation.retryAgeMs = Math.ceil(clock.now() - this.#firstAt)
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

  /** Returns whether the attempt failed only because it might have been hedged. The next attempt is then a plain one. */
  noteHedgeRefusal({ code, problem = {} }: Failure): boolean {
    const { bucket, key, hedgeGeneration } = this.#operation
    if (hedgeGeneration === undefined) return false
    const { generation, header, properties } = problem
    // A node that has been rolled back does not know the option.
    const isUnknown = header === 'quorate-hedge-generation' || String(properties).includes('hedgeGeneration')
    if (isUnknown) this.#settings.noteHedgeGeneration(bucket, undefined)
    else if (code !== 'hedge-refused' && code !== 'retry-too-old') return false
    else if (typeof generation === 'number') this.#settings.noteHedgeGeneration(bucket, generation)
    else this.#hedged.noteBusy({ bucket, key })
    this.#isHedgeRefused = true
    return true
  }

  /** Returns whether the failure ends the write. */
  isFinal({ code }: Failure): boolean {
    // The key remembers a failed condition under the idempotency key, so no earlier attempt can apply any more.
    if (code === 'precondition-failed' && this.#isRemembered) this.#call.isInDoubt = false
    return code === 'retry-too-old'
  }
}

const NOT_REPEATABLE: Failure = {
  ok: false,
  code: 'unavailable',
  message: 'it was sent before the bucket was known to be atomic, so it has no idempotency key and cannot be retried',
  outcome: 'unknown',
  fault: 'request',
}
