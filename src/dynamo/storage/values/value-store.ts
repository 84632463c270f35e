// Values on disk: keys and causal metadata stay in memory, and values move to append-only files, as in Bitcask (Sheehy,
// Smith, 2010) and WiscKey (Lu et al., FAST 2016). This file builds the parts and runs their loops. README.md has the
// rules.

import { sameDot } from '../../../core/causality/dot.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { isReferenced, refOf } from '../../../core/causality/value-ref.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { KeyName } from '../../../core/ring/partition.ts'
import { QuorateError } from '../../../errors.ts'
import { sleep } from '../../../support/ports/clock.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import { valuesName } from '../format/file-header.ts'
import type { MeteredDisk } from '../space/metered-disk.ts'
import { markCorrupted } from '../directory/quarantine.ts'
import { isValueOf, ValueFiles } from './value-files.ts'
import { type MoverOptions, ValueMover } from './value-mover.ts'
import { ValueReader } from './value-reader.ts'
import { type SpillerOptions, type ValueDestination, ValueSpiller } from './value-spiller.ts'
import { type Erasure, type SweeperOptions, ValueSweeper } from './value-sweeper.ts'

export const DEFAULT_VALUE_LIMITS = {
  /** The smallest value that moves to disk. A smaller value stays in memory, since its reference would save little. */
  diskValueBytesMin: 64,
  /** The minimum size at which a value file is sealed. */
  valueFileBytesMin: 16 << 20,
  openValueFilesMax: 64,
  /** Values move to disk as if the data could take only this much memory. */
  spillAtBytes: Infinity,
}
export type ValueLimits = Readonly<typeof DEFAULT_VALUE_LIMITS>

export const NO_VALUE_STATS = {
  /** The number and size of the live values in files. */
  values: 0,
  liveBytes: 0,
  /** The bytes of the files that are not live, which compaction has yet to free. */
  deadBytes: 0,
  files: 0,
  /** The values that can neither be read nor fetched from a peer at present. */
  unreadable: 0,
  /** The damaged files that still hold live values. Lost values without a file count as one. */
  damagedFiles: 0,
  // The remaining fields count from startup.
  /** The requests for a full-speed scrub. One is finished after a whole pass and an attempt to repair what it found. */
  scrubsRequested: 0,
  scrubsFinished: 0,
  /** Values loaded for clients and peers. */
  reads: 0,
  spilledBytes: 0,
  compactedBytes: 0,
  scrubbedBytes: 0,
  /** Reads, including the scrub's, that failed or did not match their checksum. */
  corrupt: 0,
  /** Damaged values that were replaced by a peer's copy. */
  repaired: 0,
}
export type ValueStats = Readonly<typeof NO_VALUE_STATS>

export interface ValueStoreOptions
  extends
    Pick<MoverOptions, 'state' | 'rewrite'>,
    Pick<SpillerOptions, 'memory' | 'liveBytes' | 'targetBytes'>,
    Pick<SweeperOptions, 'clock' | 'random' | 'wal' | 'disk'> {
  readonly directory: MeteredDisk
  readonly logger: Logger
  readonly limits: ValueLimits
}

export interface StalledMove {
  readonly bucket: string
  readonly to: ValueDestination
  readonly lacks: 'memory' | 'disk'
}

/** What the storage needs to know from the cluster. */
export interface ValueSources {
  readonly placeOf: (bucket: string) => ValueDestination
  readonly fetchCopy: ValueReader['fetchCopy']
}

/**
 * The disk space that moves leave for client writes, as a share of the reserve, so that changing a bucket's `values`
 * setting does not stop writes.
 */
const LEFT_TO_CLIENTS = 1 / 4
const EVERY_MS = { work: 1000, listing: 10_000, scrub: 3_600_000 }
/** An erasure gives up after this many sweeper runs without progress. */
const IDLE_RUNS_MAX = 3

export class ValueStore {
  readonly reader: ValueReader
  readonly spiller: ValueSpiller
  readonly #options: ValueStoreOptions
  readonly #files: ValueFiles
  readonly #mover: ValueMover
  readonly #sweeper: ValueSweeper
  readonly #abort = new AbortController()
  readonly #loops: Promise<void>[] = []
  /** By loop name, a function that wakes the loop from its pause. */
  readonly #wakers = new Map<string, () => void>()
  /** How many requests for a full-speed scrub have reached each stage. */
  readonly #scrubs = { requested: 0, read: 0, finished: 0 }
  #placeOf: ValueSources['placeOf'] = () => 'stay'
  /** The WAL bytes since the spiller was last woken. */
  #writtenBytes = 0
  /** The monotonic times of the next search for missing files, and of the next slow scrub. */
  #listingDueAt = -Infinity
  #scrubDueAt = -Infinity
  /** How many runs of the sweeper have reached each stage. */
  readonly #sweeps = { begun: 0, finished: 0 }

