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

  constructor(format: Format, reserve: (bytes: number) => boolean) {
    this.format = format
    this.#reserve = reserve
  }

  /** The bytes of all values that were read, whether they fitted or not. */
  get bytesRead(): number {
    return this.#read
  }

  /** True once so much was read in vain that further reads are not worth their cost. */
  get isExhausted(): boolean {
    return this.#discarded >= BATCH_DISCARDED_BYTES_MAX
  }

  /** Call it for every value that was read, before encoding it. False if not even its raw bytes fit. */
  mayFit(bytes: number): boolean {
    this.#read += bytes
    if (bytes > this.#left) this.#discarded += bytes
    return bytes <= this.#left
  }

  /** Takes the space of an encoded result, or returns false and takes none. */
  take(bytes: number): boolean {
    const fits = bytes <= this.#left && this.#reserve(bytes)
    if (fits) this.#left -= bytes
    else this.#discarded += bytes
    return fits
  }
}
