// Which checkpoints and segments are there, and which of them have had their time. Knows nothing of when a checkpoint is due.
// Invariant: no file goes before what replaces it is durable under its name, and no segment that a checkpoint in force may need.

import type { Disk } from '../ports/disk.ts'
import { checkpointName, segmentName } from './file-header.ts'
import { highestOf, removeOrQuarantine, type StoredFile } from './inventory.ts'
import type { WriteAheadLog } from './wal.ts'
import { type Coverage, firstBatchOf, firstNeeded, type Layer, layered, layersOf, NOTHING } from './units.ts'

/** A checkpoint that is there. */
export interface HeldCheckpoint extends Coverage {
  readonly name: string
  readonly bytes: number
}

interface HeldSegment {
  readonly name: string
  readonly number: number
  readonly bytes: number
  /** 0: unknown. */
  readonly batch: number
}

export interface CheckpointFilesOptions {
  readonly disk: Disk
  readonly wal: WriteAheadLog
  /** What recovery found. */
  readonly files: readonly StoredFile[]
  readonly corrupted: ReadonlySet<string>
}

export class CheckpointFiles {
  readonly #disk: Disk
  readonly #wal: WriteAheadLog
  #checkpoints: readonly HeldCheckpoint[]
  #discarded: readonly HeldCheckpoint[] = []
  /** Of earlier runs. */
  #segments: readonly HeldSegment[]
  #corrupted: ReadonlySet<string>
  #layers: Layer<Coverage>[]
  #nextNumber: number
  // Asked for after every sync.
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
    // With damage it says nothing: then everything is written again before anything goes.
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

  takeNumber(): number {
    return this.#nextNumber++
  }

  /** A checkpoint is durable under its name. */
  published(number: number, coverage: Coverage, bytes: number): void {
    const held = { ...coverage, name: checkpointName(number), bytes }
    this.#checkpoints = [...this.#checkpoints, held]
    this.#layers = layered(this.#layers, held)
    this.#measure()
  }

  /** From now on nothing that was there before counts: the checkpoints to come replace all of it. */
  discardAll(): void {
    this.#discarded = this.#checkpoints
    this.#layers = layersOf<Coverage>(NOTHING, [])
  }

  /** Removes what came since `discardAll`: nothing has gone for its sake. */
  async withdraw(): Promise<void> {
    const added = this.#checkpoints.filter((file) => !this.#discarded.includes(file))
    this.#checkpoints = this.#discarded
    this.#measure()
    for (const { name } of added) await this.#disk.remove(name)
    await this.#disk.syncDirectory()
  }

  /** Removes what counts for nothing any more; of that, what is damaged is set aside. */
  async clear(): Promise<void> {
    if (this.isCorrupted && this.#layers.some(({ by }) => by === NOTHING))
      throw new Error('damage is settled by halves')
    const effective = new Set(this.#layers.map(({ by }) => by))
    const checkpoints = this.#checkpoints.filter((file) => !effective.has(file))
    const own = [...this.#wal.segments].map(([number, { bytes, batch }]) => ({
      name: segmentName(number),
      ...{ number, bytes, batch },
    }))
    const all = [...this.#segments, ...own].sort((a, b) => a.number - b.number)
    const needed = firstNeeded(all, firstBatchOf(this.#layers))
    const segments = all.filter(({ number }) => number < needed)
    if (checkpoints.length + segments.length === 0) return
    // In order: what is left of the log after a crash has no hole.
    const names = [...checkpoints, ...segments].map(({ name }) => name)
    await removeOrQuarantine(this.#disk, names, this.#corrupted)
    this.#checkpoints = this.#checkpoints.filter((file) => effective.has(file))
    this.#segments = this.#segments.filter(({ number }) => number >= needed)
    this.#wal.forgetBelow(needed)
    this.#measure()
  }

  /** Everything damaged was replaced and set aside. */
  noteCorruptionReplaced(): void {
    this.#corrupted = new Set()
  }
}
