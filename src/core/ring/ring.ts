// The ring as the rooms above ask it: names instead of indexes, and the replication factor in force. While members come and go a
// partition may have old homes and new ones: both take writes, and one of the two answers reads. Knows nothing of who is reachable.
// Invariant: immutable; two rings of equal histories and Q answer alike on every node.

import { invariant } from '../../errors.ts'
import { compareHash64, hash64 } from '../hash64.ts'
import { isPartitionCount, keyHash, partitionOfHash } from './key-hash.ts'
import { partitionId, partitionOf, replicationOf, REPLICAS_MAX } from './partition.ts'
import type { PartitionId } from './partition.ts'
import { placementBytes, placementOf, type RingLayout } from './placement.ts'

/** Where the ring is going. */
export interface PendingLayout {
  readonly layout: RingLayout
  /** Whether its homes have everything already, and answer reads. */
  readonly isRead: boolean
}

/** Whom an operation on one partition asks. */
export interface Primaries {
  /** Who answers reads: as many as n, or as there are members. */
  readonly readers: readonly string[]
  /** Where homes move: all others-to-be (or that were), among whom a write must meet its quorum as well. Null: nothing moves. */
  readonly others: readonly string[] | null
}

export class Ring {
  /** Q */
  readonly partitions: number
  /** Sorted. */
  readonly members: readonly string[]
  /** Null: nothing changes. */
  readonly pending: PendingLayout | null
  readonly #history: readonly RingLayout[]
  // Made on first use: most n of the 15, and of those in use most fallbacks, are never asked for.
  /** By n, then by partition. */
  readonly #primaries: (readonly PlacedPartition[] | undefined)[] = []
  readonly #fallbacks = new Map<PartitionId, readonly string[]>()
  /** By n, then by member: partition numbers. */
  readonly #owned = new Map<number, ReadonlyMap<string, readonly number[]>>()

  /** `history`: who held data, from the founding on; the last one is in force. */
  constructor(history: readonly RingLayout[], partitions: number, pending: PendingLayout | null = null) {
    invariant(isPartitionCount(partitions), `Q must be a power of two, got ${partitions}`)
    this.partitions = partitions
    const ringMembers = [...(history.at(-1)?.ringMembers ?? []), ...(pending?.layout.ringMembers ?? [])]
    this.members = [...new Set(ringMembers.map(({ name }) => name))].sort()
    this.#history = history
    this.pending = pending
  }

  /** The ring of a cluster founded by these members. */
  static ofInitialLayout(names: readonly string[], partitions: number): Ring {
    return new Ring([{ ringMembers: names.toSorted().map((name) => ({ name, weight: 1, zone: '' })) }], partitions)
  }

  /** How many rosters have been in force; what receipts show as `ring`. */
  get version(): number {
    return this.#history.length
  }

