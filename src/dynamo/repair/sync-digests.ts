// The first step of anti-entropy: digests that show cheaply whether two nodes agree on the partitions that they share.
// There is one entry per partition, covering its clock and Merkle root, and one digest over all entries.
//
// Invariant: barring hash collisions, equal entries mean equal clocks and the same dots for all that the root covers
// (`root-choice.ts`). Each entry is a consistent view, but the set of entries is not, because it is computed over
// several time slices.

import { ByteReader, ByteWriter, MalformedBytes } from '../../core/bytes.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { type Hash64, hash64, hexOf } from '../../core/hash64.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { MerkleTree } from '../../core/merkle/merkle-tree.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { WordHash } from '../../core/word-hash.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { PartitionIndexes } from '../replica/partition-index.ts'
import type { Storage } from '../storage/storage.ts'
import { buildTree, TimeSlicer, WORK } from './throttle.ts'

/** Partition → 16 hex digits, in partition order. */
export type Entries = ReadonlyMap<PartitionId, string>

export interface SyncDigestDeps {
  readonly clock: Clock
  readonly storage: Storage
  readonly indexes: PartitionIndexes
}

/**
 * Computes an entry for every non-empty partition for which both this node and `peer` are primaries. `entryFor` gets
 * the partition's clock (not a copy) and tree, and returns the `entryOf` one of the roots.
 */
export async function entriesFor(
  peer: string,
  clusterView: ClusterView,
  { clock: time, storage, indexes }: SyncDigestDeps,
  entryFor: (partition: PartitionId, clock: DotSet, tree: MerkleTree) => string,
): Promise<Entries> {
  const { ring, self } = clusterView
  const slicer = new TimeSlicer(time)
  const shared = storage
    .partitions()
    .filter((partition) => ring.isPrimary(partition, self) && ring.isPrimary(partition, peer))
  const entries = new Map<PartitionId, string>()
  for (const partition of shared) {
    if (slicer.isOver(WORK.partition)) await slicer.next()
    if (!indexes.prepare(partition, 0)) await buildTree(indexes, partition, slicer)
    const clock = storage.clockOf(partition)
    if (clock.isEmpty && storage.memtable.count(partition) === 0) continue
    entries.set(partition, entryFor(partition, clock, indexes.tree(partition)))
  }
  return entries
}

export function entryOf(clock: DotSet, root: Hash64): string {
  const hash = new WordHash()
  hash.add(root.hi, root.lo)
  clock.hashInto(hash)
  return hexOf(hash.finish())
}

export function digestOf(entries: Entries): string {
  return hexOf(hash64([...entries].map(([partition, digest]) => `${partition}:${digest}`).join()))
}

const ENTRY_DIGEST_BYTES = 8

export function packEntries(entries: Entries): Buffer {
  const writer = new ByteWriter(1024)
  writer.varint(entries.size)
  let previous = 0
  for (const [partition, digest] of entries) {
    writer.varint(partition - previous)
    writer.hex(digest, ENTRY_DIGEST_BYTES)
    previous = partition
  }
  return writer.finish()
}

/** The inverse of `packEntries`. Throws `MalformedBytes`. */
export function unpackEntries(bytes: Uint8Array): Entries {
  const reader = new ByteReader(bytes)
  const count = reader.count(ENTRY_DIGEST_BYTES + 1)
  const entries = new Map<PartitionId, string>()
  let previous = 0
  for (let i = 0; i < count; i++) {
    const gap = reader.varint()
    if (i > 0 && gap === 0) throw new MalformedBytes('partitions out of order')
    previous = partitionAfterGap(previous, gap)
    entries.set(previous, reader.hex(ENTRY_DIGEST_BYTES))
  }
  reader.end()
  return entries
}

function partitionAfterGap(previous: PartitionId, gap: number): PartitionId {
  const partition = previous + gap
  if (!Number.isSafeInteger(partition)) throw new MalformedBytes('partition too large')
  return partition
}

export function packPartitions(partitions: readonly PartitionId[]): Buffer {
  const writer = new ByteWriter(256)
  writer.varint(partitions.length)
  let previous = 0
  for (const partition of partitions) {
    writer.varint(partition - previous)
    previous = partition
  }
  return writer.finish()
}

export function unpackPartitions(bytes: Uint8Array): PartitionId[] {
  const reader = new ByteReader(bytes)
  let previous = 0
  const partitions = reader.list(1, () => {
    previous = partitionAfterGap(previous, reader.varint())
    return previous
  })
  reader.end()
  return partitions
}

/** Partitions whose digests differ or that only one side has, in order. */
export function differing(mine: Entries, theirs: Entries): PartitionId[] {
  const partitions = new Set([...mine.keys(), ...theirs.keys()])
  return [...partitions].filter((partition) => mine.get(partition) !== theirs.get(partition)).sort((a, b) => a - b)
}
