// Reads one checkpoint file and verifies it.
// Invariant: every intact block is delivered, and an incomplete checkpoint is always reported. Blocks are numbered, and
// the footer holds entry counts and a checksum chained over all blocks.

import { crc32 } from 'node:zlib'
import { MalformedBytes } from '../../../core/bytes.ts'
import type { DiskFile } from '../../../support/ports/disk.ts'
import type { CheckpointCounts, CheckpointFooter, Entry, Lsn } from '../format/entries.ts'
import { EntryReader, type EntryTarget } from '../format/entry-reader.ts'
import { HEADER_BYTES, UNREADABLE } from '../format/file-header.ts'
import { type DiskFrame, DiskFrameReader, type Gap } from '../format/frame-reader.ts'
import { type Coverage, CATALOG_UNIT, type Unit, unitOf } from './units.ts'

export type Fault = Gap & { readonly what: string }

type Units = Pick<Coverage, 'from' | 'to'>

export interface CheckpointFound {
  /** Empty if the checkpoint is intact. */
  readonly faults: readonly Fault[]
  /** The highest LSN that the checkpoint may contain. */
  readonly through: Lsn
}

/**
 * Applies a checkpoint's intact blocks to `target`, and returns its faults. `units` is the range that the file's header
 * declares. The caller has already read and checked the header.
 */
export async function readCheckpoint(
  file: DiskFile,
  saltCrc: number,
  units: Units,
  target: EntryTarget,
): Promise<CheckpointFound> {
  const faults: Fault[] = []
  const frames = new DiskFrameReader(file, 'block', saltCrc)
  const verifier = new CheckpointVerifier(units, target)
  await frames.read(
    HEADER_BYTES,
    (frame) => {
      const what = verifier.applyBlock(frame)
      if (what !== null) faults.push({ offset: frame.offset, bytes: frame.bytes, what })
    },
    (gap) => faults.push({ ...gap, what: 'no intact block' }),
  )
  for (const part of frames.unreadable) faults.push({ ...part, what: UNREADABLE + part.why })
  const end = verifier.end()
  if (faults.length === 0 && end !== null) faults.push({ offset: file.size, bytes: 0, what: end })
  return { faults, through: verifier.through }
}

const link = Buffer.alloc(4)

class CheckpointVerifier implements EntryTarget {
  readonly #target: EntryTarget
  readonly #units: Units
  readonly #entries = new EntryReader()
  readonly #counts: CheckpointCounts = { records: 0, clocks: 0, catalog: 0, hints: 0 }
  #footer: CheckpointFooter | null = null
  #chain = 0
  #chainBefore = 0
  #sequence = 0

  constructor(units: Units, target: EntryTarget) {
    this.#target = target
    this.#units = units
  }

  get through(): Lsn {
    return this.#footer?.through ?? 0
  }

  /** Applies a block. Returns a description of its fault, or null if it has none. */
  applyBlock(frame: DiskFrame): string | null {
    const wanted = this.#sequence
    this.#sequence = frame.sequence + 1
    this.#chainBefore = this.#chain
    link.writeUInt32LE(frame.headerCrc)
    this.#chain = crc32(link, this.#chain)
    try {
      this.#entries.read(frame.body, frame.count, Math.max(0, frame.firstLsn - 1), true, this)
    } catch (error) {
      if (!(error instanceof MalformedBytes)) throw error
      return `a block with a valid checksum cannot be decoded: ${error.message}`
    }
    return frame.sequence === wanted ? null : `expected block ${wanted}, found block ${frame.sequence}`
  }

  readonly record: EntryTarget['record'] = (partition, bucket, key, record, received, lsn) => {
    this.#within(unitOf(partition))
    this.#counts.records++
    this.#target.record(partition, bucket, key, record, received, lsn, null)
  }

  entry(entry: Entry, lsn: Lsn): void {
    switch (entry.type) {
      case 'clock':
        this.#within(unitOf(entry.partition))
        this.#counts.clocks++
        break
      case 'catalog':
        this.#within(CATALOG_UNIT)
        this.#counts.catalog++
        break
      case 'hint':
        this.#within(CATALOG_UNIT)
        this.#counts.hints++
        break
      case 'footer':
        this.#footer = entry
        return
      default:
        throw new MalformedBytes(`${entry.type} in a checkpoint`)
    }
    this.#target.entry(entry, lsn)
  }

  #within(unit: Unit): void {
    if (unit < this.#units.from || unit >= this.#units.to)
      throw new MalformedBytes(`unit ${unit} is outside the checkpoint's range`)
  }

  end(): string | null {
    const footer = this.#footer
    if (footer === null) return 'the footer is missing'
    const { records, clocks, catalog, hints } = this.#counts
    const isMatch =
      footer.records === records &&
      footer.clocks === clocks &&
      footer.catalog === catalog &&
      footer.hints === hints &&
      footer.chain === this.#chainBefore
    return isMatch ? null : 'the footer does not match'
  }
}