  /** Somebody is to hold data who holds none yet. */
  get hasJoiningNodes(): boolean {
    return this.members.length > (this.#history.at(-1)?.ringMembers.length ?? 0)
  }

  /** Where keys of this replication factor lie by the roster in force: see `placementBytes`. */
  placement(n: number): Buffer {
    return placementBytes(this.#history, this.partitions, n)
  }

  /** The smaller of n and the number of those who answer reads. */
  effectiveN(n: number): number {
    const layout = this.pending?.isRead ? this.pending.layout : this.#history.at(-1)
    return Math.min(n, layout?.ringMembers.length ?? 0)
  }

  /** Where a key of a bucket with replication factor n lives. */
  partitionIdOf(bucket: string, key: string, n: number): PartitionId {
    return partitionId(partitionOfHash(keyHash(bucket, key), this.partitions), n)
  }

  /** Everybody who holds the partition: those who answer reads first. */
  primaries(id: PartitionId): readonly string[] {
    return this.#placed(id).all
  }

  /** The same, by what is asked of them. */
  quorumsOf(id: PartitionId): Primaries {
    return this.#placed(id)
  }

  #placed(id: PartitionId): PlacedPartition {
    const placed = this.#placedFor(replicationOf(id))[partitionOf(id)]
    invariant(placed !== undefined, `partition ${partitionOf(id)} of ${this.partitions}`)
    return placed
  }

  #placedFor(n: number): readonly PlacedPartition[] {
    const known = this.#primaries[n]
    if (known !== undefined) return known
    invariant(n >= 1 && n <= REPLICAS_MAX, `replication factor ${n}`)
    const now = this.#namesOf(this.#history, n)
    const next = this.pending && this.#namesOf([...this.#history, this.pending.layout], n)
    const [readers, others] = this.pending?.isRead && next ? [next, now] : [now, next]
    return (this.#primaries[n] = readers.map((primaries, partition) =>
      placed(primaries, others?.[partition] ?? primaries),
    ))
  }

  #namesOf(history: readonly RingLayout[], n: number): readonly (readonly string[])[] {
    const ringMembers = history.at(-1)?.ringMembers ?? []
    return placementOf(history, this.partitions, n).map((primaries) =>
      primaries.map((primary) => ringMembers[primary]?.name as string),
    )
  }

  /**
   * Everybody else, in the order in which they stand in for homes: another one for each partition (Thaler, Ravishankar: A Name-Based
   * Mapping Scheme for Rendezvous, 1996), so that all share what a missing home leaves.
   */
  fallbacks(id: PartitionId): readonly string[] {
    const known = this.#fallbacks.get(id)
    if (known) return known
    const primaries = this.primaries(id)
    // Who leaves would have to hand over what it keeps for others as well.
    const staying = this.pending === null ? this.members : this.pending.layout.ringMembers.map(({ name }) => name)
    const ranked = staying
      .filter((member) => !primaries.includes(member))
      .map((member) => ({ member, rank: hash64(member, BigInt(partitionOf(id))) }))
      .sort((a, b) => compareHash64(a.rank, b.rank))
    const fallbacks = ranked.map(({ member }) => member)
    this.#fallbacks.set(id, fallbacks)
    return fallbacks
  }

  isPrimary(id: PartitionId, member: string): boolean {
    return this.primaries(id).includes(member)
  }

  /** Whether it is to be a home, and others still have what it needs. */
  isArriving(id: PartitionId, member: string): boolean {
    const { readers, others } = this.#placed(id)
    return this.pending?.isRead === false && others?.includes(member) === true && !readers.includes(member)
  }

  /** Whether it is a home still when everybody has come to his place. */
  isStaying(id: PartitionId, member: string): boolean {
    const { readers, others } = this.#placed(id)
    return (this.pending?.isRead === false ? (others ?? readers) : readers).includes(member)
  }

  /** Whether it holds nothing any more when everybody has come to his place. */
  isGoing(member: string): boolean {
    return this.pending !== null && !this.pending.layout.ringMembers.some(({ name }) => name === member)
  }

  /** The numbers (0..Q−1) of the partitions of which `member` is a home for replication factor n, ascending. */
  ownedPartitions(member: string, n: number): readonly number[] {
    let owned = this.#owned.get(n)
    if (owned === undefined) this.#owned.set(n, (owned = this.#ownedFor(n)))
    return owned.get(member) ?? []
  }

  #ownedFor(n: number): ReadonlyMap<string, readonly number[]> {
    const owned = new Map<string, number[]>(this.members.map((member) => [member, []]))
    for (const [partition, { all }] of this.#placedFor(n).entries())
      for (const primary of all) owned.get(primary)?.push(partition)
    return owned
  }
}

interface PlacedPartition extends Primaries {
  readonly all: readonly string[]
}

function placed(readers: readonly string[], others: readonly string[]): PlacedPartition {
  const isMoving = readers.length !== others.length || others.some((primary) => !readers.includes(primary))
  if (!isMoving) return { readers, others: null, all: readers }
  return { readers, others, all: [...new Set([...readers, ...others])] }
}
