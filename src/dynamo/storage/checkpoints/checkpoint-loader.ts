// Loads the checkpoints of a data directory. Each unit comes from the newest intact file that covers it. A corrupt file
// is used only where the WAL does not reach back to an intact one.
// Invariant: if a file turns out to be corrupt partway through, nothing read from it is kept, unless its units cannot
// be recovered without it.

import type { PartitionId } from '../../../core/ring/partition.ts'
import type { ReadableDisk } from '../../../support/ports/disk.ts'
import { type CheckpointFound, type Fault, readCheckpoint } from './checkpoint-reader.ts'
import type { Entry, Lsn } from '../format/entries.ts'
import type { EntryTarget } from '../format/entry-reader.ts'
import { HEADER_BYTES, headerFault, type HeaderRead } from '../format/file-header.ts'
import type { StorageState } from '../storage-state.ts'
import {
  type Coverage,
  CATALOG_UNIT,
  firstBatchOf,
  type Layer,
  layerAt,
  layered,
  layersOf,
  NOTHING,
  type Unit,
  unitOf,
} from './units.ts'

/** A checkpoint file to load. If its header is corrupt, its range of units is unknown. */
export interface CheckpointFile extends HeaderRead {
  readonly name: string
}

export interface LoadedCheckpoints {
  readonly state: StorageState
  readonly layers: readonly Layer<Coverage>[]
  /**
   * Whether every unit came from an intact checkpoint. If not, all of the WAL is replayed, since any of it may hold
   * missing data.
   */
  readonly isIntact: boolean
  /** The first WAL batch that must be replayed, or 0 if unknown. */
  readonly batch: number
  /** The names of the files that supply at least one unit. */
  readonly effective: ReadonlySet<string>
  /** Returns the LSN below which a partition's loaded state contains every change. */
  readonly lsnOf: (partition: PartitionId) => Lsn
  /** The highest LSN that the loaded state of a partition may contain. Infinity if its checkpoint is corrupt. */
  readonly throughOf: (partition: PartitionId) => Lsn
  /** How far the WAL was synced when the checkpoints were published. A WAL that ends earlier has lost its end. */
  readonly reaches: { readonly batch: number; readonly lsn: Lsn }
  /** The highest LSN of a loaded record or hint. It exceeds `reaches` only if it comes from a corrupt file. */
  readonly lastLsn: Lsn
}

export interface LoaderWork {
  readonly disk: ReadableDisk
  readonly saltCrc: number
  /** The checkpoint files, oldest first. */
  readonly files: readonly CheckpointFile[]
  /** The first WAL batch that is still on disk. */
  readonly walFrom: number
  readonly newState: () => StorageState
  readonly onCorruption: (file: string, offset: number, bytes: number, what: string) => void
  /** Called after each file is read. */
  readonly progress: (bytes: number, state: StorageState) => void
}

/** The files from which a range of units is loaded. */
interface Source extends Coverage {
  /** Applied in order: either one intact file, or the intact parts of several. */
  readonly files: readonly CheckpointFile[]
  readonly isIntact: boolean
}

/**
 * Loads the checkpoints into a new state. A file may turn out to be corrupt after most of it has been applied. Loading
 * then restarts from an empty state.
 */
export async function loadCheckpoints(work: LoaderWork): Promise<LoadedCheckpoints> {
  const faulty = new Set(work.files.filter(({ header }) => header === null))
  for (const file of faulty) work.onCorruption(file.name, 0, HEADER_BYTES, headerFault(file))
  const reported = new Set<CheckpointFile>()
  for (;;) {
    const known = new Set(faulty)
    const loaded = await loadOnce(work, known, (file, faults) => {
      faulty.add(file)
      if (reported.has(file)) return
      reported.add(file)
      for (const fault of faults) work.onCorruption(file.name, fault.offset, fault.bytes, fault.what)
    })
    if (faulty.size === known.size) return loaded
  }
}

async function loadOnce(
  work: LoaderWork,
  faulty: ReadonlySet<CheckpointFile>,
  found: (file: CheckpointFile, faults: readonly Fault[]) => void,
): Promise<LoadedCheckpoints> {
  const state = work.newState()
  const layers = sourcesOf(work, faulty)
  const effective = new Set<string>()
  const throughs = new Map<CheckpointFile, Lsn>()
  const reaches = {
    batch: Math.max(...layers.map(({ by }) => by.batch)),
    lsn: Math.max(...layers.map(({ by }) => by.lsn)),
  }
  let lastLsn = 0
  for (const file of work.files) {
    if (!layers.some(({ by }) => by.files.includes(file))) continue
    effective.add(file.name)
    const filter = new UnitFilter(state, layers, file)
    const { faults, through } = await readOne(work, file, filter)
    lastLsn = Math.max(lastLsn, filter.lastLsn)
    if (!faulty.has(file)) {
      reaches.lsn = Math.max(reaches.lsn, through + 1)
      throughs.set(file, through)
    }
    if (faults.length > 0) found(file, faults)
    work.progress(file.bytes, state)
  }
  const isIntact = layers.every(({ by }) => by.isIntact)
  const sourceOf = (partition: PartitionId): Source => layerAt(layers, unitOf(partition)).by
  const lsnOf = (partition: PartitionId): Lsn => sourceOf(partition).lsn
  const throughOf = (partition: PartitionId): Lsn =>
    Math.max(0, ...sourceOf(partition).files.map((file) => throughs.get(file) ?? Infinity))
  return { state, layers, isIntact, batch: firstBatchOf(layers), effective, lsnOf, throughOf, reaches, lastLsn }
}

