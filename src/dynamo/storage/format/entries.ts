// The entries that make up the WAL and checkpoints, one per change, and their encoding. README.md has the format.
// Invariant: an entry states a full outcome, never a delta, so replaying entries again in order changes nothing.

import { ByteWriter, Split } from '../../../core/bytes.ts'
import type { Dot } from '../../../core/causality/dot.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import type { Conflict } from '../../../core/causality/key-state.ts'
import { wordsOfActor } from '../../../core/hex.ts'
import type { KeyName, PartitionId } from '../../../core/ring/partition.ts'
import { startsWithDot } from '../../../core/causality/steady-record.ts'

/**
 * A log sequence number, which grows with every change. 0 means "none". It is meaningful only within one run of the
 * process.
 */
export type Lsn = number

/** A hint in its stored form, with the key state encoded. */
export interface StoredHint extends KeyName {
  readonly target: string
  readonly conflict: Conflict
  /** The encoded key state (core/causality/key-state.ts). */
  readonly keyState: Buffer | Split
  /** The dots of versions that were held for the target and then superseded by a merge. Never mutated. */
  readonly mergedAway: DotSet
  /** The LSN of the hint's latest change. */
  readonly revision: number
  /** The wall-clock time at which the hint's first write was stored. */
  readonly sinceMs: number
  /** The position in the target's queue, oldest first. It is kept when later writes are merged in. */
  readonly order: number
}

/** Every entry type except records, which are too numerous to allocate an object for each. */
export type Entry =
  | { readonly type: 'clock'; readonly partition: PartitionId; readonly clock: DotSet; readonly replace: boolean }
  | { readonly type: 'catalog'; readonly name: string; readonly bytes: Buffer | null }
  | { readonly type: 'hint'; readonly hint: StoredHint }
  | { readonly type: 'hint-removed'; readonly target: string; readonly address: KeyName }
  | { readonly type: 'hints-dropped'; readonly target: string }
  | { readonly type: 'clean-shutdown' }
  | ({ readonly type: 'footer' } & CheckpointFooter)

/** The last entry of a checkpoint: the expected entry counts, and a checksum chained over all earlier frames. */
export interface CheckpointFooter extends Readonly<CheckpointCounts> {
  readonly chain: number
  /** The highest LSN that the checkpoint may contain. */
  readonly through: Lsn
}

export type CheckpointCounts = Record<'records' | 'clocks' | 'catalog' | 'hints', number>

// These codes are part of the on-disk format. Add new ones, but never change or reuse one.
export const CODE = {
  clockJoin: 3,
  clockReplace: 4,
  catalog: 5,
  catalogRemoved: 6,
  hint: 7,
  hintRemoved: 8,
  hintsDropped: 9,
  cleanShutdown: 10,
  footer: 11,
  /** A hint with a non-empty `mergedAway`. */
  mergedHint: 12,
  /** A record entry's code is this value combined with `RECORD` flags. */
  record: 0x80,
} as const

/** Flags of a record entry, which say what fields it omits or adds. */
export const RECORD = {
  removed: 1,
  /** The partition is the same as in the frame's previous record entry. `sameBucket` works likewise. */
  samePartition: 2,
  sameBucket: 4,
  /** The only received dot is that of the record's own version, so it is not listed. */
  ownDot: 8,
  received: 16,
  /**
   * The entry includes the causal context that the record leaves to the partition clock, in case earlier WAL entries
   * are lost.
   */
  seen: 32,
  all: 63,
} as const

export const CONFLICTS: readonly Conflict[] = ['siblings', 'lww']

/** The destination of encoded entries. Small fields are copied; large blobs are referenced. */
export interface EntrySink {
  readonly writer: ByteWriter
  /** The partition and bucket of the frame's previous record entry. */
  readonly last: { partition: PartitionId; bucket: string | null }
  /** Writes a length-prefixed blob. A large one is not copied, so its bytes must not change afterwards. */
  blob(bytes: Uint8Array | Split): void
}

/** Throws `RangeError` if a dot cannot be encoded. Call it before changing any state. */
export function checkDots(dots: readonly Dot[]): void {
  for (const { actor, counter } of dots) {
    wordsOfActor(actor)
    if (!Number.isSafeInteger(counter) || counter < 1) throw new RangeError(`invalid dot counter: ${counter}`)
  }
}

