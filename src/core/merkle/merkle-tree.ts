// The Merkle tree of one (partition, n). It shows two replicas in which leaves (subranges of the hash space) they
// differ. The digest of a key is a hash of the key and the dots of its versions (`key-digest.ts`).
//
// Invariant: a node's digest is the sum, in two 32-bit words, of the digests of all keys below it, whatever the order
// of insertions and removals.
//
//   level 0                [ root ]
//   level 1      [ 0 ] [ 1 ]  …   [ 15 ]            16 children each
//   level 2   [0]…[15] [16]…[31] … [240]…[255]      leaves
//
// Using sums instead of hashes of hashes makes a removal the inverse of an insertion. XOR would not do, because a key
// counted twice would look absent. Inner nodes are not stored: a write updates its leaf and the root, and the levels
// between are summed when a sync asks for them. This protects against accidents but not forgery, which is enough
// between replicas that trust each other.

import { brokenInvariant, invariant } from '../../errors.ts'
import { type Hash64, hexOf } from '../hash64.ts'

// The shape is part of the protocol: both sides of a sync must use the same one.
export const FAN_OUT = 16
/** Levels below the root; the last one holds the leaves. */
export const DEPTH = 2
export const LEAVES: number = FAN_OUT ** DEPTH

const ZERO: Hash64 = { hi: 0, lo: 0 }

export class MerkleTree {
  #keys = 0
  /** The root's digest, as two signed words. */
  #high = 0
  #low = 0
  /** The sum behind `permanentRoot`, as two signed words. */
  #permanentHigh = 0
  #permanentLow = 0
  /** Two words per leaf; null while the tree is empty. */
  #words: Uint32Array | null = null

  get keys(): number {
    return this.#keys
  }

  /** Replaces a key's digest in `leaf`. `before` is null for an insertion, and `after` is null for a removal. */
  update(leaf: number, before: Hash64 | null, after: Hash64 | null): void {
    if (!(leaf >= 0 && leaf < LEAVES)) brokenInvariant(`leaf ${leaf} of ${LEAVES}`)
    const words = (this.#words ??= new Uint32Array(2 * LEAVES))
    const high = ((after?.hi ?? 0) - (before?.hi ?? 0)) | 0
    const low = ((after?.lo ?? 0) - (before?.lo ?? 0)) | 0
    // All sums wrap at 2^32.
    words[2 * leaf] = (words[2 * leaf] as number) + high
    words[2 * leaf + 1] = (words[2 * leaf + 1] as number) + low
    this.#high = (this.#high + high) | 0
    this.#low = (this.#low + low) | 0
    this.#keys += (after === null ? 0 : 1) - (before === null ? 0 : 1)
    if (this.#keys > 0) return
    // A wrong `before` would otherwise stay in the sums forever, and anti-entropy would never converge.
    invariant(this.#keys === 0 && this.#high === 0 && this.#low === 0, 'a tree without keys sums to zero')
    this.#words = null
  }

  /**
   * Replaces the digest of a key's permanent values, which are those without an expiry. Null means that it has none.
   */
  updatePermanent(before: Hash64 | null, after: Hash64 | null): void {
    this.#permanentHigh = (this.#permanentHigh + (after?.hi ?? 0) - (before?.hi ?? 0)) | 0
    this.#permanentLow = (this.#permanentLow + (after?.lo ?? 0) - (before?.lo ?? 0)) | 0
  }

  /**
   * The digest of all permanent values. Its bits are inverted, so that it does not match the full root of a replica
   * that has lost everything else.
   */
  get permanentRoot(): Hash64 {
    return { hi: ~this.#permanentHigh >>> 0, lo: ~this.#permanentLow >>> 0 }
  }

  get isAllPermanent(): boolean {
    return this.#permanentHigh === this.#high && this.#permanentLow === this.#low
  }

  get root(): Hash64 {
    return { hi: this.#high >>> 0, lo: this.#low >>> 0 }
  }

  get rootHex(): string {
    return hexOf(this.root)
  }

  /** Level 0 is the root, level `DEPTH` the leaves. */
  digest(level: number, node: number): Hash64 {
    if (!isNode(level, node)) brokenInvariant(`node ${node} on level ${level}`)
    const words = this.#words
    if (words === null) return ZERO
    if (level === 0) return this.root
    const leavesBelow = FAN_OUT ** (DEPTH - level)
    let hi = 0
    let lo = 0
    for (let at = 2 * node * leavesBelow; at < 2 * (node + 1) * leavesBelow; at += 2) {
      hi = (hi + (words[at] as number)) >>> 0
      lo = (lo + (words[at + 1] as number)) >>> 0
    }
    return { hi, lo }
  }
}

export function isNode(level: number, node: number): boolean {
  const levelExists = Number.isInteger(level) && level >= 0 && level <= DEPTH
  return levelExists && Number.isInteger(node) && node >= 0 && node < FAN_OUT ** level
}