  constructor(options: ValueStoreOptions) {
    const { state, directory, disk, clock, limits, logger } = options
    const { references } = state.memtable
    const placeOf = (bucket: string): ValueDestination => this.#placeOf(bucket)
    const diskSpareBytes = (): number =>
      disk.refresh(clock.monotonic()) === 'full' ? 0 : disk.spareBytes - disk.reserveBytes * LEFT_TO_CLIENTS
    const files = new ValueFiles(directory, references, limits.openValueFilesMax)
    const mover = new ValueMover({
      ...options,
      files,
      fileBytesMin: limits.valueFileBytesMin,
      diskBytes: () => disk.size,
    })
    this.#options = options
    this.#files = files
    this.#mover = mover
    this.reader = new ValueReader(files, references, logger)
    this.spiller = new ValueSpiller({
      ...options,
      mover,
      placeOf,
      spillAtBytes: limits.spillAtBytes,
      valueBytesMin: limits.diskValueBytesMin,
      diskSpareBytes,
    })
    this.#sweeper = new ValueSweeper({
      ...options,
      files,
      mover,
      placeOf,
      diskSpareBytes,
      reader: this.reader,
      spiller: this.spiller,
    })
  }

  /** See `ValueFiles.reinstate`. Call it before `begin`. */
  reinstate(files: Iterable<number>): Promise<void> {
    return this.#files.reinstate(files)
  }

  /**
   * Marks the damaged files, so that they are quarantined instead of removed. Call it before unreadable values are
   * dropped.
   */
  keepDamagedFiles(): Promise<void> {
    return markCorrupted(this.#options.directory, this.reader.damagedFiles().map(valuesName))
  }

  /** Starts the background work. Corruption that recovery found must have been resolved. */
  begin({ placeOf, fetchCopy }: ValueSources): void {
    this.#placeOf = placeOf
    this.reader.fetchCopy = fetchCopy
    this.#loop('spill', (signal) => this.spiller.run(signal))
    this.#loop('sweep', (signal) => this.#sweep(signal))
    this.#loop('scrub', (signal) => this.#scrub(signal))
  }

  async #sweep(signal: AbortSignal): Promise<void> {
    const { clock, state } = this.#options
    this.#sweeps.begun++
    if (state.memtable.references.count > 0 && clock.monotonic() >= this.#listingDueAt) {
      this.#listingDueAt = clock.monotonic() + EVERY_MS.listing
      for (const file of await this.#files.missing()) this.reader.noteDamage(file, 'the file is missing')
    }
    const { read } = this.#scrubs
    // The scrub may have found more damage in a file whose repair is backing off.
    if (read > this.#scrubs.finished) this.#sweeper.retrySoon()
    await this.#sweeper.run(signal)
    if (!signal.aborted) this.#scrubs.finished = read
    this.#sweeps.finished = this.#sweeps.begun
  }

  /** Starts to repair the missing files, from open handles or from peers. Returns a test of whether that still runs. */
  repairMissing(): () => boolean {
    const { begun } = this.#sweeps
    this.#listingDueAt = -Infinity
    this.#wakers.get('sweep')?.()
    return () => this.#sweeps.finished <= begun
  }

  async #scrub(signal: AbortSignal): Promise<void> {
    const { clock, state } = this.#options
    const { requested, read } = this.#scrubs
    if (state.memtable.references.count > 0 && (requested > read || clock.monotonic() >= this.#scrubDueAt)) {
      await this.#sweeper.scrub(signal)
      this.#scrubDueAt = clock.monotonic() + EVERY_MS.scrub
    }
    // If a full-speed scrub was requested during this pass, keep the flag, so that a complete pass follows.
    this.#sweeper.scrubsAtFullSpeed = this.#scrubs.requested > requested
    this.#scrubs.read = requested
  }

  #loop(name: string, work: (signal: AbortSignal) => Promise<void>): void {
    const { clock, wal } = this.#options
    const { signal } = this.#abort
    const run = async (): Promise<void> => {
      while (!signal.aborted && wal.failed === null) {
        await work(signal).catch((error: unknown) => {
          // A `QuorateError` says that the storage is closing, has failed or is overloaded.
          if (!(error instanceof QuorateError)) wal.fail(error)
        })
        const pause = new AbortController()
        this.#wakers.set(name, () => pause.abort())
        if (!signal.aborted) await sleep(clock, EVERY_MS.work, pause.signal)
      }
    }
    this.#loops.push(run())
  }

  /** Called after every WAL sync with the number of bytes synced. */
  noteWritten(bytes: number): void {
    this.#writtenBytes += bytes
    if (this.#writtenBytes < Math.min(this.#mover.appendBytes, this.spiller.marginBytes / 2)) return
    this.#writtenBytes = 0
    this.#wakers.get('spill')?.()
  }

  /**
   * Retries the repair of damaged values without a backoff. Call it when a peer may have become able to supply values.
   * With `scrubs`, every value is also read at full speed.
   */
  repairSoon(scrubs: boolean): void {
    this.#sweeper.retrySoon()
    this.#sweeper.scrubsAtFullSpeed ||= scrubs
    if (scrubs) this.#scrubs.requested++
  }

  /**
   * Moves the live values out of all files that have dead bytes, and removes those. Resolves with the files that remain,
   * for lack of space or because of damage. `pause` gets the bytes that are left to move, and throws to give up.
   */
  async eraseDead(pause: (bytesLeft: number) => Promise<void>): Promise<{ name: string; isDamaged: boolean }[]> {
    await this.spiller.dropOutdatedMoves()
    const erasure: Erasure = { files: null, idleRuns: 0 }
    this.#sweeper.erasure = erasure
    this.#sweeper.retrySoon()
    this.#wakers.get('sweep')?.()
    try {
      while (erasure.files?.length !== 0 && erasure.idleRuns < IDLE_RUNS_MAX) await pause(this.#sweeper.bytesToErase)
    } finally {
      this.#sweeper.erasure = null
    }
    const remaining = erasure.files ?? []
    return remaining.map(({ number }) => ({ name: valuesName(number), isDamaged: this.reader.isDamaged(number) }))
  }

  /** Repairs damaged local values from arriving versions with the same dots. A hint may carry the last intact copy. */
  restore(name: KeyName, arriving: readonly Version[]): void {
    if (!this.reader.hasDamage) return
    const entry = this.#options.state.memtable.peek(name.partition, name.bucket, name.key)
    const held = entry ? decodeRecord(entry.bytes).versions : []
    for (const version of arriving) {
      const same = held.find(({ dot }) => sameDot(dot, version.dot))
      const from = same && refOf(same)
      const bytes = isReferenced(version) ? undefined : version.content?.bytes
      if (from && bytes && this.reader.isDamaged(from.file) && isValueOf(from, bytes))
        this.#mover.toMemory({ name, dot: version.dot, from, bytes })
    }
  }

  /** The buckets whose values cannot move to where their settings put them, and the resource that is short. */
  get stalled(): StalledMove[] {
    const { memtable } = this.#options.state
    const unspilled = new Set(this.spiller.stalled)
    const lacks = this.#sweeper.shortageForReload()
    return memtable.buckets().flatMap((bucket): StalledMove[] => {
      const to = this.#placeOf(bucket)
      if ((to === 'disk' || to === 'auto') && unspilled.has(bucket)) return [{ bucket, to: 'disk', lacks: 'disk' }]
      const awaitsReload = to === 'memory' && memtable.usageOf(bucket).diskBytes > 0
      return awaitsReload && lacks ? [{ bucket, to, lacks }] : []
    })
  }

  /** The size of one value file, for which compaction needs free space; 0 while there are no files. */
  get fileBytes(): number {
    return this.#files.all.size === 0 ? 0 : this.#mover.fileBytes
  }

  get stats(): ValueStats {
    const { count: values, bytes: liveBytes } = this.#options.state.memtable.references
    const { all } = this.#files
    const deadBytes = all
      .values()
      .reduce((sum, file) => sum + Math.max(0, file.bytes - this.#files.liveBytesOf(file)), 0)
    const { reads, corrupt } = this.reader
    const { compactedBytes, scrubbedBytes, repaired, unreadable } = this.#sweeper
    return {
      values,
      liveBytes,
      deadBytes,
      files: all.size,
      unreadable,
      reads,
      spilledBytes: this.spiller.spilledBytes,
      compactedBytes,
      scrubbedBytes,
      corrupt,
      repaired,
      damagedFiles: this.reader.damagedFiles().length,
      scrubsRequested: this.#scrubs.requested,
      scrubsFinished: this.#scrubs.finished,
    }
  }

  /** Stops the background work permanently, even if it has not begun. Reads still work. */
  async stopWork(): Promise<void> {
    this.#abort.abort()
    for (const wake of this.#wakers.values()) wake()
    await Promise.all(this.#loops)
  }

  async stop(): Promise<void> {
    await this.stopWork()
    await this.#files.close()
  }
}