/** Encodes a record entry, on the hot path of every write. `received` must have passed `checkDots`. */
export function encodeRecordEntry(
  sink: EntrySink,
  partition: PartitionId,
  bucket: string,
  key: string,
  record: Uint8Array | Split | null,
  received: readonly Dot[],
  seen: DotSet | null = null,
): void {
  const { writer } = sink
  const isOwnDot = isOnlyOwnDot(received, record)
  const isListed = received.length > 0 && !isOwnDot
  let flags = record === null ? RECORD.removed : 0
  if (isOwnDot) flags |= RECORD.ownDot
  else if (isListed) flags |= RECORD.received
  if (seen !== null) flags |= RECORD.seen
  beginRecordEntry(sink, flags, partition, bucket)
  writer.text(key)
  if (isListed) {
    writer.varint(received.length)
    for (const { actor, counter } of received) {
      writer.actor(actor)
      writer.varint(counter)
    }
  }
  if (record !== null) sink.blob(record)
  // Length-prefixed, so that a recovery that finds no corruption can skip it without decoding.
  if (seen !== null) sink.writer.prefixed(seen)
}

/** Whether the only received dot is that of the record's own version. */
function isOnlyOwnDot(received: readonly Dot[], record: Uint8Array | Split | null): boolean {
  if (received.length !== 1 || record === null) return false
  const head = record instanceof Split ? record.head : record
  return startsWithDot(head, received[0] as Dot)
}

/**
 * Writes a record entry's type, partition and bucket. The caller then writes the key and the record, each with its
 * length.
 */
export function beginRecordEntry(
  { writer, last }: EntrySink,
  flags: number,
  partition: PartitionId,
  bucket: string,
): void {
  const isSamePartition = partition === last.partition
  const isSameBucket = bucket === last.bucket
  let code = CODE.record | flags
  if (isSamePartition) code |= RECORD.samePartition
  if (isSameBucket) code |= RECORD.sameBucket
  writer.u8(code)
  if (!isSamePartition) writer.varint(partition)
  if (!isSameBucket) writer.text(bucket)
  last.partition = partition
  last.bucket = bucket
}

export function encodeClockEntry(sink: EntrySink, partition: PartitionId, clock: DotSet, replace: boolean): void {
  const encoded = new ByteWriter()
  clock.encode(encoded)
  sink.writer.u8(replace ? CODE.clockReplace : CODE.clockJoin)
  sink.writer.varint(partition)
  sink.writer.raw(encoded.finish())
}

export function encodeCatalogEntry(sink: EntrySink, name: string, bytes: Uint8Array | null): void {
  sink.writer.u8(bytes === null ? CODE.catalogRemoved : CODE.catalog)
  sink.writer.text(name)
  if (bytes !== null) sink.blob(bytes)
}

export function encodeHintEntry(sink: EntrySink, hint: StoredHint): void {
  const { writer } = sink
  writer.u8(hint.mergedAway.isEmpty ? CODE.hint : CODE.mergedHint)
  writer.text(hint.target)
  encodeAddress(writer, hint)
  writer.u8(CONFLICTS.indexOf(hint.conflict))
  writer.varint(hint.revision)
  writer.varint(hint.sinceMs)
  writer.varint(hint.order)
  if (!hint.mergedAway.isEmpty) hint.mergedAway.encode(writer)
  sink.blob(hint.keyState)
}

export function encodeHintRemovedEntry(sink: EntrySink, target: string, address: KeyName): void {
  sink.writer.u8(CODE.hintRemoved)
  sink.writer.text(target)
  encodeAddress(sink.writer, address)
}

export function encodeHintsDroppedEntry(sink: EntrySink, target: string): void {
  sink.writer.u8(CODE.hintsDropped)
  sink.writer.text(target)
}

export function encodeCleanShutdownEntry(sink: EntrySink): void {
  sink.writer.u8(CODE.cleanShutdown)
}

export function encodeFooterEntry(sink: EntrySink, footer: CheckpointFooter): void {
  const { records, clocks, catalog, hints, chain, through } = footer
  sink.writer.u8(CODE.footer)
  for (const number of [records, clocks, catalog, hints, chain, through]) sink.writer.varint(number)
}

function encodeAddress(writer: ByteWriter, address: KeyName): void {
  writer.varint(address.partition)
  writer.text(address.bucket)
  writer.text(address.key)
}
