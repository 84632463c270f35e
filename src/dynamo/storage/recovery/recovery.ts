// Rebuilds the state from a data directory by loading the checkpoints and replaying the WAL. It distinguishes a torn
// tail from corruption. README.md has the rules.
// Invariants: a gap inside the WAL is never mistaken for its end. Recovery only reads: it lists what is to be changed,
// and `recovery-cleanup.ts` does that once the node has decided to start.

import { hash64, hexOf } from '../../../core/hash64.ts'
import { invariant, messageOf, QuorateError, reportIfBug } from '../../../errors.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { ReadableDisk } from '../../../support/ports/disk.ts'
import type { Random } from '../../../support/ports/random.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import { type LoadedCheckpoints, loadCheckpoints, ReplayFilter } from '../checkpoints/checkpoint-loader.ts'
import type { Fault } from '../checkpoints/checkpoint-reader.ts'
import {
  type FileHeader,
  FORMAT_VERSION,
  HEADER_BYTES,
  headerFault,
  MANIFEST,
  newKeys,
  segmentName,
  type StorageKeys,
  TEMPORARY,
  UNREADABLE,
} from '../format/file-header.ts'
import { saltChecksum, sealFrame } from '../format/frames.ts'
import {
  highestOf,
  isForeign,
  type Inventory,
  ownOnly,
  placesOf,
  type StoredFile,
  takeInventory,
  type CorruptionListener,
} from '../directory/inventory.ts'
import type { Lsn } from '../format/entries.ts'
import { contentOfSegment, WalReader } from '../wal/wal-reader.ts'
import { type CatalogReplay, type CatalogStatus, readCatalogCopy, repairCatalog } from './catalog-repair.ts'
import { RecoveryProgress } from './recovery-progress.ts'
import type { WalStart } from '../wal/segments.ts'
import type { StorageState } from '../storage-state.ts'
import { firstNeeded } from '../checkpoints/units.ts'

/** How far LSNs skip ahead after corruption. */
const LSN_SKIP = 1 << 20
/**
 * How far a segment's number may be beyond the manifest's and still be explained by interrupted starts, each of which
 * uses up one number.
 */
const INTERRUPTED_STARTS_MAX = 1 << 16

export type Corruption = Fault & { readonly file: string }

export interface Recovered {
  readonly keys: StorageKeys
  readonly state: StorageState
  /** The directory held no storage, so this one starts empty with a new identity. */
  readonly isNew: boolean
  readonly wasClean: boolean
  /** If not empty, synced data may be lost. The corrupt files stay in place until `Storage.quarantineDone`. */
  readonly corrupted: readonly Corruption[]
  /**
   * A segment that cannot go with the manifest, or null: it is of another storage, or has changes although the manifest
   * is from before it. No crash leaves one, because the manifest names a segment before its first new batch. An archive
   * that was unpacked over the directory does.
   */
  readonly straySegment: string | null
  /** An id for this damage in this directory. It stays the same until a start changes the files. */
  readonly damageId: string
  /** Whether some of the damage is a read error, which may be transient. */
  readonly hasReadErrors: boolean
  /** Whether the damage reaches to the end of the WAL, so that the state may be far out of date. */
  readonly isEndLost: boolean
  readonly catalogStatusOf: (name: string) => CatalogStatus
  /**
   * If corruption was found, the files to quarantine: those found corrupt now or marked by an earlier recovery. After a
   * read error these are all files, because one can be read again only together with the others.
   */
  readonly toQuarantine: ReadonlySet<string>
  readonly inventory: Inventory
  readonly leftovers: Leftovers
  readonly start: WalStart
  /** The last batch, to be written again (see `WalOptions.repeat`). */
  readonly repeat: Uint8Array | null
  /** Where that batch is, unless its segment has been removed. */
  readonly repeatAt: { readonly name: string; readonly offset: number } | null
  /** The segments and checkpoints that remain on disk, whether usable or not. */
  readonly files: readonly StoredFile[]
}

/** What a crash has left behind. */
export interface Leftovers {
  /** A last batch that was being written and was never acknowledged, or preallocated space. */
  readonly tail: { readonly name: string; readonly offset: number } | null
  readonly unusedSegment: StoredFile | null
  /** Files that a published checkpoint has replaced, but that were not removed before the crash. */
  readonly outdated: readonly StoredFile[]
}

export interface RecoveryWork {
  readonly disk: ReadableDisk
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly newState: () => StorageState
}

/**
 * Rejects with `storage-failed` if the directory cannot be used at all, and with `config` if its format is not
 * supported.
 */
export async function recover(work: RecoveryWork): Promise<Recovered> {
  try {
    return await new Recovery(work).run()
  } catch (error) {
    if (error instanceof QuorateError) throw error
    reportIfBug(error)
    throw new QuorateError('storage-failed', `cannot read the data directory: ${messageOf(error)}`, { cause: error })
  }
}

