// XXH64 of a list of numbers, for digests that nodes compare. The numbers are written into one reused buffer, which
// avoids building a string. The same numbers in the same order hash equally on every node. It protects against
// accidents, not adversaries.

import { type Hash64, hash64OfBytes } from './hash64.ts'
import { wordOfDigits, wordsOfActor } from './hex.ts'

const PLACE_BYTES = 1024

const place = new DataView(new ArrayBuffer(PLACE_BYTES))
// Views are cached by length, because creating one costs as much as hashing it.
const views: (Uint8Array | undefined)[] = []

function firstBytes(length: number): Uint8Array {
  return (views[length >> 3] ??= new Uint8Array(place.buffer, 0, length))
}

/** All instances share one buffer, so no other instance may be used between construction and `finish`. */
export class WordHash {
  #length = 0

  add(first: number, second: number): void {
    if (this.#length === PLACE_BYTES) this.#fold()
    place.setInt32(this.#length, first, true)
    place.setInt32(this.#length + 4, second, true)
    this.#length += 8
  }

  /** Adds two unsigned integers up to 2^53 − 1. */
  addNumbers(first: number, second: number): void {
    // Most numbers are below 2^31. Larger ones are preceded by the marker −1 and their upper halves.
    if (first > 0x7fffffff || second > 0x7fffffff) {
      this.add(-1, 0)
      this.add(Math.floor(first / 0x1_0000_0000), Math.floor(second / 0x1_0000_0000))
    }
    this.add(first, second)
  }

  /**
   * Adds 16 hex digits as `addActor` does. It bypasses the cache of actors, which the many token ids of a key would
   * flush.
   */
  addTokenId(id: string): void {
    this.add(wordOfDigits(id, 0), wordOfDigits(id, 8))
  }

  addActor(actor: string): void {
    const { high, low } = wordsOfActor(actor)
    this.add(high, low)
  }

  finish(): Hash64 {
    return hash64OfBytes(firstBytes(this.#length))
  }

  /** Replaces the contents of the full buffer with their hash. */
  #fold(): void {
    const { hi, lo } = hash64OfBytes(firstBytes(this.#length))
    this.#length = 0
    this.add(hi, lo)
  }
}
