// Bounds the bytes of values that all clients together have in flight. A request's bytes are released exactly once,
// when its response is sent or its connection closes.

import type { ServerResponse } from 'node:http'
import { SMALL_BODY_BYTES } from '../limits.ts'

type Body = Pick<Uint8Array, 'byteLength'>

export class BodyBudget {
  readonly #bytesMax: number
  readonly #smallBytesMax: number
  #bytes = 0
  /** How many responses are sending each shared body. */
  readonly #senders = new Map<object, number>()

  /** Small bodies may exceed `bytesMax` by `smallBytesMax`. */
  constructor(bytesMax: number, smallBytesMax: number) {
    this.#bytesMax = bytesMax
    this.#smallBytesMax = smallBytesMax
  }

  /** Whether the budget has room for `bytes` more. `reserved` is what the same body has reserved already. */
  fits(bytes: number, reserved = 0): boolean {
    const extra = reserved + bytes <= SMALL_BODY_BYTES ? this.#smallBytesMax : 0
    return this.#bytes + bytes <= this.#bytesMax + extra
  }

  /** Reserves the bytes of a body, once however many responses share it. Each of them must `release` it. */
  hold(body: Body): boolean {
    const senders = this.#senders.get(body) ?? 0
    if (senders === 0 && !this.fits(body.byteLength)) return false
    if (senders === 0) this.#bytes += body.byteLength
    this.#senders.set(body, senders + 1)
    return true
  }

  release(body: Body): void {
    const senders = (this.#senders.get(body) ?? 0) - 1
    if (senders > 0) return void this.#senders.set(body, senders)
    this.#senders.delete(body)
    this.#bytes -= body.byteLength
  }

  /**
   * Calls `send` if the body has room, and returns whether it did. A small body needs no room. A large one counts with
   * its whole underlying buffer, which it keeps from being freed. All reads of one value share that buffer, so it
   * counts once.
   */
  send(response: ServerResponse, body: Uint8Array, send: () => void): boolean {
    const memory = body.length > SMALL_BODY_BYTES && !response.destroyed ? body.buffer : null
    if (memory !== null && !this.hold(memory)) return false
    try {
      send()
    } finally {
      // The kernel often takes all of it at once, and then the next response of this event loop iteration can have the
      // room.
      if (memory !== null && response.writableEnded && response.writableLength === 0) this.release(memory)
      else if (memory !== null) response.once('close', () => this.release(memory))
    }
    return true
  }

  /**
   * Returns a function that reserves bytes for the request of `response`, or returns false and reserves none. A negative
   * number gives bytes back, up to all that the request has.
   */
  openFor(response: ServerResponse): (bytes: number) => boolean {
    let reserved = 0
    // The client may have left while an asynchronous hook ran.
    let isClosed = response.destroyed
    response.on('close', () => {
      this.#bytes -= reserved
      isClosed = true
    })
    return (asked) => {
      const bytes = Math.max(asked, -reserved)
      if (isClosed || !this.fits(bytes, reserved)) return false
      this.#bytes += bytes
      reserved += bytes
      return true
    }
  }
}
