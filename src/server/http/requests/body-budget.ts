// Bounds the bytes of values that all clients together have in flight. A request's bytes are released exactly once,
// when its response is sent or its connection closes.

import type { ServerResponse } from 'node:http'
import { SMALL_BODY_BYTES } from '../limits.ts'

export class BodyBudget {
  readonly #bytesMax: number
  readonly #smallBytesMax: number
  #bytes = 0

  /** Small bodies may exceed `bytesMax` by `smallBytesMax`. */
  constructor(bytesMax: number, smallBytesMax: number) {
    this.#bytesMax = bytesMax
    this.#smallBytesMax = smallBytesMax
  }

  /** `reserved` is what the same body has reserved already. */
  fits(bytes: number, reserved = 0): boolean {
    const extra = reserved + bytes <= SMALL_BODY_BYTES ? this.#smallBytesMax : 0
    return this.#bytes + bytes <= this.#bytesMax + extra
  }

  /** Reserves bytes for a response that sends many bodies in turn. The caller must `release` them. */
  take(bytes: number): boolean {
    const fits = this.fits(bytes)
    if (fits) this.#bytes += bytes
    return fits
  }

  release(bytes: number): void {
    this.#bytes -= bytes
  }

  /** Returns a function that reserves bytes for the request of `response`, or returns false and reserves none. */
  openFor(response: ServerResponse): (bytes: number) => boolean {
    let reserved = 0
    // The client may have left while an asynchronous hook ran.
    let isClosed = response.destroyed
    response.on('close', () => {
      this.#bytes -= reserved
      isClosed = true
    })
    return (bytes) => {
      if (isClosed || !this.fits(bytes, reserved)) return false
      this.#bytes += bytes
      reserved += bytes
      return true
    }
  }
}
