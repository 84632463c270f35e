// Finds keys that occur twice in an input, in bounded memory: an open-addressing table of 64-bit hashes.

import { hash64 } from '../../../core/hash64.ts'

/**
 * The most keys that the table remembers, which takes 32 MiB. Later keys are compared with these, but not with each
 * other.
 */
export const SEEN_KEYS_MAX = 1_500_000

const WORDS = 4
const LOAD_MAX = 0.75

export class SeenKeys {
  /** Each slot holds the two halves of a hash, a line and a checksum. Line 0 marks a free slot. */
  #table = new Uint32Array(1024 * WORDS)
  #size = 0

  get isFull(): boolean {
    return this.#size === SEEN_KEYS_MAX
  }

  /** Returns the line and the value's checksum with which the key first occurred, or null if it is new. */
  add(key: string, line: number, checksum: number): { readonly line: number; readonly checksum: number } | null {
    const { hi, lo } = hash64(key)
    const slot = this.#slotOf(hi, lo)
    const earlier = this.#table[slot + 2] ?? 0
    if (earlier !== 0) return { line: earlier, checksum: this.#table[slot + 3] ?? 0 }
    if (this.isFull) return null
    this.#table.set([hi, lo, line, checksum], slot)
    if (++this.#size * WORDS > this.#table.length * LOAD_MAX) this.#grow()
    return null
  }

  #slotOf(hi: number, lo: number): number {
    const table = this.#table
    let slot = (lo % (table.length / WORDS)) * WORDS
    while (table[slot + 2] !== 0 && (table[slot] !== hi || table[slot + 1] !== lo)) slot = (slot + WORDS) % table.length
    return slot
  }

  #grow(): void {
    const old = this.#table
    this.#table = new Uint32Array(old.length * 2)
    for (let slot = 0; slot < old.length; slot += WORDS) {
      if (old[slot + 2] !== 0)
        this.#table.set(old.subarray(slot, slot + WORDS), this.#slotOf(old[slot] ?? 0, old[slot + 1] ?? 0))
    }
  }
}
