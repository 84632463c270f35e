// Moves values between memory and value files, for spilling, compaction and repair. A move changes where a version's
// value is, and nothing else about its record.
//
// Invariant: a record is updated only if its version's value is still at the location from which it was read, because
// the key may have changed during the move.

import { crc32 } from 'node:zlib'
import type { Split } from '../../../core/bytes.ts'
import { type Dot, sameDot } from '../../../core/causality/dot.ts'
import { expiryMarkerOf, isExpiryMarker } from '../../../core/causality/expiry-marker.ts'
import { contextFromClock } from '../../../core/causality/record.ts'
import { decodeRecord, splitRecord } from '../../../core/causality/record-encoding.ts'
import { refOf, type ValueRef, withValue } from '../../../core/causality/value-ref.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { DotSet } from '../../../core/causality/dot-set.ts'
import type { KeyName } from '../../../core/ring/partition.ts'
import type { Lsn } from '../format/entries.ts'
import type { StorageState } from '../storage-state.ts'
import type { Appender, ValueFiles } from './value-files.ts'

export interface Move {
  readonly name: KeyName
  readonly dot: Dot
  /** Where the value is now, or null if it is in memory. */
  readonly from: ValueRef | null
  /** These bytes must not change until the move has ended. */
  readonly bytes: Uint8Array
}

export interface MoverOptions {
  readonly state: StorageState
  readonly files: ValueFiles
  /** Stores and logs a record. With `durableAt`, reads of it wait only for that LSN. */
  readonly rewrite: (name: KeyName, record: Buffer | Split, seen: DotSet, durableAt: Lsn | undefined) => void
  readonly fileBytesMin: number
  /** The smaller of the disk budget and the file system. */
  readonly diskBytes: () => number
}

/**
 * Limits the size of a value file. Files grow with the data, which keeps their number small. Compaction needs free
 * space for one, so they stay a small part of the disk.
 */
const FILE = { shareOfValues: 1 / 16, shareOfDisk: 1 / 64, bytesMax: 1 << 30 }
/** Limits the size of one append and its sync, so that a WAL sync never waits long behind it. */
const APPEND = { shareOfFile: 1 / 4, bytesMax: 2 << 20, valuesMax: 1024 }

export class ValueMover {
  readonly #options: MoverOptions

  constructor(options: MoverOptions) {
    this.#options = options
  }

  /** The size at which a file is sealed. */
  get fileBytes(): number {
    const { state, fileBytesMin, diskBytes } = this.#options
    const wanted = Math.max(fileBytesMin, state.memtable.references.bytes * FILE.shareOfValues)
    return Math.min(wanted, FILE.bytesMax, diskBytes() * FILE.shareOfDisk)
  }

  get appendBytes(): number {
    return Math.min(APPEND.bytesMax, this.fileBytes * APPEND.shareOfFile)
  }

  fillsAppend(values: number, bytes: number): boolean {
    return values >= APPEND.valuesMax || bytes >= this.appendBytes
  }

  /**
   * Moves the values to a file. Resolves with the number of bytes moved. Rejects with the disk's error, in which case
   * nothing has moved.
   */
  async toFile(appender: Appender, moves: readonly Move[]): Promise<number> {
    let moved = 0
    const chunks = moves.map(({ bytes }) => bytes)
    await this.#options.files.append(appender, chunks, this.fileBytes, (file, start) => {
      let offset = start
      for (const move of moves) {
        const { length } = move.bytes
        const checksum = move.from?.checksum ?? crc32(move.bytes)
        if (this.#swap(move, { file, offset, length, checksum })) moved += length
        offset += length
      }
    })
    return moved
  }

  /** Whether the version is still held at the place from which it was read. */
  isCurrent({ name, dot, from }: Move): boolean {
    const entry = this.#options.state.memtable.peek(name.partition, name.bucket, name.key)
    const versions = entry ? decodeRecord(entry.bytes).versions : []
    return versions.some((one) => sameDot(one.dot, dot) && isAt(one, from))
  }

  toMemory(move: Move): boolean {
    return this.#swap(move, move.bytes)
  }

  /** Replaces a damaged value with its expiry marker, as another replica has already done. */
  toExpiryMarker(move: Omit<Move, 'bytes'>): void {
    this.#swap(move, 'expired')
  }

  #swap({ name, dot, from }: Omit<Move, 'bytes'>, to: ValueRef | Uint8Array | 'expired'): boolean {
    const { state, rewrite } = this.#options
    const entry = state.memtable.peek(name.partition, name.bucket, name.key)
    if (entry === undefined) return false
    const record = decodeRecord(entry.bytes)
    const held = record.versions.find((version) => sameDot(version.dot, dot) && isAt(version, from))
    if (held === undefined) return false
    const moved = to === 'expired' ? expiryMarkerOf(held) : withValue(held, to)
    const next = { ...record, versions: record.versions.map((one) => (one === held ? moved : one)) }
    const seen = contextFromClock(next, state.clockOf(name.partition))
    // After a move to a file, reads need not wait for this entry: the old location stays intact until it is durable.
    const durableAt = refOf(moved) === null ? undefined : entry.lsn
    rewrite(name, splitRecord(next), seen, durableAt)
    return true
  }
}

/** Whether the version's value is at `place` (null: in memory). An expiry marker has its dot, but not its value. */
export function isAt(version: Version, place: ValueRef | null): boolean {
  const ref = refOf(version)
  if (ref !== null && place !== null) return ref.file === place.file && ref.offset === place.offset
  return ref === place && version.content !== null && !isExpiryMarker(version)
}
