// Bounds the values in the response of one batch. They also count against a budget that all responses of the node
// share until they are sent, so clients that do not read cannot exhaust its memory.

import type { Format } from './formats.ts'
import { BATCH_DISCARDED_BYTES_MAX, BATCH_VALUE_BYTES_MAX } from './limits.ts'

export class ResponseSpace {
  readonly format: Format
  readonly #reserve: (bytes: number) => boolean
  #left = BATCH_VALUE_BYTES_MAX
  #discarded = 0
  #read = 0
  #isNodeFull = false
  /** The raw bytes that `mayFit` has reserved for results that are not encoded yet. */
  #reserved = 0

  constructor(format: Format, reserve: (bytes: number) => boolean) {
    this.format = format
    this.#reserve = reserve
  }

  /** The bytes of all values that were read, whether they fitted or not. */
  get bytesRead(): number {
    return this.#read
  }

  /** True once the results of further reads would most likely not fit. */
  get isExhausted(): boolean {
    return this.#isNodeFull || this.#discarded >= BATCH_DISCARDED_BYTES_MAX
  }

  /** Reserves the raw bytes of a value, or returns false. Call it for every value that was read, before encoding it. */
  mayFit(bytes: number): boolean {
    this.#read += bytes
    if (bytes > this.#left || this.isExhausted) this.#discarded += bytes
    else if (!this.#reserve(bytes)) this.#isNodeFull = true
    else {
      this.#reserved += bytes
      return true
    }
    return false
  }

  /** Takes the space of an encoded result, or returns false and takes none. */
  take(bytes: number): boolean {
    const prepaid = Math.min(bytes, this.#reserved)
    if (bytes > this.#left) this.#discarded += bytes
    else if (!this.#reserve(bytes - prepaid)) this.#isNodeFull = true
    else {
      this.#reserved -= prepaid
      this.#left -= bytes
      return true
    }
    return false
  }
}
