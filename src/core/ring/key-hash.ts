// The 64-bit hash of (bucket, key). Its top bits select the partition, and the next bits select the Merkle leaf. The
// formula XXH64(key, seed = XXH64(bucket)) must never change. Listings are ordered by this hash, so each partition and
// each leaf is a contiguous range of a listing.

import { bucketNameOf } from '../bucket-generation.ts'
import { ownedText } from '../../owned.ts'
import { hash64, hash64OfBytes, seedOf } from '../hash64.ts'
import type { Hash64 } from '../hash64.ts'

/** The hash of a (bucket, key), unsigned; `hexOf` gives the 16 digits that cursors and `/v1/ring` show. */
export type KeyHash = Hash64

/** The upper limit for Q. It uses 16 bits of the hash and keeps the placement table small. */
const PARTITIONS_MAX = 65_536

// Using the bucket as the seed rather than as a prefix needs no separator, and hashes each bucket only once.
const bucketSeeds = new Map<string, bigint>()
const BUCKET_SEEDS_MAX = 4096

function bucketSeed(bucket: string): bigint {
  const known = bucketSeeds.get(bucket)
  if (known !== undefined) return known
  if (bucketSeeds.size >= BUCKET_SEEDS_MAX) bucketSeeds.clear()
  // All generations of a bucket place a key alike, so clients can compute its partition from the names alone.
  const seed = seedOf(bucketNameOf(bucket))
  bucketSeeds.set(ownedText(bucket), seed)
  return seed
}

/** One request needs the hash of its key several times in a row: to count, place and look it up. */
const last = { bucket: '', key: '', hash: hash64('', bucketSeed('')) }

export function keyHash(bucket: string, key: string): KeyHash {
  if (key !== last.key || bucket !== last.bucket) {
    last.hash = hash64(key, bucketSeed(bucket))
    last.bucket = bucket
    last.key = key
  }
  return last.hash
}

/** The same hash from the key's UTF-8 bytes. */
export function keyHashOfBytes(bucket: string, key: Uint8Array): KeyHash {
  return hash64OfBytes(key, bucketSeed(bucket))
}

/** Whether Q can be the number of partitions of a cluster: a power of two from 1 to `PARTITIONS_MAX`. */
export function isPartitionCount(partitions: number): boolean {
  return Number.isInteger(partitions) && partitions >= 1 && partitions <= PARTITIONS_MAX && isPowerOfTwo(partitions)
}

/** The top log2(Q) bits. `partitions` (Q) is a power of two. */
export function partitionOfHash(hash: KeyHash, partitions: number): number {
  return topBits(hash.hi, log2(partitions))
}

/** The least hash that `partitionOfHash` maps to this partition. */
export function firstHashOf(partition: number, partitions: number): KeyHash {
  return { hi: partition * (2 ** 32 / partitions), lo: 0 }
}

/** The log2(leaves) bits below the partition's. Q · leaves ≤ 2^32, both powers of two. */
export function leafOfHash(hash: KeyHash, partitions: number, leaves: number): number {
  return topBits((hash.hi << log2(partitions)) >>> 0, log2(leaves))
}

/** An inclusive range of hashes, given by their upper 32 bits. */
export interface HashRange {
  readonly from: number
  readonly to: number
}

export const EVERY_HASH: HashRange = { from: 0, to: 0xffff_ffff }

/** The range of hashes that `partitionOfHash` and `leafOfHash` map to this partition and leaf. */
export function rangeOfLeaf(partition: number, leaf: number, partitions: number, leaves: number): HashRange {
  const width = 2 ** (32 - log2(partitions) - log2(leaves))
  const from = (partition * leaves + leaf) * width
  return { from, to: from + width - 1 }
}

function isPowerOfTwo(value: number): boolean {
  return (value & (value - 1)) === 0
}

function log2(powerOfTwo: number): number {
  return 31 - Math.clz32(powerOfTwo)
}

// In JavaScript `x >>> 32` equals `x >>> 0`, so zero bits is a special case.
function topBits(word: number, bits: number): number {
  return bits === 0 ? 0 : word >>> (32 - bits)
}
