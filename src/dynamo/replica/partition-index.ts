// The in-memory indexes over the records of each (partition, n): a Merkle tree over keys and the dots of their
// versions, and the leaves that are due for pruning. Both are built on first use and then updated on every change.
//
// Invariant: a tree always equals one rebuilt from scratch. While it is being built, it contains exactly the records up
// to the scan position. Buckets with eviction are in no tree, because their replicas need not hold the same keys.

import type { KeyRecord } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { keyDigest } from '../../core/merkle/key-digest.ts'
import { LEAVES, MerkleTree } from '../../core/merkle/merkle-tree.ts'
import { type HashRange, type KeyHash, leafOfHash, rangeOfLeaf } from '../../core/ring/key-hash.ts'
import { type PartitionId, partitionOf } from '../../core/ring/partition.ts'
import { PartitionMap } from '../../core/ring/partition-map.ts'
import { comparePositions, type Memtable, type MemtableEntry, type ScanPosition } from '../storage/memtable/memtable.ts'
import { DueLeaves } from './due-leaves.ts'
import { neverExpires } from './pruning.ts'

type Digest = ReturnType<typeof keyDigest>

/**
 * Returns a record's Merkle digest, or null for a stub (a record without versions or token tombstones), which must hash
 * like an absent record.
 */
export function digestOf(hash: KeyHash, record: KeyRecord | null): Digest | null {
  if (record === null || (record.versions.length === 0 && record.tokenTombstones.length === 0)) return null
  return keyDigest(hash, record.versions, record.tokenTombstones)
}

/** The digest of the record's values without an expiry, or null if it has none. `whole` is that of the whole record. */
function permanentDigestOf(hash: KeyHash, record: KeyRecord | null, whole: Digest | null): Digest | null {
  if (record === null || !record.versions.some(neverExpires)) return null
  if (record.tokenTombstones.length === 0 && record.versions.every(neverExpires)) return whole
  return keyDigest(hash, record.versions.filter(neverExpires), [])
}

interface TreeBuild {
  readonly tree: MerkleTree
  readonly entries: Iterator<MemtableEntry>
  /** All records up to this one are in the tree. */
  reached: ScanPosition | null
}

export class PartitionIndexes {
  readonly #memtable: Memtable
  /** Returns the number of partitions in the ring. Valid once the node has joined a cluster. */
  readonly partitions: () => number
  readonly #trees = new PartitionMap<MerkleTree>()
  readonly #builds = new Map<PartitionId, TreeBuild>()
  readonly #due = new PartitionMap<DueLeaves>()
  #leftOut: ReadonlySet<string> = new Set()

  constructor(memtable: Memtable, partitions: () => number) {
    this.#memtable = memtable
    this.partitions = partitions
  }

  /** Sets the buckets that the Merkle trees exclude. A bucket no longer listed stays excluded while it has records. */
  leaveOut(buckets: readonly string[]): void {
    const hasRecords = (bucket: string): boolean => this.#memtable.usageOf(bucket).keys > 0
    if (buckets.some((bucket) => !this.#leftOut.has(bucket) && hasRecords(bucket))) {
      this.#trees.clear()
      this.#builds.clear()
    }
    this.#leftOut = new Set([...buckets, ...this.#leftOut.values().filter(hasRecords)])
  }

  isInTrees(bucket: string): boolean {
    return this.#leftOut.size === 0 || !this.#leftOut.has(bucket)
  }

  /** The leaf of the tree that a key falls into. */
  leafOf(hash: KeyHash): number {
    return leafOfHash(hash, this.partitions(), LEAVES)
  }

  /** The hash range that a leaf covers. */
  rangeOf(partition: PartitionId, leaf: number): HashRange {
    return rangeOfLeaf(partitionOf(partition), leaf, this.partitions(), LEAVES)
  }

  /** Updates the indexes, if they exist yet, after a record changed. `dueAtMs` is when the new record needs pruning. */
  update(partition: PartitionId, at: ScanPosition, before: KeyRecord, after: KeyRecord | null, dueAtMs: number): void {
    const tree = this.#trees.get(partition) ?? this.#treeCovering(partition, at)
    if (tree && this.isInTrees(at.bucket)) this.#updateTree(tree, at.hash, before, after)
    if (dueAtMs !== Infinity) this.#due.get(partition)?.note(this.leafOf(at.hash), dueAtMs)
  }

  #updateTree(tree: MerkleTree, hash: KeyHash, before: KeyRecord | null, after: KeyRecord | null): void {
    const removed = digestOf(hash, before)
    const added = digestOf(hash, after)
    tree.update(this.leafOf(hash), removed, added)
    tree.updatePermanent(permanentDigestOf(hash, before, removed), permanentDigestOf(hash, after, added))
  }

  dueLeaves(partition: PartitionId): DueLeaves {
    return this.#due.get(partition) ?? this.#due.set(partition, new DueLeaves())
  }

  #treeCovering(partition: PartitionId, at: ScanPosition): MerkleTree | undefined {
    if (this.#builds.size === 0) return undefined
    const build = this.#builds.get(partition)
    return build?.reached && comparePositions(at, build.reached) <= 0 ? build.tree : undefined
  }

  tree(partition: PartitionId): MerkleTree {
    while (!this.prepare(partition, Infinity));
    return this.#trees.get(partition) as MerkleTree
  }

  /**
   * Adds up to `records` more records to the tree, and returns true once it is complete. For a partition that may be
   * large, call this repeatedly, yielding in between, before calling `tree`.
   */
  prepare(partition: PartitionId, records: number): boolean {
    if (this.#trees.get(partition)) return true
    let build = this.#builds.get(partition)
    if (!build) {
      build = { tree: new MerkleTree(), entries: this.#memtable.scan(partition, null), reached: null }
      this.#builds.set(partition, build)
    }
    for (let left = records; ; left--) {
      if (left <= 0) return false
      const next = build.entries.next()
      if (next.done) break
      const { hash, bucket, bytes } = next.value
      if (this.isInTrees(bucket)) this.#updateTree(build.tree, hash, null, decodeRecord(bytes))
      build.reached = next.value
    }
    this.#builds.delete(partition)
    this.#trees.set(partition, build.tree)
    return true
  }

  forget(partition: PartitionId): void {
    this.#trees.delete(partition)
    this.#builds.delete(partition)
    this.#due.delete(partition)
  }
}
