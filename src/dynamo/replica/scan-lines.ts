// Adds the values to the keys of one scan, each as the line that an export has for it.
//
// A line is only a shortcut: a key without one gets a quorum read. Large, damaged or unusual values therefore get no
// line.

import { isCopy } from '../../core/atomic/register.ts'
import { MalformedBytes } from '../../core/bytes.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced, valueLengthOf } from '../../core/causality/value-ref.ts'
import type { Version } from '../../core/causality/version.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { QuorateError } from '../../errors.ts'
import { exportLineOf } from '../../support/export-record.ts'
import { LINE_VALUE_BYTES_MAX, PAGE_LINE_CHARS, type ScanRequest } from '../../support/protocol/listing-messages.ts'
import type { Memtable, MemtableEntry } from '../storage/memtable/memtable.ts'
import type { Storage } from '../storage/storage.ts'
import { type ListedKeyDraft, listedKeyOf, listedKeyOfEntry } from './listed-key.ts'

export interface ScanLinesDeps {
  readonly memtable: Memtable
  readonly load: Storage['load']
  /**
   * Returns the versions that a read would show if its replicas held `held`, which includes a live one. Returns null if
   * that takes a quorum read to determine.
   */
  readonly shownOf: (mode: ConflictMode, held: readonly Version[], nowMs: number) => readonly Version[] | null
}

/** The most concurrent disk reads of one scan. Client reads and the WAL share the disk's queue. */
const DISK_READS_MAX = 8

export class ScanLines {
  readonly #deps: ScanLinesDeps
  readonly #bucket: string
  readonly #partitions: ReadonlySet<PartitionId>
  readonly #mode: ConflictMode
  readonly #nowMs: number
  readonly #onDisk: { readonly partition: PartitionId; readonly listed: ListedKeyDraft }[] = []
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
    if (this.#mode !== 'atomic' && !this.#partitions.has(partition)) return listedKeyOfEntry(entry, this.#nowMs)
    const record = decodeRecord(entry.bytes)
    const listed = listedKeyOf(entry, record, this.#nowMs)
    if (listed?.live === true) this.#addValues(partition, listed, record.versions)
    return listed
  }

  /**
   * Adds the key's line, or queues the key if its values are on disk. `versions` are not kept, so they may be views
   * into the memtable.
   */
  #addValues(partition: PartitionId, listed: ListedKeyDraft, versions: readonly Version[]): void {
    if (this.#mode === 'atomic' && !versions.every(isVote)) listed.needsRead = true
    if (listed.needsRead === true || !this.#partitions.has(partition)) return
    const bytes = bytesOf(versions)
    if (bytes > LINE_VALUE_BYTES_MAX) return
    this.#bytes += bytes
    if (versions.some(isReferenced)) this.#onDisk.push({ partition, listed })
    else this.#addLine(listed, versions)
  }

  /** Adds the lines of the values that are in files, for as long as there is time. */
  async loadFromDisk(hasTime: () => boolean): Promise<void> {
    const waiting = this.#onDisk.values()
    const work = async (): Promise<void> => {
      for (const { partition, listed } of waiting) if (hasTime()) await this.#load(partition, listed)
    }
    await Promise.all(Array.from({ length: Math.min(DISK_READS_MAX, this.#onDisk.length) }, work))
  }

  /**
   * Loads a key's values and adds its line. It looks the record up again, because its value may have moved or been
   * replaced since the scan passed it.
   */
  async #load(partition: PartitionId, listed: ListedKeyDraft): Promise<void> {
    const { memtable, load } = this.#deps
    const name = { partition, bucket: this.#bucket, key: listed.key }
    const entry = memtable.get(partition, name.bucket, name.key)
    if (entry === undefined) return
    const record = decodeRecord(entry.bytes)
    const now = listedKeyOf(entry, record, this.#nowMs)
    if (now?.digest !== listed.digest || now.live !== true) return
    try {
      const versions = await load(name, record.versions, 'none')
      if (!versions.some(isReferenced)) this.#addLine(listed, versions)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
    }
  }

  #addLine(listed: ListedKeyDraft, versions: readonly Version[]): void {
    if (this.#chars >= PAGE_LINE_CHARS) return
    try {
      const shown = this.#deps.shownOf(this.#mode, versions, this.#nowMs)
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
function isVote(version: Version): boolean {
  return version.content !== null && !isReferenced(version) && !isCopy(version.content.bytes)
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