/**
 * Assigns files to units. A corrupt file is ignored where an older intact checkpoint and the WAL after it give the full
 * state. Elsewhere its intact blocks are applied on top of the older files.
 */
function sourcesOf({ files, walFrom }: LoaderWork, faulty: ReadonlySet<CheckpointFile>): Layer<Source>[] {
  let layers = layersOf<Source>({ ...NOTHING, files: [], isIntact: true }, [])
  for (const file of files) {
    const { from, to, lsn, batch } = file.header ?? { ...NOTHING, batch: 0 }
    if (!faulty.has(file)) {
      layers = layered(layers, { from, to, lsn, batch, files: [file], isIntact: true })
      continue
    }
    for (const { by, ...layer } of layers) {
      const part = { from: Math.max(from, layer.from), to: Math.min(to, layer.to) }
      if (part.from >= part.to || (by.isIntact && by.batch >= walFrom)) continue
      // The WAL may hold what the corrupt file lost, so replay must skip nothing for these units.
      const since = { lsn: 1, batch: by.isIntact ? batch : Math.min(batch, by.batch) }
      layers = layered(layers, { ...part, ...since, files: [...by.files, file], isIntact: false })
    }
  }
  return layers
}

async function readOne(work: LoaderWork, file: CheckpointFile, target: EntryTarget): Promise<CheckpointFound> {
  const opened = await work.disk.open(file.name, 'existing')
  try {
    return await readCheckpoint(opened, work.saltCrc, file.header ?? NOTHING, target)
  } finally {
    await opened.close()
  }
}

/** Passes on only the entries of units that are assigned to this file. */
class UnitFilter implements EntryTarget {
  lastLsn: Lsn = 0
  readonly #state: StorageState
  readonly #layers: readonly Layer<Source>[]
  readonly #file: CheckpointFile
  #partition: PartitionId = -1
  #isOwn = false

  constructor(state: StorageState, layers: readonly Layer<Source>[], file: CheckpointFile) {
    this.#state = state
    this.#layers = layers
    this.#file = file
  }

  readonly record: EntryTarget['record'] = (partition, bucket, key, record, received, lsn) => {
    if (partition !== this.#partition) {
      this.#partition = partition
      this.#isOwn = this.#counts(unitOf(partition))
    }
    this.lastLsn = Math.max(this.lastLsn, lsn)
    if (this.#isOwn) this.#state.record(partition, bucket, key, record, received, lsn, null)
  }

  entry(entry: Entry): void {
    if (entry.type === 'hint') this.lastLsn = Math.max(this.lastLsn, entry.hint.revision)
    if (this.#counts(unitOfEntry(entry))) this.#state.entry(entry)
  }

  #counts(unit: Unit): boolean {
    return layerAt(this.#layers, unit).by.files.includes(this.#file)
  }
}

function unitOfEntry(entry: Entry): Unit {
  return entry.type === 'clock' ? unitOf(entry.partition) : CATALOG_UNIT
}

/** The target of WAL replay. Skips the changes that their unit's checkpoint already contains. */
export class ReplayFilter implements EntryTarget {
  readonly #state: StorageState
  readonly #layers: readonly Layer<Coverage>[]
  /** The highest LSN of any checkpoint. No change is skipped from here on. */
  readonly #lsn: Lsn
  /** The LSN of the last replayed change of each catalog entry, by name. */
  readonly #catalogLsns = new Map<string, Lsn>()

  constructor(state: StorageState, layers: readonly Layer<Coverage>[]) {
    this.#state = state
    this.#layers = layers
    this.#lsn = Math.max(...layers.map(({ by }) => by.lsn))
  }

  readonly record: EntryTarget['record'] = (partition, bucket, key, record, received, lsn, seen) => {
    if (lsn < this.#lsn && lsn < layerAt(this.#layers, unitOf(partition)).by.lsn) return
    this.#state.record(partition, bucket, key, record, received, lsn, seen)
  }

  entry(entry: Entry, lsn: Lsn): void {
    if (lsn < this.#lsn && lsn < layerAt(this.#layers, unitOfEntry(entry)).by.lsn) return
    if (entry.type === 'catalog') this.#catalogLsns.set(entry.name, lsn)
    this.#state.entry(entry)
  }

  /** Returns the LSN up to which the catalog entry contains every change. */
  catalogLsnOf(name: string): Lsn {
    return this.#catalogLsns.get(name) ?? layerAt(this.#layers, CATALOG_UNIT).by.lsn - 1
  }
}
