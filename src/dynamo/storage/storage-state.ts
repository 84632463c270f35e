// A storage's in-memory state: records, partition clocks, the catalog and hints. Live changes and recovery both go
// through it.
// Invariant: the same sequence of changes gives the same state, and applying a change twice in a row equals applying it
// once.

import { type Split, TAIL_BYTES_MIN, tryDecode } from '../../core/bytes.ts'
import { type Dot, ACTOR_BYTES } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { decodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import { decodeRecord, splitRecord } from '../../core/causality/record-encoding.ts'
import { unstrip } from '../../core/causality/record-pruning.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { PartitionMap } from '../../core/ring/partition-map.ts'
import { ownedBytes, ownedText } from '../../owned.ts'
import { ClocksAtLoss } from './clocks-at-loss.ts'
import type { Entry, Lsn } from './format/entries.ts'
import type { EntryTarget } from './format/entry-reader.ts'
import { type HintStore, ownedKeyState } from './hint-store.ts'
import { PackedMemtable } from './memtable/packed-memtable.ts'

const CLOCK_BYTES = { actor: ACTOR_BYTES + 2, interval: 4 }

/** From this size on, buffers are much of the garbage that a write leaves (`space/garbage-allowance.ts`). */
const LARGE_RECORD_BYTES = 4 << 10

export class StorageState implements EntryTarget {
  readonly memtable: PackedMemtable
  readonly catalog: Map<string, Uint8Array> = new Map()
  readonly hints: HintStore
  readonly atLoss: ClocksAtLoss = new ClocksAtLoss()
  /** If set, recovery leaves out the records of the other partitions. */
  loadsRecordsOf: ((partition: PartitionId) => boolean) | null = null
  /** The size of all large records that have ever been stored. */
  largeBytesStored = 0
  readonly #clocks = new PartitionMap<DotSet>()

  constructor(hints: HintStore, deadBytesMin = 0, largeBytes: number = Infinity) {
    this.hints = hints
    this.memtable = new PackedMemtable(deadBytesMin, largeBytes)
  }

  /** Returns the live clock, which later changes update in place. `replaceClock` swaps in a new object. */
  clockOf(partition: PartitionId): DotSet {
    return this.#clocks.get(partition) ?? this.#clocks.set(partition, DotSet.empty())
  }

  /** The partitions that have a clock or records, in ascending order. Called several times a second. */
  partitions(): readonly PartitionId[] {
    const { memtable } = this
    const stored = memtable.partitions()
    const emptied = this.#clocks.ids().filter((id) => memtable.count(id) === 0 && !this.clockOf(id).isEmpty)
    return emptied.length === 0 ? stored : [...stored, ...emptied].sort((a, b) => a - b)
  }

  /** The approximate size of the clocks and the catalog in checkpoints. Visits every partition. */
  get bytesBesideRecords(): number {
    let bytes = 0
    for (const clock of this.#clocks.ids().map((partition) => this.clockOf(partition)))
      bytes += CLOCK_BYTES.actor * clock.actorCount + CLOCK_BYTES.interval * clock.intervalCount
    for (const [name, value] of this.catalog) bytes += name.length + value.length
    return bytes
  }

  /**
   * Stores or removes a record, and adds `received` to the clock. Returns the record as stored (see
   * `PackedMemtable.put`).
   */
  putRecord(
    partition: PartitionId,
    bucket: string,
    key: string,
    record: Buffer | Split | null,
    received: readonly Dot[],
    lsn: Lsn,
  ): Buffer | Split | null {
    if (record === null) this.memtable.remove(partition, bucket, key)
    else if (record.length >= LARGE_RECORD_BYTES) this.largeBytesStored += record.length
    const kept = record && this.memtable.put(partition, bucket, key, record, lsn)
    this.#addToClock(partition, received)
    return kept
  }

  #addToClock(partition: PartitionId, received: readonly Dot[]): void {
    if (received.length === 0) return
    const clock = this.clockOf(partition)
    for (const dot of received) clock.add(dot)
  }

  joinClock(partition: PartitionId, clock: DotSet): void {
    this.clockOf(partition).addAll(clock)
  }

  /**
   * Records, during recovery, a WAL gap that ends at `last`. `isClockConsistent` says whether a partition's clock
   * matches its records at this point; only those clocks are copied.
   */
  noteLoss(last: Lsn, isClockConsistent: (partition: PartitionId) => boolean): void {
    this.atLoss.note(last, () => {
      const consistent = this.#clocks.ids().filter(isClockConsistent)
      return new Map(consistent.map((partition) => [partition, this.clockOf(partition).clone()]))
    })
  }

  replaceClock(partition: PartitionId, clock: DotSet): void {
    this.#clocks.set(partition, clock.clone())
  }

  /** Whether `setCatalog` would change nothing. */
  hasCatalogEntry(name: string, bytes: Uint8Array | null): boolean {
    const held = this.catalog.get(name) ?? null
    return held === null || bytes === null ? held === bytes : Buffer.compare(held, bytes) === 0
  }

  /** Sets or removes a catalog entry. `bytes` is not copied, so it should come from `ownedBytes`. */
  setCatalog(name: string, bytes: Uint8Array | null): void {
    if (bytes === null) this.catalog.delete(name)
    else this.catalog.set(ownedText(name), bytes)
  }

  /** Applies a recovered record. Its bytes are copied, so that they do not pin the read buffer. */
  readonly record: EntryTarget['record'] = (partition, bucket, key, record, received, lsn, seen) => {
    this.#addToClock(partition, received)
    if (this.loadsRecordsOf?.(partition) === false) return
    if (record === null) {
      this.memtable.remove(partition, bucket, key)
      return
    }
    // After a gap the clock lacks the dots from the lost entries, so the record must carry its own context.
    const kept = seen !== null && this.atLoss.hasGaps ? withPast(record, seen, received) : withTail(record)
    this.memtable.put(partition, bucket, key, kept, lsn)
  }

  entry(entry: Entry): void {
    switch (entry.type) {
      case 'clock':
        if (entry.replace) return this.replaceClock(entry.partition, entry.clock)
        return this.joinClock(entry.partition, entry.clock)
      case 'catalog':
        return this.setCatalog(entry.name, entry.bytes && ownedBytes(entry.bytes))
      case 'hint':
        return this.hints.restore({ ...entry.hint, keyState: ownedKeyState(entry.hint.keyState) })
      case 'hint-removed':
        return this.hints.restoreRemoval(entry.target, entry.address)
      case 'hints-dropped':
        return this.hints.restoreDrop(entry.target)
      case 'clean-shutdown':
      case 'footer':
        return
    }
  }
}

/**
 * Makes a record's causal context explicit: `seen` from before its entry, plus the dots `received` with it. Throws
 * `MalformedBytes`.
 */
function withPast(record: Uint8Array, seen: Uint8Array, received: readonly Dot[]): Buffer | Split {
  const clock = decodeDotSet(seen)
  for (const dot of received) clock.add(dot)
  return splitRecord(unstrip(decodeRecord(record), clock))
}

/**
 * Splits a large record into head and tail, as it was when written. Bytes that do not decode as a record stay in one
 * piece.
 */
function withTail(record: Uint8Array): Uint8Array | Split {
  if (record.length < TAIL_BYTES_MIN) return record
  const decoded = tryDecode(decodeRecord, record)
  return decoded === null ? record : splitRecord(decoded)
}
