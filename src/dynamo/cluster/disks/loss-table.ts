// The cluster's record of damage that no replica could repair. Nobody knows which keys a damaged log held, so a loss
// names partitions. Until it is settled, a key that is absent from one of them may have been lost.
//
// Every member keeps the whole table (`loss-gossip.ts`). So any coordinator can tell, and a loss outlasts the move of
// its partitions and the departure of its member. `repair/source-check.ts` finds the losses.
//
// Invariant: a settled partition of a loss stays settled. A partition that is found later opens the loss again.

import type { ClusterView } from '../../../core/membership/cluster-view.ts'
import { compareText } from '../../../core/membership/identity.ts'
import type { PartitionId } from '../../../core/ring/partition.ts'
import type { Loss } from '../../../support/protocol/loss-messages.ts'
import type { Storage } from '../../storage/storage.ts'

export interface LossTableDeps {
  readonly storage: Pick<Storage, 'catalogText' | 'catalogNames' | 'setCatalog'>
  readonly self: string
  /** The current storage identity. */
  readonly identity: string
  readonly nowMs: () => number
}

/** Files that are `unreadable` may be read whole at a later start. For `accepted` damage, the operator has consented. */
export type DamageKind = 'final' | 'unreadable' | 'accepted'

/** Followed by a loss's id; the value is `<member> <found at> <open or settled> <partitions> <settled partitions>`. */
const LOSS = 'loss/'
/**
 * Followed by the id of an open loss of this directory, whose quarantined files may therefore hold the only copy of a key.
 * The value is the kind of damage, or `read-whole`.
 */
const DAMAGE = 'damage/'
/** Holds the kind of damage until the rebuild has ended. */
const REBUILDING = `${DAMAGE}rebuilding`

/** Settled losses are kept for members that are away. One that brings back a forgotten loss only repeats the warning. */
export const SETTLED_LOSSES_MAX = 256

const NO_PARTITIONS: Uint8Array = Buffer.alloc(0)

export class LossTable {
  readonly #deps: LossTableDeps
  readonly #losses = new Map<string, Loss>()
  /** The partitions of all open losses. */
  #partitions = NO_PARTITIONS
  #revision = 0

  constructor(deps: LossTableDeps) {
    this.#deps = deps
    for (const name of deps.storage.catalogNames(LOSS)) {
      const id = name.slice(LOSS.length)
      this.#losses.set(id, decode(id, deps.storage.catalogText(name) ?? ''))
    }
    this.#index()
  }

  /** Rises with each change in this process. */
  get revision(): number {
    return this.#revision
  }

