// Tracks the checkpoints and WAL segments on disk, and removes the obsolete ones.
// Invariant: a file is removed only after its replacement is durable under its final name, and a segment only when no
// effective checkpoint needs it.

import { invariant } from '../../../errors.ts'
import type { Disk } from '../../../support/ports/disk.ts'
import { checkpointName, segmentName } from '../format/file-header.ts'
import { highestOf, type StoredFile } from '../directory/inventory.ts'
import { removeOrQuarantine } from '../directory/quarantine.ts'
import type { WriteAheadLog } from '../wal/wal.ts'
import { type Coverage, firstBatchOf, firstNeeded, type Layer, layered, layersOf, NOTHING } from './units.ts'

/** A checkpoint file on disk. */
export interface HeldCheckpoint extends Coverage {
  readonly name: string
  readonly bytes: number
}

interface HeldSegment extends Pick<StoredFile, 'name' | 'number' | 'bytes'> {
  /** The batch number in the segment's header, or 0 if the header is corrupt. */
  readonly batch: number
}

export interface CheckpointFilesOptions {
  readonly disk: Disk
  readonly wal: WriteAheadLog
  /** The files that recovery found. */
  readonly files: readonly StoredFile[]
  readonly corrupted: ReadonlySet<string>
}

export class CheckpointFiles {
  readonly #disk: Disk
  readonly #wal: WriteAheadLog
  #checkpoints: readonly HeldCheckpoint[]
  #discarded: readonly HeldCheckpoint[] = []
  /** Segments from earlier runs. The WAL tracks those of this run. */
  #segments: readonly HeldSegment[]
  #corrupted: ReadonlySet<string>
  #layers: Layer<Coverage>[]
  #nextNumber: number
  // The total sizes of `#checkpoints` and `#segments`, cached because they are read after every WAL sync.
  #checkpointBytes = 0
  #oldWalBytes = 0

  constructor({ disk, wal, files, corrupted }: CheckpointFilesOptions) {
    this.#disk = disk
    this.#wal = wal
    this.#corrupted = corrupted
    const checkpoints = files.filter(({ kind }) => kind === 'checkpoint').sort((a, b) => a.number - b.number)
    this.#checkpoints = checkpoints.map(({ name, bytes, header }) => ({ ...(header ?? NOTHING), name, bytes }))
    this.#segments = files
      .filter(({ kind }) => kind === 'segment')
      .map(({ name, number, bytes, header }) => ({ name, number, bytes, batch: header?.batch ?? 0 }))
    // After corruption these layers are unreliable. That is harmless: everything is rewritten before any file is
    // removed.
    this.#layers = layersOf<Coverage>(NOTHING, this.#checkpoints)
    this.#nextNumber = highestOf(files, 'checkpoint') + 1
    this.#measure()
  }

  #measure(): void {
    this.#checkpointBytes = this.#checkpoints.reduce((sum, { bytes }) => sum + bytes, 0)
    this.#oldWalBytes = this.#segments.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get isCorrupted(): boolean {
    return this.#corrupted.size > 0
  }

  get layers(): readonly Layer<Coverage>[] {
    return this.#layers
  }

  get checkpoints(): readonly HeldCheckpoint[] {
    return this.#checkpoints
  }

  get checkpointBytes(): number {
    return this.#checkpointBytes
  }

  get walBytes(): number {
    let bytes = this.#oldWalBytes
    for (const file of this.#wal.segments.values()) bytes += file.bytes
    return bytes
  }

  get segments(): number {
    return this.#segments.length + this.#wal.segments.size
  }

  /** Whether a segment with a lower number is still on disk. */
  hasSegmentBelow(segment: number): boolean {
    const numbers = [...this.#segments.map(({ number }) => number), ...this.#wal.segments.keys()]
    return numbers.some((number) => number < segment)
  }

  takeNumber(): number {
    return this.#nextNumber++
  }

  /** Records a checkpoint that is now durable under its final name. */
  published(number: number, coverage: Coverage, bytes: number): void {
    invariant(coverage.lsn <= this.#wal.syncedLsn + 1, 'the WAL is durable up to a published checkpoint')
    const held = { ...coverage, name: checkpointName(number), bytes }
    this.#checkpoints = [...this.#checkpoints, held]
    this.#layers = layered(this.#layers, held)
    this.#measure()
  }

  /** Treats all existing checkpoints as obsolete. The checkpoints written next must cover every unit. */
  discardAll(): void {
    this.#discarded = this.#checkpoints
    this.#layers = layersOf<Coverage>(NOTHING, [])
  }

  /**
   * Removes the checkpoints written since `discardAll`. That is safe because no file has been removed in their favor
   * yet.
   */
  async withdraw(): Promise<void> {
    const added = this.#checkpoints.filter((file) => !this.#discarded.includes(file))
    this.#checkpoints = this.#discarded
    this.#measure()
    for (const { name } of added) await this.#disk.remove(name)
    await this.#disk.syncDirectory()
  }

  /** Removes obsolete checkpoints and segments. Corrupt ones are quarantined instead. */
  async clear(): Promise<void> {
    const coversAll = this.#layers.every(({ by }) => by !== NOTHING)
    invariant(coversAll || !this.isCorrupted, 'corrupt files stay until new checkpoints cover every unit')
    const effective = new Set(this.#layers.map(({ by }) => by))
    const checkpoints = this.#checkpoints.filter((file) => !effective.has(file))
    const own = [...this.#wal.segments].map(([number, { bytes, batch }]) => ({
      name: segmentName(number),
      number,
      bytes,
      batch,
    }))
    const all = [...this.#segments, ...own].sort((a, b) => a.number - b.number)
    const needed = firstNeeded(all, firstBatchOf(this.#layers))
    const segments = all.filter(({ number }) => number < needed)
    if (checkpoints.length + segments.length === 0) return
    // Segments are removed oldest first, so that a crash leaves no gap in the WAL.
    const names = [...checkpoints, ...segments].map(({ name }) => name)
    await removeOrQuarantine(this.#disk, names, this.#corrupted)
    this.#checkpoints = this.#checkpoints.filter((file) => effective.has(file))
    this.#segments = this.#segments.filter(({ number }) => number >= needed)
    this.#wal.forgetBelow(needed)
    this.#measure()
  }

  /** Records that every corrupt file has been replaced and quarantined. */
  noteCorruptionReplaced(): void {
    this.#corrupted = new Set()
  }
}
