// Replays WAL segments in order. Batches are numbered consecutively, so data was lost exactly when a number is missing.
// Invariant: every intact batch is applied, a corrupt one never is, and every missing batch number is reported.

import { MalformedBytes } from '../core/bytes.ts'
import type { Disk } from '../ports/disk.ts'
import type { Entry, Lsn } from './entries.ts'
import { EntryReader, type EntryTarget } from './entry-reader.ts'
import { type FileHeader, HEADER_BYTES } from './file-header.ts'
import { type Frame, FrameReader, type Gap } from './frame-reader.ts'

/**
 * Whether a segment is unused: it holds only its header and perhaps a repeated batch. False if part of it is
 * unreadable.
 */
export async function isUnusedSegment(
  disk: Disk,
  saltCrc: number,
  name: string,
  header: FileHeader | null,
): Promise<boolean> {
  const file = await disk.open(name, 'existing')
  const reader = new FrameReader(file, 'batch', saltCrc)
  let begun = false
  const take = ({ sequence }: Frame): void => {
    begun ||= header === null || sequence >= header.batch
  }
  try {
    await reader.read(HEADER_BYTES, take, () => {})
  } finally {
    await file.close()
  }
  return !begun && reader.unreadable.length === 0
}

/** A byte range in a file. */
interface Place {
  readonly name: string
  readonly offset: number
  readonly bytes: number
}

/** What the checkpoints establish before the WAL is read. */
export interface ReadStart {
  /** The batch that must come first, or 0 if unknown. */
  readonly batch: number
  /** The next LSN after those known so far. */
  readonly lsn: Lsn
  /** The first LSN that some checkpoint may lack. Replay applies changes from here on. */
  readonly applied: Lsn
  /** Whether changes may be missing before the WAL's first batch, whatever its number. */
  readonly isLoose: boolean
}

export class WalReader {
  readonly #disk: Disk
  readonly #saltCrc: number
  readonly #target: EntryTarget
  readonly #entries = new EntryReader()
  readonly #onCorruption: (file: string, offset: number, bytes: number, what: string) => void
  readonly #lost: (from: Lsn, to: Lsn) => void
  #expected: number
  #lsn: Lsn
  #applied: Lsn
  #isLoose: boolean
  #wasClosed = false
  #last: Frame | null = null
  /**
   * The first unusable bytes since the last intact batch, possibly in an earlier segment. A missing batch is reported
   * at this location.
   */
  #gap: Place | null = null

  /**
   * `lost(from, to)` reports that the changes in [from, to) are missing. It is called after the earlier changes are
   * applied and before any later one.
   */
  constructor(
    disk: Disk,
    saltCrc: number,
    start: ReadStart,
    target: EntryTarget,
    onCorruption: (file: string, offset: number, bytes: number, what: string) => void,
    lost: (from: Lsn, to: Lsn) => void,
  ) {
    this.#disk = disk
    this.#saltCrc = saltCrc
    this.#target = target
    this.#expected = start.batch
    this.#lsn = start.lsn
    this.#applied = start.applied
    this.#isLoose = start.isLoose
    this.#onCorruption = onCorruption
    this.#lost = lost
  }

  /** The number that the next batch must have. */
  get expected(): number {
    return this.#expected
  }

  /** The LSN for the next change. */
  get lsn(): Lsn {
    return this.#lsn
  }

  /**
   * The LSN after the last change replayed. Unlike `lsn`, it does not advance past changes that only some checkpoints
   * contain.
   */
  get applied(): Lsn {
    return this.#applied
  }

  /** `ReadStart.isLoose`, until the first segment header or batch has been read. */
  get isLoose(): boolean {
    return this.#isLoose
  }

  /** Whether the WAL read so far ends with a clean shutdown. */
  get wasClosed(): boolean {
    return this.#wasClosed
  }

  /** The last batch that was applied. */
  get last(): Frame | null {
    return this.#last
  }

  /**
   * Applies the intact batches of the next segment. Returns the offset of its trailing bytes that hold no intact batch,
   * or −1 if there are none. `header` is null if it is corrupt. Every batch before `from` must be present by the time
   * the segment's new batches start.
   */
  async read(name: string, header: FileHeader | null, from: number = header?.batch ?? 0): Promise<number> {
    const file = await this.#disk.open(name, 'existing')
    const reader = new FrameReader(file, 'batch', this.#saltCrc)
    let gap = -1
    let isFirst = true
    let reached = header === null
    let disordered = false
    // The header gives the segment's first batch. Only a repeat of an earlier batch may precede it.
    const reach = (): void => {
      if (reached || header === null) return
      reached = true
      this.#skipTo({ name, offset: HEADER_BYTES, bytes: 0 }, from, header.lsn)
    }
    const skipped = (part: Gap): void => {
      gap = part.offset
      this.#gap ??= { name, ...part }
      this.#wasClosed = false
    }
    const take = (frame: Frame): void => {
      const first = isFirst
      isFirst = false
      if (!first || header === null || frame.sequence >= header.batch) reach()
      if (frame.sequence < this.#expected) {
        const repeated = first && (header === null || frame.sequence < header.batch)
        if (!repeated && !disordered) {
          disordered = true
          this.#onCorruption(name, frame.offset, frame.bytes, `batch ${frame.sequence} is out of order`)
        }
      } else {
        this.#skipTo({ name, offset: frame.offset, bytes: 0 }, frame.sequence, frame.firstLsn)
        this.#apply(name, frame)
      }
      gap = -1
    }
    try {
      await reader.read(HEADER_BYTES, take, skipped)
      reach()
    } finally {
      await file.close()
    }
    for (const part of reader.unreadable) this.#onCorruption(name, part.offset, part.bytes, `unreadable: ${part.why}`)
    return gap
  }

  #skipTo(at: Place, sequence: number, lsn: Lsn): void {
    // `#expected` is 0 if it is unknown because a checkpoint is corrupt, which is already reported.
    const isGap = this.#expected > 0 && sequence > this.#expected
    if (isGap) {
      const { name, offset, bytes } = this.#gap ?? at
      this.#onCorruption(name, offset, bytes, `batches ${this.#expected} to ${sequence - 1} are missing`)
    }
    if (isGap || this.#isLoose) this.#lost(this.#applied, lsn)
    this.#isLoose = false
    if (sequence > this.#expected) this.#expected = sequence
    // Never reuse an LSN, even if the change that had it is lost.
    this.#lsn = Math.max(this.#lsn, lsn)
  }

  #apply(name: string, frame: Frame): void {
    let isEnd = false
    const target = this.#target
    try {
      this.#entries.read(frame.body, frame.count, frame.firstLsn, false, {
        record: (partition, bucket, key, record, received, lsn, seen) => {
          isEnd = false
          target.record(partition, bucket, key, record, received, lsn, seen)
        },
        entry: (entry: Entry, lsn) => {
          isEnd = entry.type === 'clean-shutdown'
          target.entry(entry, lsn)
        },
      })
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error
      isEnd = false
      this.#onCorruption(
        name,
        frame.offset,
        frame.bytes,
        `a batch with a valid checksum cannot be decoded: ${error.message}`,
      )
      this.#lost(frame.firstLsn, frame.firstLsn + frame.count)
    }
    this.#wasClosed = isEnd
    this.#expected = frame.sequence + 1
    this.#applied = Math.max(this.#applied, frame.firstLsn + frame.count)
    this.#lsn = Math.max(this.#lsn, this.#applied)
    this.#last = frame
    this.#gap = null
  }
}