  /** The newest first. */
  get all(): readonly Loss[] {
    return [...this.#losses.values()].sort((a, b) => b.foundAtMs - a.foundAtMs || compareText(a.id, b.id))
  }

  get open(): readonly Loss[] {
    return this.all.filter(({ isSettled }) => !isSettled)
  }

  get hasLostPartitions(): boolean {
    return this.#partitions.length > 0
  }

  isLost(partition: PartitionId): boolean {
    return hasBit(this.#partitions, partition)
  }

  /** Whether the absence of this key proves nothing. `bucket` is the stored name. A cache may lose any key. */
  mayHaveLost({ ring, settingsOf }: ClusterView, bucket: string, key: string): boolean {
    const { n, eviction } = settingsOf(bucket).settings
    return !eviction && this.isLost(ring.partitionIdOf(bucket, key, n))
  }

  /** Whether this node is rebuilding after damage, and has no consent to lose keys. */
  get isDamaged(): boolean {
    return this.#deps.storage.catalogText(REBUILDING) !== undefined
  }

  /** Call before the rebuild begins, which makes this durable. */
  noteDamage(kind: DamageKind): void {
    const { storage, self, identity } = this.#deps
    if (kind === 'accepted') {
      this.noteRebuilt()
      return this.record(self, identity, [])
    }
    // An interrupted rebuild goes on under the new identity, which therefore stands for the earlier damage too.
    if (storage.catalogText(REBUILDING) !== 'final') storage.setCatalog(REBUILDING, Buffer.from(kind))
  }

  noteRebuilt(): void {
    if (this.isDamaged) this.#deps.storage.setCatalog(REBUILDING, null)
  }

  /** Whether files of this directory that were unreadable may hold the only copy of a key. */
  get awaitsReread(): boolean {
    const { storage } = this.#deps
    return storage.catalogNames(DAMAGE).some((name) => storage.catalogText(name) === 'unreadable')
  }

  partitionsAwaitingReread(): ReadonlySet<PartitionId> {
    const awaiting = this.open.filter(({ id }) => this.#deps.storage.catalogText(DAMAGE + id) === 'unreadable')
    return new Set(awaiting.flatMap(partitionsOf))
  }

  /** Takes over the open losses that an earlier state of this directory knew, and which of them were its own. */
  inherit(earlier: LossTable): void {
    this.merge(earlier.open)
    for (const { id } of this.open) {
      const kind = earlier.#deps.storage.catalogText(DAMAGE + id)
      if (kind !== undefined) this.#deps.storage.setCatalog(DAMAGE + id, Buffer.from(kind))
    }
  }

  /** Call once all files that were unreadable have been read whole, and their records are durable. */
  noteReadWhole(): void {
    const { storage } = this.#deps
    for (const name of storage.catalogNames(DAMAGE)) {
      if (storage.catalogText(name) !== 'unreadable') continue
      storage.setCatalog(name, name === REBUILDING ? null : Buffer.from('read-whole'))
    }
  }

  /** Settles the losses whose files were read whole. Records of a partition that has moved away are of no use. */
  settleReadWhole({ ring, self }: ClusterView): void {
    if (ring.pending !== null) return
    for (const loss of this.open) {
      if (this.#deps.storage.catalogText(DAMAGE + loss.id) !== 'read-whole') continue
      if (partitionsOf(loss).every((partition) => ring.isPrimary(partition, self))) this.settle([loss])
    }
  }

  record(member: string, id: string, partitions: readonly PartitionId[]): void {
    const foundAtMs = Math.max(0, Math.floor(this.#deps.nowMs()))
    this.merge([
      { id, member, foundAtMs, partitions: bitsOf(partitions), settledPartitions: NO_PARTITIONS, isSettled: false },
    ])
  }

  settle(losses: readonly Loss[]): void {
    this.merge(
      losses.map((loss) => ({
        ...loss,
        settledPartitions: union(loss.settledPartitions, loss.partitions),
        isSettled: true,
      })),
    )
  }

  /** The caller waits for the disk. */
  merge(losses: readonly Loss[]): void {
    let hasChanged = false
    for (const loss of losses) {
      const known = this.#losses.get(loss.id)
      const merged = mergeLoss(known ?? loss, loss)
      if (known !== undefined && encode(known) === encode(merged)) continue
      this.#store(merged)
      this.#forgetOldest()
      hasChanged ||= known !== undefined || this.#losses.has(loss.id)
    }
    if (!hasChanged) return
    this.#revision++
    this.#index()
  }

  #store(loss: Loss): void {
    const { storage, identity } = this.#deps
    const isMarked = storage.catalogText(DAMAGE + loss.id) !== undefined
    if (loss.isSettled && isMarked) storage.setCatalog(DAMAGE + loss.id, null)
    else if (!loss.isSettled && !isMarked && loss.id === identity)
      storage.setCatalog(DAMAGE + loss.id, Buffer.from(storage.catalogText(REBUILDING) ?? 'final'))
    storage.setCatalog(LOSS + loss.id, Buffer.from(encode(loss)))
    this.#losses.set(loss.id, loss)
  }

  #forgetOldest(): void {
    for (const { id } of this.all.filter(({ isSettled }) => isSettled).slice(SETTLED_LOSSES_MAX)) {
      this.#deps.storage.setCatalog(LOSS + id, null)
      this.#losses.delete(id)
    }
  }

  #index(): void {
    this.#partitions = this.open.reduce((bits, { partitions }) => union(bits, partitions), NO_PARTITIONS)
  }
}

export function partitionsOf({ partitions }: Loss): PartitionId[] {
  const ids: PartitionId[] = []
  for (let id = 0; id < 8 * partitions.length; id++) if (hasBit(partitions, id)) ids.push(id)
  return ids
}

function mergeLoss(a: Loss, b: Loss): Loss {
  const settledPartitions = union(a.settledPartitions, b.settledPartitions)
  const partitions = difference(union(a.partitions, b.partitions), settledPartitions)
  const isSettled = partitions.length === 0 && (a.isSettled || b.isSettled || settledPartitions.length > 0)
  return {
    id: a.id,
    member: a.member,
    foundAtMs: Math.min(a.foundAtMs, b.foundAtMs),
    partitions,
    settledPartitions,
    isSettled,
  }
}

function encode({ member, foundAtMs, isSettled, partitions, settledPartitions }: Loss): string {
  const sets = [partitions, settledPartitions].map((bits) => Buffer.from(bits).toString('base64'))
  return [member, foundAtMs, isSettled ? 'settled' : 'open', ...sets].join(' ')
}

function decode(id: string, text: string): Loss {
  const [member = '', foundAt, state, bits = '', settledBits = ''] = text.split(' ')
  const partitions = Buffer.from(bits, 'base64')
  const settledPartitions = Buffer.from(settledBits, 'base64')
  return { id, member, foundAtMs: Number(foundAt), partitions, settledPartitions, isSettled: state === 'settled' }
}

function hasBit(bits: Uint8Array, at: number): boolean {
  return ((bits[at >> 3] ?? 0) & (1 << (at & 7))) !== 0
}

function bitsOf(partitions: readonly PartitionId[]): Uint8Array {
  const bits = Buffer.alloc(partitions.reduce((bytes, id) => Math.max(bytes, (id >> 3) + 1), 0))
  for (const id of partitions) bits[id >> 3] = (bits[id >> 3] ?? 0) | (1 << (id & 7))
  return bits
}

/** The result has no trailing zeros, so an empty set has no bytes. */
function difference(a: Uint8Array, b: Uint8Array): Uint8Array {
  const bits = a.map((byte, at) => byte & ~(b[at] ?? 0))
  return bits.subarray(0, bits.findLastIndex((byte) => byte !== 0) + 1)
}

function union(a: Uint8Array, b: Uint8Array): Uint8Array {
  return Buffer.alloc(Math.max(a.length, b.length)).map((_, at) => (a[at] ?? 0) | (b[at] ?? 0))
}
