// A ghost table for `s3-fifo.ts`. Remembers roughly the last `capacity` hashes that were added, at two bytes each. A
// hash overwrites whatever was in its slot, so no order has to be kept.

/** The table is replaced, and its contents forgotten, when the wanted capacity is off by this factor. */
const DRIFT_MAX = 1.5

export class Ghosts {
  #fingerprints = new Uint16Array(1)

  add(hash: number, capacity: number): void {
    const wanted = Math.max(1, Math.ceil(capacity))
    const { length } = this.#fingerprints
    if (wanted > length * DRIFT_MAX || wanted * DRIFT_MAX < length) this.#fingerprints = new Uint16Array(wanted)
    this.#fingerprints[hash % this.#fingerprints.length] = fingerprintOf(hash)
  }

  /** Forgets the hash, and returns whether it was remembered. */
  take(hash: number): boolean {
    const slot = hash % this.#fingerprints.length
    if (this.#fingerprints[slot] !== fingerprintOf(hash)) return false
    this.#fingerprints[slot] = 0
    return true
  }
}

/** A 16-bit fingerprint of the hash. It is never 0, which marks an empty slot. */
function fingerprintOf(hash: number): number {
  return Math.imul(hash, 0x9e37_79b1) >>> 16 || 1
}
