// Reads one page of a sync's reply from the memtable: the records of a partition that the requester needs, as key
// states or, where the requester and the record allow it, packed (`packed-records.ts`).
//
// Invariant: the scan never yields between reading a record and reading its clock. A record is meaningful only with the
// current clock, which may change during any yield.

import { ByteReader, ByteWriter, kept, TAIL_BYTES_MIN } from '../../core/bytes.ts'
import type { Dot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { encodeKeyState } from '../../core/causality/key-state.ts'
import { type KeyRecord, keyStateOf } from '../../core/causality/record.ts'
import { decodeRecord, encodeRecord } from '../../core/causality/record-encoding.ts'
import { HAS_REFS, steadyDotAt } from '../../core/causality/steady-record.ts'
import { isReferenced, valueLengthOf } from '../../core/causality/value-ref.ts'
import { type Hash64, hash64FromHex, hexOf } from '../../core/hash64.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { EVERY_HASH } from '../../core/ring/key-hash.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { invariant, reportIfBug } from '../../errors.ts'
import type { SyncReply, SyncRequest } from '../../support/protocol/repair-messages.ts'
import {
  type MemtableEntry,
  type RecordTest,
  type ScanPosition,
  SKIPPED_PER_YIELD,
} from '../storage/memtable/memtable.ts'
import type { EvictedWritesDeps } from './evicted-writes.ts'
import { hasStableContext, isPackable, PackedPage } from './packed-records.ts'
import { TimeSlicer, WORK } from './throttle.ts'

export interface SyncPageDeps extends EvictedWritesDeps {
  /** Receives the duration of each slice. */
  readonly noteWork: (ms: number) => void
}

/** Which records a page holds. */
export interface Selection {
  /** A quick test on a record's raw bytes, which may err only by including a record. */
  readonly mayBeWanted: RecordTest
  /** The exact test. It must agree with `mayBeWanted` on steady records (core/causality/steady-record.ts). */
  readonly isWanted: (record: KeyRecord, clock: DotSet, bucket: string) => boolean
  /** The dots that every primary but the requester has reported by now. Null if no record may be packed. */
  readonly stable: DotSet | null
}

export type Page = Pick<SyncReply, 'records' | 'packed' | 'next'>

type SyncedRecord = SyncReply['records'][number]

/**
 * How a bucket's records are sent. Atomic buckets use `as-copies`, so that the receiver does not count this acceptor's
 * Paxos vote as its own.
 */
type Form = 'as-stored' | 'as-copies' | 'not-at-all'

export function readPage(deps: SyncPageDeps, request: SyncRequest, selection: Selection): Promise<Page> {
  return new PageReader(deps, request, selection).read()
}

class PageReader {
  readonly #deps: SyncPageDeps
  readonly #request: SyncRequest
  readonly #partition: PartitionId
  readonly #selection: Selection
  readonly #records: (SyncedRecord | Promise<SyncedRecord>)[] = []
  readonly #packed = new PackedPage()
  /** The size of `#records`. */
  #recordBytes = 0
  /** The work of packing that has not been charged to a slice yet. */
  #packingWork = 0
  /** Tests whether a dot's context is stable, under the clock of the current slice. Null if no record may be packed. */
  #isStable: ((dot: Dot) => boolean) | null = null
  /** Caches each bucket's form for the current slice. */
  readonly #forms = new Map<string, Form>()

  constructor(deps: SyncPageDeps, request: SyncRequest, selection: Selection) {
    this.#deps = deps
    this.#request = request
    this.#partition = request.partition
    this.#selection = selection
  }

  async read(): Promise<Page> {
    const { storage, clock, noteWork } = this.#deps
    const slicer = new TimeSlicer(clock)
    const cursor = this.#request.cursor && decodeCursor(this.#request.cursor)
    const after = cursor?.after ?? null
    const stable = this.#stableFor(cursor)
    let next: Buffer | null = null
    this.#beginSlice(stable)
    for (const entry of storage.memtable.scanMatching(this.#partition, EVERY_HASH, this.#needsDecoding, after)) {
      const isAdded = entry !== null && this.#addIfWanted(entry)
      if (isAdded && this.#roomBytes <= 0) {
        next = encodeCursor({ after: entry, stable })
        break
      }
      const work = this.#packingWork + (entry === null ? WORK.passedOver * SKIPPED_PER_YIELD : WORK.record)
      this.#packingWork = 0
      if (slicer.isOver(work)) {
        noteWork(slicer.sliceMs)
        await slicer.next()
        this.#beginSlice(stable)
      }
    }
    noteWork(slicer.sliceMs)
    const records = await Promise.all(this.#records.map((one) => Promise.resolve(one)))
    if (this.#packed.bytes === 0) return { records, next }
    const { bootstrapping, leaves } = this.#request
    invariant(bootstrapping && leaves === null, 'records are packed only to fill a bootstrapping replica')
    return { records, next, packed: this.#packed.finish() }
  }

  /** The dots that were stable on the first page and still are. Null if no record may be packed. */
  #stableFor(cursor: Cursor | null): DotSet | null {
    const stableNow = this.#selection.stable
    const stableAtFirst = cursor === null ? stableNow : cursor.stable
    if (stableNow === null || stableAtFirst === null) return null
    return stableNow.intersect(stableAtFirst)
  }

  #beginSlice(stable: DotSet | null): void {
    this.#isStable = stable && hasStableContext(this.#deps.storage.clockOf(this.#partition), stable)
    this.#forms.clear()
  }

  get #roomBytes(): number {
    return this.#request.bytesMax - this.#recordBytes - this.#packed.bytes
  }

  /**
   * Whether the scan must decode a record. An unwanted record is skipped, and a packable steady record is packed here,
   * both without decoding. The record that fills the page is always decoded, so that the scan can end the page at it.
   */
  readonly #needsDecoding: RecordTest = (buffer, at, bytes, bucket, keyAt, hash, hasTail) => {
    if (!this.#selection.mayBeWanted(buffer, at, bytes, bucket, keyAt, hash, hasTail)) return false
    if (this.#isStable === null) return true
    const isValueInline = !hasTail && ((buffer[at] as number) & HAS_REFS) === 0
    const fillsPage = at + bytes - keyAt >= this.#roomBytes
    if (!isValueInline || fillsPage || this.#formOf(bucket) !== 'as-stored') return true
    const dot = steadyDotAt(buffer, at)
    if (dot === null || !this.#isStable(dot)) return true
    this.#packed.addStored(bucket, buffer, keyAt, at, bytes)
    this.#packingWork += WORK.packed
    return false
  }

  #addIfWanted(entry: MemtableEntry): boolean {
    const { formats } = this.#deps.replica
    const { bucket, key } = entry
    const record = decodeRecord(entry.bytes)
    const clock = this.#deps.storage.clockOf(this.#partition)
    const form = this.#formOf(bucket)
    if (form === 'not-at-all' || !this.#selection.isWanted(record, clock, bucket)) return false

    if (record.versions.some(isReferenced)) {
      this.#addFromDisk(entry, record, clock)
    } else if (entry.bytes.length < TAIL_BYTES_MIN && this.#canPack(record)) {
      this.#packed.add(bucket, key, encodeRecord(form === 'as-copies' ? formats.asCopies(record) : record))
    } else {
      const held = keyStateOf(record, clock)
      const keyState = encodeKeyState(form === 'as-copies' ? formats.asCopies(held) : held)
      this.#records.push({ bucket, key, keyState })
      this.#recordBytes += key.length + keyState.length
    }
    return true
  }

  #canPack(record: KeyRecord): boolean {
    const isStable = this.#isStable
    return isStable !== null && isPackable(record) && record.versions.every(({ dot }) => isStable(dot))
  }

  /**
   * Adds a record whose values must be loaded from disk. A value that no replica supplies is sent as lost. Leaving it
   * out would present it as deleted. During a membership change the sync waits for every primary instead, because one
   * may be about to drop the last copy. The sync must not wait for a later version, because a bootstrapping replica
   * shares its versions only after this sync.
   */
  #addFromDisk({ bucket, key, bytes }: MemtableEntry, record: KeyRecord, clock: DotSet): void {
    const { storage, clusterView } = this.#deps
    const held = keyStateOf(record, clock)
    const damagePolicy = clusterView()?.ring.pending ? 'exhaustive' : 'best-effort'
    const name = { partition: this.#partition, bucket, key }
    const loading = storage.load(name, decodeRecord(kept(bytes)).versions, damagePolicy)
    const loaded = loading.then((versions) => ({ bucket, key, keyState: encodeKeyState({ ...held, versions }) }))
    loaded.catch(reportIfBug)
    this.#records.push(loaded)
    this.#recordBytes += key.length + bytes.length
    for (const { content } of held.versions) this.#recordBytes += valueLengthOf(content)
  }

  #formOf(bucket: string): Form {
    return this.#forms.getOrInsertComputed(bucket, () => formOf(this.#deps.clusterView(), bucket))
  }
}

function formOf(clusterView: ClusterView | null, bucket: string): Form {
  const inForce = clusterView?.settingsOf(bucket)
  if (inForce?.isDeleted === true) return 'not-at-all'
  const isAtomic = inForce?.settings.conflict === 'atomic' && inForce.version !== NOT_FINALIZED
  return isAtomic ? 'as-copies' : 'as-stored'
}

/** Where the next page begins. The cursor is opaque to the requester, which sends it back. */
interface Cursor {
  readonly after: ScanPosition
  /** Limits what later pages pack to dots of the first page's clock, which is the one that the requester joins. */
  readonly stable: DotSet | null
}

function encodeCursor({ after, stable }: Cursor): Buffer {
  const writer = new ByteWriter(64)
  writer.hex(hexOf(after.hash), 8)
  writer.text(after.key)
  writer.text(after.bucket)
  stable?.encode(writer)
  return writer.finish()
}

function decodeCursor(bytes: Uint8Array): Cursor {
  const reader = new ByteReader(bytes)
  const hash = hash64FromHex(reader.hex(8)) as Hash64
  const after = { hash, key: reader.text(), bucket: reader.text() }
  const stable = reader.remaining > 0 ? DotSet.decode(reader) : null
  reader.end()
  return { after, stable }
}