class Recovery {
  readonly #disk: ReadableDisk
  readonly #work: RecoveryWork
  readonly #corrupted: Corruption[] = []
  readonly #progress: RecoveryProgress
  #tail: Leftovers['tail'] = null
  #isEndLost = false

  constructor(work: RecoveryWork) {
    this.#work = work
    this.#disk = work.disk
    this.#progress = new RecoveryProgress(work.clock, work.logger)
  }

  async run(): Promise<Recovered> {
    const inventory = await takeInventory(this.#disk, this.#corruption)
    const { manifest, keys: known, files, marked } = inventory
    const keys = known ?? newKeys(this.#work.random)
    const ownFiles = (kind: StoredFile['kind'], from: number): StoredFile[] => {
      const own = ownOnly(
        // Report foreign files whatever their number, so that they are not removed as obsolete files of this storage.
        files.filter((file) => file.kind === kind && (file.number >= from || isForeign(file.header, keys))),
        keys,
        this.#corruption,
      )
      return own.sort((a, b) => a.number - b.number)
    }
    this.#progress.bytesTotal = files.reduce((sum, { bytes }) => sum + bytes, 0)
    const unusedSegment = await this.#findUnusedSegment(files, keys, manifest)
    if (isManifestMissing(inventory, unusedSegment)) this.#corruption(MANIFEST, 0, 0, 'the file is missing')
    // The unused segment is about to be removed, so it must not make any other obsolete. If it counted as the first
    // needed segment, the one that the manifest names would be removed too.
    const places = placesOf(
      files.filter((file) => file !== unusedSegment),
      keys,
    )
    const loaded = await loadCheckpoints({
      disk: this.#disk,
      saltCrc: saltChecksum(keys),
      files: ownFiles('checkpoint', 0),
      walFrom: Math.min(...places.map(({ batch }) => batch)),
      newState: this.#work.newState,
      onCorruption: this.#corruption,
      progress: (bytes, state) => this.#progress.read(bytes, state),
    })
    const { state } = loaded
    const from = loaded.isIntact ? firstNeeded(places, loaded.batch) : 0
    const { wal, catalog } = await this.#readWal(ownFiles('segment', from), unusedSegment, loaded, keys, manifest)
    const newestUsed = places.at(-1)?.number ?? 0
    const copy = inventory.names.includes(MANIFEST) ? await readCatalogCopy(this.#work, keys, newestUsed) : null
    const catalogStatusOf = repairCatalog(state, catalog, copy)

    const { nextBatch, nextLsn, replayLsn } = wal.position
    const corrupted = this.#corrupted.length > 0
    const wasClean = wal.wasClosed && !corrupted && manifest?.batch === nextBatch - 1
    const toQuarantine = new Set(corrupted ? [...this.#corrupted.map(({ file }) => file), ...marked] : [])
    const hasReadErrors = this.#corrupted.some(({ what }) => what.startsWith(UNREADABLE))
    if (hasReadErrors) for (const name of [MANIFEST, ...files.map((file) => file.name)]) toQuarantine.add(name)
    // Remove the unused segment even if it is intact: if its sync failed it exists only in the page cache, and would
    // look corrupt after a power loss.
    const isKeptAsEvidence = corrupted && unusedSegment?.header !== null
    const removed = isKeptAsEvidence ? null : unusedSegment
    const outdated = corrupted ? [] : files.filter((file) => isOutdated(file, from, loaded))
    const { last } = wal
    invariant(replayLsn <= nextLsn, 'the LSN of a replayed change is not used again')
    invariant(last === null || last.frame.sequence < nextBatch, 'the number of a replayed batch is not used again')
    const repeat = wasClean || !last ? null : sealFrame('batch', saltChecksum(keys), last.frame, [last.frame.body])
    const kept = files.filter((file) => file !== removed && !outdated.includes(file))
    state.hints.sort()
    const newest = Math.max(manifest?.number ?? 0, highestOf(files, 'segment'))
    const start = { segment: newest + 1, batch: nextBatch, lsn: nextLsn }
    const isLastKept = last !== null && kept.some(({ name }) => name === last.name)
    const hasRefs = manifest?.format === FORMAT_VERSION || state.memtable.references.byFile.size > 0
    return {
      keys: hasRefs ? { ...keys, format: FORMAT_VERSION } : keys,
      state,
      isNew: known === null,
      wasClean,
      corrupted: this.#corrupted,
      toQuarantine,
      straySegment: await this.#findStraySegment(inventory, keys),
      damageId: damageIdOf(inventory, this.#corrupted),
      hasReadErrors,
      isEndLost: this.#isEndLost,
      catalogStatusOf,
      inventory,
      leftovers: { tail: hasReadErrors ? null : this.#tail, unusedSegment: removed, outdated },
      start: corrupted ? startAfterCorruption(start, loaded) : start,
      repeat: repeat && Buffer.concat(repeat),
      repeatAt: isLastKept ? { name: last.name, offset: last.frame.offset } : null,
      files: kept,
    }
  }

  /**
   * Finds an unused last segment: one that the manifest does not name, and that holds only its header and perhaps a
   * repeated batch.
   */
  async #findUnusedSegment(
    files: readonly StoredFile[],
    keys: StorageKeys,
    manifest: FileHeader | null,
  ): Promise<StoredFile | null> {
    const own = files.filter(({ kind, header }) => kind === 'segment' && !isForeign(header, keys))
    const last = own.sort((a, b) => a.number - b.number).at(-1)
    if (!last || last.readError !== null) return null
    if (last.header === null && last.number > (manifest?.number ?? 0) + INTERRUPTED_STARTS_MAX) return null
    const isInUse = manifest ? manifest.number >= last.number : last.bytes > HEADER_BYTES
    if (isInUse) return null
    // Check the contents too: a manifest that was rolled back may fail to name a segment that is in use.
    return (await contentOfSegment(this.#disk, saltChecksum(keys), last.name, last.header)) === 'unused' ? last : null
  }

  async #findStraySegment({ files, manifest, marked }: Inventory, keys: StorageKeys): Promise<string | null> {
    const segments = files.filter(({ kind, header }) => kind === 'segment' && header !== null)
    // A start that could read no header has begun a new storage beside the files that it marked as damaged.
    const foreign = segments.find(({ header }) => isForeign(header, keys))
    if (foreign && marked.size === 0) return foreign.name
    for (const { name, number, header } of segments) {
      const isLater = manifest !== null && number > manifest.number && !isForeign(header, keys)
      if (isLater && (await contentOfSegment(this.#disk, saltChecksum(keys), name, header)) === 'used') return name
    }
    return null
  }

  async #readWal(
    files: readonly StoredFile[],
    unusedSegment: StoredFile | null,
    loaded: LoadedCheckpoints,
    keys: StorageKeys,
    manifest: FileHeader | null,
  ): Promise<{ readonly wal: WalReader; readonly catalog: CatalogReplay }> {
    const { state, layers, batch, isIntact } = loaded
    const segments = files.filter((file) => file !== unusedSegment)
    // The first segment may start before the first needed batch. The WAL must be contiguous from the start of that
    // segment.
    const first = segments[0]?.header?.batch ?? (isIntact ? batch : 0)
    const lsns = layers.map(({ by }) => by.lsn)
    const start = {
      nextBatch: Math.min(batch, first),
      nextLsn: Math.max(...lsns),
      replayLsn: Math.min(...lsns),
      // With a corrupt checkpoint, some records may come from an older checkpoint that the WAL does not reach back to.
      mayHaveGapBeforeFirstBatch: !isIntact,
    }
    const target = new ReplayFilter(state, layers)
    let lastLostLsn = 0
    // Do not trust the clock of a partition whose checkpoint may extend into the gap. It would cover changes that are
    // missing from records that replay has since set back to an older state.
    const onLoss = (from: Lsn, to: Lsn): void => {
      lastLostLsn = Math.max(lastLostLsn, to - 1)
      state.noteLoss(to - 1, (partition) => loaded.throughOf(partition) < Math.max(from, loaded.lsnOf(partition)))
    }
    const deps = { disk: this.#disk, saltCrc: saltChecksum(keys), target, onCorruption: this.#corruption, onLoss }
    const wal = new WalReader(deps, start)
    const gap = await this.#readSegments(segments, wal, state)
    if (unusedSegment) await this.#readUnusedSegment(unusedSegment, wal, state)
    const corruptions = this.#corrupted.length
    this.#checkEnd(segments, wal, manifest, gap, loaded.reaches)
    const { replayLsn, mayHaveGapBeforeFirstBatch } = wal.position
    if (this.#corrupted.length > corruptions || mayHaveGapBeforeFirstBatch) onLoss(replayLsn, Infinity)
    return { wal, catalog: { lsnOf: (name) => target.catalogLsnOf(name), lastLostLsn } }
  }

  readonly #corruption: CorruptionListener = (file, offset, bytes, what) => {
    this.#corrupted.push({ file, offset, bytes, what })
    this.#work.logger.error({ file, offset, bytes, what }, 'corruption in the data directory')
  }

  /**
   * Returns the offset of the trailing bytes of the last segment that hold no intact batch, or −1 if there are none.
   */
  async #readSegments(files: readonly StoredFile[], wal: WalReader, state: StorageState): Promise<number> {
    let gap = -1
    for (const [at, { name, number, header, bytes }] of files.entries()) {
      const { nextBatch } = wal.position
      const followsGap = header !== null && nextBatch > 0 && header.batch - Number(header.repeats) > nextBatch
      if (followsGap && number - 1 > (files[at - 1]?.number ?? 0)) {
        const what = at === 0 ? 'the file, or a checkpoint that replaced it, is missing' : 'the file is missing'
        this.#corruption(segmentName(number - 1), 0, 0, what)
      }
      gap = await wal.read(name, header)
      this.#progress.read(bytes, state)
    }
    return gap
  }

  /**
   * Replays the unused segment, whose repeated batch may be the only copy. That batch was not known to be durable, so
   * if both copies are lost it is a torn tail. Every other batch before the segment was synced and must be present.
   */
  async #readUnusedSegment({ name, header, bytes }: StoredFile, wal: WalReader, state: StorageState): Promise<void> {
    const requiredBelow = header ? header.batch - Number(header.repeats) : 0
    await wal.read(name, header, requiredBelow)
    this.#progress.read(bytes, state)
  }

  /**
   * Checks whether the WAL has lost its end, and finds a torn tail. `files` are the segments that were replayed.
   */
  #checkEnd(
    files: readonly StoredFile[],
    wal: WalReader,
    manifest: FileHeader | null,
    gap: number,
    reaches: LoadedCheckpoints['reaches'],
  ): void {
    const { nextBatch, nextLsn } = wal.position
    const last = files.at(-1)
    if (manifest && manifest.number > (last?.number ?? 0)) {
      this.#corruption(segmentName(manifest.number), 0, 0, 'the newest segment is missing')
      this.#isEndLost = true
    }
    // The WAL was closed at this batch. If replay did not reach it, the file was truncated or its end is corrupt.
    const closedAt = manifest?.batch ?? 0
    if (closedAt >= nextBatch) this.#endMissing(last, `batches up to ${closedAt}`)
    else if (reaches.batch > nextBatch) this.#endMissing(last, `batches up to ${reaches.batch - 1}`)
    else if (reaches.lsn > nextLsn) this.#endMissing(last, `changes up to ${reaches.lsn - 1}`)
    for (const file of files) {
      if (file.header === null) this.#corruption(file.name, 0, HEADER_BYTES, headerFault(file))
    }
    if (!last || gap < 0) return
    const faults = this.#corrupted.filter(({ file }) => file === last.name)
    this.#isEndLost ||= faults.some(({ offset, bytes }) => offset + bytes > gap)
    if (faults.length > 0) return
    invariant(
      wal.last?.name !== last.name || wal.last.frame.offset < gap,
      'no replayed batch is cut off as a torn tail',
    )
    this.#tail = { name: last.name, offset: gap }
  }

  #endMissing(last: StoredFile | undefined, what: string): void {
    this.#isEndLost = true
    this.#corruption(last?.name ?? MANIFEST, last?.bytes ?? 0, 0, `${what} are missing at the end`)
  }
}

/**
 * Whether a manifest should exist and does not. That is damage, because only the manifest shows that no newer segment
 * existed. The exception is a first start, which writes nothing but an empty segment before the manifest.
 */
function isManifestMissing({ names }: Inventory, unusedSegment: StoredFile | null): boolean {
  if (names.includes(MANIFEST)) return false
  return names.some((name) => name !== unusedSegment?.name && name !== MANIFEST + TEMPORARY)
}

/**
 * Hashes the directory's state into a damage id. Every start adds a segment, so later damage has another id. The
 * leading letter keeps YAML from reading the id as a number.
 */
function damageIdOf({ keys, manifest, names, files }: Inventory, corrupted: readonly Corruption[]): string {
  const places = corrupted.map(({ file, offset, bytes }) => [file, offset, bytes])
  const facts = JSON.stringify([keys?.identity, manifest?.number, names, files.map(({ bytes }) => bytes), places])
  return `d${hexOf(hash64(facts, 0n)).slice(0, 11)}`
}

/**
 * Returns where the WAL continues after corruption. It skips one batch number. The gap makes every later recovery
 * report the corruption, until checkpoints replace this WAL. It skips LSNs too, so that a file that is unreadable now
 * and readable later cannot appear to contain newer changes.
 */
function startAfterCorruption({ segment, batch, lsn }: WalStart, { reaches, lastLsn }: LoadedCheckpoints): WalStart {
  return { segment, batch: Math.max(batch, reaches.batch) + 1, lsn: Math.max(lsn, reaches.lsn, lastLsn) + LSN_SKIP }
}

function isOutdated(file: StoredFile, firstSegment: number, { effective }: LoadedCheckpoints): boolean {
  return file.kind === 'segment' ? file.number < firstSegment : !effective.has(file.name)
}
