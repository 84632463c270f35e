// The ring as other modules use it, with member names instead of indexes and the effective replication factor. During a
// membership change a partition may have old and new primary replicas: both sets take writes, and one serves reads. A
// ring is immutable, and rings with the same history, order and Q give the same answers on every node.

import { invariant, QuorateError } from '../../errors.ts'
import { compareHash64, hash64 } from '../hash64.ts'
import { nodeNameOf } from './hosts.ts'
import { isPartitionCount, keyHash, partitionOfHash } from './key-hash.ts'
import { partitionId, partitionOf, replicationOf, REPLICAS_MAX } from './partition.ts'
import type { PartitionId } from './partition.ts'
import { placementBytes, placementOf, placementSteps, type RingLayout } from './placement.ts'
import { balancedOrder, isSkewed } from './primary-order.ts'
import type { RingMember } from './shares.ts'

/** The layout that the ring is changing to. */
export interface PendingLayout {
  readonly layout: RingLayout
  /** Whether its replicas have all their data and serve reads (the cutover step). */
  readonly isRead: boolean
}

/** The replicas that an operation on one partition uses. */
export interface Primaries {
  /** The replicas that serve reads: n of them, or all members if fewer. */
  readonly readers: readonly string[]
  /** The future or former replicas of a moving partition, among which a write must also meet W; null if not moving. */
  readonly others: readonly string[] | null
}

const NOBODY: readonly string[] = []

export class Ring {
  /** The number of partitions (Q). */
  readonly partitions: number
  /** The names of the members in the current and the pending layout, sorted. */
  readonly members: readonly string[]
  /** Null if no membership change is in progress. */
  readonly pending: PendingLayout | null
  readonly #history: readonly RingLayout[]
  readonly #orderSwitches: number
  // These are computed on first use, since most replication factors and most fallback lists are never needed.
  /** By n, then by partition. */
  readonly #primaries: (readonly PlacedPartition[] | undefined)[] = []
  readonly #fallbacks = new Map<PartitionId, readonly string[]>()
  /** By n, then by member: partition numbers. */
  readonly #owned = new Map<number, ReadonlyMap<string, readonly number[]>>()
  /** By n. */
  readonly #isSkewed: (boolean | undefined)[] = []
  readonly #ids: (readonly PartitionId[] | undefined)[] = []

  /**
   * `history` has every layout since cluster formation. The last one is current. `orderSwitches` counts the switches
   * between the order of placement and the balanced order (`membership/order-switch.ts`).
   */
  constructor(
    history: readonly RingLayout[],
    partitions: number,
    pending: PendingLayout | null = null,
    orderSwitches = 0,
  ) {
    invariant(isPartitionCount(partitions), `Q must be a power of two, got ${partitions}`)
    this.partitions = partitions
    const ringMembers = [...(history.at(-1)?.ringMembers ?? []), ...(pending?.layout.ringMembers ?? [])]
    this.members = [...new Set(ringMembers.map(({ name }) => name))].sort()
    this.#history = history
    this.pending = pending
    this.#orderSwitches = orderSwitches
  }

  /** The ring of a new cluster with these initial members. */
  static ofInitialLayout(names: readonly string[], partitions: number): Ring {
    return new Ring([{ ringMembers: names.toSorted().map((name) => ({ name, weight: 1, zone: '' })) }], partitions)
  }

  /** Rises with each new layout and each switch of the order. Receipts show it as `ring`, so that clients follow. */
  get version(): number {
    return this.#history.length + this.#orderSwitches
  }

  /** The number of layouts so far. Unlike `version`, it rises only if replicas may have moved. */
  get layoutCount(): number {
    return this.#history.length
  }

  get hasBalancedOrder(): boolean {
    return this.#orderSwitches % 2 === 1
  }

