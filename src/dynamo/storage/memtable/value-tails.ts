// A numbered table of tails. A tail is the large value at the end of a record, kept outside the arena in the immutable
// buffer in which it arrived.
// Invariants: a tail keeps its number until it is removed, and it pins at most `EXTRA_BYTES_MAX` more memory than its
// length.

import { ownedBytes } from '../../../owned.ts'

/** How much larger than the tail its buffer may be, to allow for the rest of the message that carried it. */
const EXTRA_BYTES_MAX = 16 << 10

export class Tails {
  /** The total length of all tails. */
  bytes = 0
  /** The total size of the buffers that back them. */
  memoryBytes = 0
  readonly #tails: (Uint8Array | null)[] = []
  readonly #free: number[] = []
  /** Counts the tails by the bit length of their size. The last entry is never 0. */
  readonly #byBits: number[] = []

  /** A power of two that no tail exceeds. */
  get largestBytes(): number {
    return 1 << Math.max(0, this.#byBits.length - 1)
  }

  get(number: number): Uint8Array {
    return this.#tails[number] as Uint8Array
  }

  add(kept: Uint8Array): number {
    const number = this.#free.pop() ?? this.#tails.length
    this.#tails[number] = kept
    this.bytes += kept.length
    this.memoryBytes += kept.buffer.byteLength
    this.#count(kept, 1)
    return number
  }

  remove(number: number): void {
    const tail = this.get(number)
    this.bytes -= tail.length
    this.memoryBytes -= tail.buffer.byteLength
    this.#tails[number] = null
    this.#free.push(number)
    this.#count(tail, -1)
  }

  #count({ length }: Uint8Array, change: number): void {
    const counts = this.#byBits
    const bits = 32 - Math.clz32(Math.max(0, length - 1))
    counts[bits] = (counts[bits] ?? 0) + change
    while (counts.length > 0 && !counts.at(-1)) counts.pop()
  }
}

/** Returns the tail itself if it is immutable and its buffer holds little else, and a copy otherwise. */
export function keptTail(tail: Uint8Array, isImmutable: boolean): Uint8Array {
  if (isImmutable && tail.buffer.byteLength <= tail.length + EXTRA_BYTES_MAX) return tail
  return ownedBytes(tail)
}
