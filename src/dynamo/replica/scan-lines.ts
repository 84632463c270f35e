// Adds the values to the keys of one scan, each as the line that an export has for it.
//
// A line is only a shortcut: a key without one gets a quorum read. Large, damaged or unusual values therefore get no
// line.

import { MalformedBytes } from '../../core/bytes.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced, refOf, valueLengthOf, type ValueRef } from '../../core/causality/value-ref.ts'
import type { Version } from '../../core/causality/version.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import { QuorateError } from '../../errors.ts'
import { exportLineOf } from '../../support/export-record.ts'
import { LINE_VALUE_BYTES_MAX, PAGE_LINE_CHARS, type ScanRequest } from '../../support/protocol/listing-messages.ts'
import type { Memtable, MemtableEntry } from '../storage/memtable/memtable.ts'
import type { Storage } from '../storage/storage.ts'
import { runsOf } from '../storage/values/value-runs.ts'
import { type ListedKeyDraft, listedKeyOf, listedKeyOfEntry } from './listed-key.ts'

export interface ScanLinesDeps {
  readonly memtable: Memtable
  readonly load: Storage['loadTogether']
  readonly formats: ValueFormats
}

interface KeyOnDisk {
  readonly partition: PartitionId
  readonly listed: ListedKeyDraft
  /** Where its first value on disk was when the scan passed it. */
  readonly ref: ValueRef
  loaded: readonly Version[] | null
}

/** The most concurrent disk reads of one scan. Client reads and the WAL share the disk's queue. */
const DISK_READS_MAX = 8

export class ScanLines {
  readonly #deps: ScanLinesDeps
  readonly #bucket: string
  readonly #partitions: ReadonlySet<PartitionId>
  readonly #mode: ConflictMode
  readonly #nowMs: number
  readonly #onDisk: KeyOnDisk[] = []
  /** The size of the stored values, including those that are not loaded yet, and that of the finished lines. */
  #bytes = 0
  #chars = 0

  constructor(deps: ScanLinesDeps, { bucket, linesOf }: ScanRequest, mode: ConflictMode, nowMs: number) {
    this.#deps = deps
    this.#bucket = bucket
    this.#partitions = new Set(linesOf)
    this.#mode = mode
    this.#nowMs = nowMs
  }

  get isFull(): boolean {
    return Math.max(this.#bytes, this.#chars) >= PAGE_LINE_CHARS
  }

  /**
   * Builds a record's listing entry, with its line if one is wanted. Returns null for a record with only causal
   * history.
   */
  list(partition: PartitionId, entry: MemtableEntry): ListedKeyDraft | null {
    if (this.#mode !== 'atomic' && !this.#partitions.has(partition))
      return listedKeyOfEntry(this.#deps.formats, entry, this.#nowMs)
    const record = decodeRecord(entry.bytes)
    const listed = listedKeyOf(this.#deps.formats, entry, record, this.#nowMs)
    if (listed?.live === true) this.#addValues(partition, listed, record.versions)
    return listed
  }

  /**
   * Adds the key's line, or queues the key if its values are on disk. `versions` are not kept, so they may be views
   * into the memtable.
   */
  #addValues(partition: PartitionId, listed: ListedKeyDraft, versions: readonly Version[]): void {
    if (this.#mode === 'atomic' && !versions.every((version) => isVote(this.#deps.formats, version)))
      listed.needsRead = true
    if (listed.needsRead === true || !this.#partitions.has(partition)) return
    const bytes = bytesOf(versions)
    if (bytes > LINE_VALUE_BYTES_MAX) return
    this.#bytes += bytes
    const ref = versions.map(refOf).find((one) => one !== null)
    if (ref !== undefined) this.#onDisk.push({ partition, listed, ref, loaded: null })
    else this.#addLine(listed, versions)
  }

  /** Adds the lines of the values that are in files, for as long as there is time. */
  async loadFromDisk(hasTime: () => boolean): Promise<void> {
    const waiting = runsOf(this.#onDisk).values()
    const work = async (): Promise<void> => {
      for (const run of waiting) if (hasTime()) await this.#load(run)
    }
    await Promise.all(Array.from({ length: Math.min(DISK_READS_MAX, this.#onDisk.length) }, work))
    // The lines are added in the order of the scan, so that a full page lacks only its last ones.
    for (const { listed, loaded } of this.#onDisk)
      if (loaded?.some(isReferenced) === false) this.#addLine(listed, loaded)
  }

  async #load(run: readonly KeyOnDisk[]): Promise<void> {
    try {
      const records = await this.#deps.load(run.map((key) => this.#currentVersionsOf(key)))
      for (const [at, key] of run.entries()) if (records[at]?.length) key.loaded = records[at]
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
    }
  }

  /**
   * Looks a record up again, because its values may have moved since the scan passed it. Returns no versions if they have
   * been replaced.
   */
  #currentVersionsOf({ partition, listed }: KeyOnDisk): readonly Version[] {
    const entry = this.#deps.memtable.get(partition, this.#bucket, listed.key)
    if (entry === undefined) return []
    const record = decodeRecord(entry.bytes)
    const now = listedKeyOf(this.#deps.formats, entry, record, this.#nowMs)
    return now?.digest === listed.digest && now.live === true ? record.versions : []
  }

  #addLine(listed: ListedKeyDraft, versions: readonly Version[]): void {
    if (this.#chars >= PAGE_LINE_CHARS) return
    try {
      const shown = this.#deps.formats.shownOf(this.#mode, versions, this.#nowMs)
      if (shown === null) return
      listed.line = exportLineOf(listed.key, shown)
      this.#chars += listed.line.text.length
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error
    }
  }
}

/**
 * Whether the version is this acceptor's own Paxos vote. A register that anti-entropy has copied does not show that a
 * majority has accepted it.
 */
function isVote(formats: ValueFormats, version: Version): boolean {
  return version.content !== null && !isReferenced(version) && !formats.isCopy(version.content.bytes)
}

/** The size of the values with their content types and metadata. */
function bytesOf(versions: readonly Version[]): number {
  let bytes = 0
  for (const { content } of versions) {
    if (content === null) continue
    bytes += valueLengthOf(content) + content.contentType.length
    for (const [name, value] of content.meta) bytes += name.length + value.length
  }
  return bytes
}