  /** Whether the order of placement is skewed once any pending change is committed. */
  isSkewed(n: number): boolean {
    const known = this.#isSkewed[n]
    if (known !== undefined) return known
    const history = this.pending ? [...this.#history, this.pending.layout] : this.#history
    const members = history.at(-1)?.ringMembers.length ?? 0
    return (this.#isSkewed[n] = isSkewed(placementOf(history, this.partitions, n), members, history.length === 1))
  }

  /** Whether the pending layout adds a member. */
  get hasJoiningNodes(): boolean {
    return this.members.length > (this.#history.at(-1)?.ringMembers.length ?? 0)
  }

  /** The encoded placement of the current layout for replication factor n; see `placementBytes`. */
  placement(n: number): Buffer {
    return placementBytes(this.#history, this.partitions, n)
  }

  /**
   * Computes the placement for replication factor n, one layout at a time. Afterwards the first lookup with this n
   * replays no history.
   */
  placementSteps(n: number): Iterator<void> {
    return placementSteps(this.#history, this.partitions, n)
  }

  /** The smaller of n and the number of members that serve reads. */
  effectiveN(n: number): number {
    const layout = this.pending?.isRead ? this.pending.layout : this.#history.at(-1)
    return Math.min(n, layout?.ringMembers.length ?? 0)
  }

  /** The partition of a key in a bucket with replication factor n. */
  partitionIdOf(bucket: string, key: string, n: number): PartitionId {
    return partitionId(partitionOfHash(keyHash(bucket, key), this.partitions), n)
  }

  /** The ids of all partitions with replication factor n, ascending. */
  partitionIds(n: number): readonly PartitionId[] {
    return (this.#ids[n] ??= Array.from({ length: this.partitions }, (_, partition) => partitionId(partition, n)))
  }

  /** All primary replicas of the partition, with those that serve reads first. */
  primaries(id: PartitionId): readonly string[] {
    return this.#placed(id).all
  }

  /** The primary replicas, grouped into the sets in which quorums must be met. */
  quorumsOf(id: PartitionId): Primaries {
    return this.#placed(id)
  }

  /** `quorumsOf` for every partition with replication factor n. */
  allQuorums(n: number): readonly Primaries[] {
    return this.#placedFor(n)
  }

  /**
   * Looks up a partition's replicas. Ids also come from peers and from files, so an id that this ring lacks is an error
   * and not a broken invariant.
   */
  #placed(id: PartitionId): PlacedPartition {
    const n = replicationOf(id)
    const placed = n === 0 ? undefined : this.#placedFor(n)[partitionOf(id)]
    if (placed !== undefined) return placed
    throw new QuorateError('refused', `a ring of ${this.partitions} has no partition ${partitionOf(id)} with n=${n}`)
  }

  #placedFor(n: number): readonly PlacedPartition[] {
    const known = this.#primaries[n]
    if (known !== undefined) return known
    invariant(n >= 1 && n <= REPLICAS_MAX, `replication factor ${n}`)
    const now = this.#namesOf(this.#history, n)
    const next = this.pending && this.#namesOf([...this.#history, this.pending.layout], n)
    const [readers, others] = this.pending?.isRead && next ? [next, now] : [now, next]
    // Partitions with the same replicas share one object, so that a lookup rarely misses the processor's cache.
    const shared = new Map<string, PlacedPartition>()
    return (this.#primaries[n] = readers.map((primaries, partition) => {
      const one = placed(primaries, others?.[partition] ?? primaries)
      const names = JSON.stringify(one)
      if (!shared.has(names)) shared.set(names, one)
      return shared.get(names) as PlacedPartition
    }))
  }

  #namesOf(history: readonly RingLayout[], n: number): readonly (readonly string[])[] {
    const names = history.at(-1)?.ringMembers.map(({ name }) => name) ?? []
    const placement = placementOf(history, this.partitions, n)
    const lists = this.hasBalancedOrder ? balancedOrder(placement, names) : placement
    return lists.map((primaries) => primaries.map((primary) => names[primary] as string))
  }

  /**
   * The other members, in the order in which they act as fallbacks. The order differs per partition (Thaler,
   * Ravishankar: A Name-Based Mapping Scheme for Rendezvous, 1996), which spreads the load of a failed replica.
   * Members in a zone without a primary come first. No fallback shares a host with a primary or another fallback,
   * because two acknowledgements from one host would meet a quorum that one failure can undo.
   */
  fallbacks(id: PartitionId): readonly string[] {
    const primaries = this.primaries(id)
    const known = primaries.length === this.members.length ? NOBODY : this.#fallbacks.get(id)
    if (known) return known
    // Skip leaving members, which would have to hand off their hints as well.
    const current = this.#history.at(-1)?.ringMembers ?? []
    const staying = this.pending?.layout.ringMembers ?? current
    const used = [...current, ...staying].filter(({ name }) => primaries.includes(name))
    const zones = new Set(used.map(({ zone }) => zone))
    // A host may run several processes, each a member with a zone. A member without a zone is a host of its own.
    const hostOf = ({ name, zone }: RingMember): string => (zone === '' ? name : nodeNameOf(name))
    const hosts = new Set(used.map(hostOf))
    const candidates = staying
      .map((member) => ({ member, isNear: zones.has(member.zone), rank: hash64(member.name, BigInt(partitionOf(id))) }))
      .sort((a, b) => Number(a.isNear) - Number(b.isNear) || compareHash64(a.rank, b.rank))
    const fallbacks: string[] = []
    for (const { member } of candidates) {
      const host = hostOf(member)
      if (hosts.has(host)) continue
      hosts.add(host)
      fallbacks.push(member.name)
    }
    this.#fallbacks.set(id, fallbacks)
    return fallbacks
  }

  isPrimary(id: PartitionId, member: string): boolean {
    return this.primaries(id).includes(member)
  }

  /** Whether the member is a future primary replica that is still receiving the partition's data. */
  isArriving(id: PartitionId, member: string): boolean {
    const { readers, others } = this.#placed(id)
    return this.pending?.isRead === false && others?.includes(member) === true && !readers.includes(member)
  }

  /** Whether the member is a primary replica of the partition once any pending change is committed. */
  isStaying(id: PartitionId, member: string): boolean {
    const { readers, others } = this.#placed(id)
    return (this.pending?.isRead === false ? (others ?? readers) : readers).includes(member)
  }

  /** Whether the member is out of the ring once the pending change is committed. */
  isGoing(member: string): boolean {
    return this.pending !== null && !this.pending.layout.ringMembers.some(({ name }) => name === member)
  }

  /** The sorted numbers (0..Q−1) of the partitions for which `member` is a primary replica at replication factor n. */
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
