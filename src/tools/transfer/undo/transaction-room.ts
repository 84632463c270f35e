// Counts the changes of an atomic bucket against what one transaction can undo.

import { LEVEL_OF } from '../../../core/feature-levels.ts'
import { NARROW_KEYS_MAX, TRANSACTION_KEYS_MAX } from '../../../server/service/limits.ts'
import { sizeOf } from '../../../support/export-record.ts'
import type { Change } from '../archive/stretch-changes.ts'
import { isBatchable } from '../key-store.ts'

/**
 * The values that a transaction checks, and those that a wide one replaces. A lock rewrites its key's value, so more
 * could outlast the timeout.
 */
export const LOCKED_BYTES_MAX: number = 16 * 2 ** 20

export class TransactionRoom {
  readonly keysMax: number
  #keys = 0
  #replacedBytes = 0
  #writtenBytesLeft: number

  constructor(featureLevel: number, valueBytesMax: number) {
    this.keysMax = featureLevel >= LEVEL_OF.wideTransactions ? TRANSACTION_KEYS_MAX : NARROW_KEYS_MAX
    this.#writtenBytesLeft = valueBytesMax
  }

  /** Counts the change, and returns whether all changes so far fit. */
  take({ key, before, after }: Change): boolean {
    this.#keys++
    this.#writtenBytesLeft -= sizeOf({ key, values: before })
    this.#replacedBytes += sizeOf({ key: '', values: after })
    const canLock = this.#keys <= NARROW_KEYS_MAX || this.#replacedBytes <= LOCKED_BYTES_MAX
    return this.#keys <= this.keysMax && this.#writtenBytesLeft >= 0 && canLock && before.every(isBatchable)
  }
}
