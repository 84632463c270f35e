// The buckets whose settings may have been lost, because damage destroyed both copies of the bucket table.
//
// A bucket without an entry has the default settings, but its records may then be those of any mode. So a bucket that
// has records and no entry is not served until a peer's table has the entry, an intact peer confirms that there is none,
// or a restore or the operator supplies the settings. A conditional creation, as by a first write, supplies nothing.

import { type BucketGeneration, parseStoredName, storedNameOf } from '../../../core/bucket-generation.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { isLive, type Version } from '../../../core/causality/version.ts'
import { type Finding, finding, type MayName } from '../../../core/findings.ts'
import type { BucketEntry, BucketTable } from '../../../core/membership/bucket-entries.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import { replicationOf } from '../../../core/ring/partition.ts'
import type { ValueFormats } from '../../../core/value-formats.ts'
import type { Memtable } from '../../storage/memtable/memtable.ts'
import type { Storage } from '../../storage/storage.ts'
import type { StorageState } from '../../storage/storage-state.ts'
import type { BucketCatalog } from './bucket-catalog.ts'

/** Catalog entry: a JSON list of `UnknownMode`. */
export const UNKNOWN_MODES = 'unknown-modes'
/** Supplied settings are checked against this many versions. */
const SAMPLES_MAX = 16
/** The finding names this many buckets. */
const NAMED_MAX = 10

interface UnknownMode extends BucketGeneration {
  /** The replication factor of the partitions that hold its records. */
  readonly n: number
  /**
   * Whether the node had peers when the damage was found. Nodes that join a sole member later cannot know the settings.
   */
  readonly hadPeers: boolean
}

/** Marks the buckets of a recovered state for which `table`, which may be outdated, has no settings. */
export function markUnknownModes(state: StorageState, table: BucketTable, hadPeers: boolean): void {
  const marks = decode(state.catalog.get(UNKNOWN_MODES))
  for (const stored of state.memtable.buckets()) {
    const { bucket, generation } = parseStoredName(stored)
    const isMarked = (marks.get(bucket)?.generation ?? -1) >= generation
    if (isMarked || isDecided(generation, table.get(bucket))) continue
    const [first] = recordsOf(state.memtable, stored)
    if (first) marks.set(bucket, { bucket, generation, n: first.n, hadPeers })
  }
  state.setCatalog(UNKNOWN_MODES, encode(marks))
}

const ADVICE =
  '"quorate restore FILE --bucket NAME", or supply the settings with "quorate bucket NAME conflict=MODE" (siblings, if the bucket was never configured)'

export function adviceOnUnknownMode(bucket: string): string {
  return `the mode of the bucket ${JSON.stringify(bucket)} is unknown, because damage has destroyed the bucket settings; run ${ADVICE}`
}

export class UnknownModes {
  readonly #storage: Storage
  readonly #formats: ValueFormats
  readonly #catalog: BucketCatalog
  /** By bucket. */
  readonly #marks: Map<string, UnknownMode>

  constructor(storage: Storage, formats: ValueFormats, catalog: BucketCatalog) {
    this.#storage = storage
    this.#formats = formats
    this.#catalog = catalog
    this.#marks = decode(storage.catalog(UNKNOWN_MODES))
    const forgetDecided = (): void =>
      this.#forget(({ bucket, generation }) => isDecided(generation, catalog.entryOf(bucket)))
    forgetDecided()
    catalog.onChange(forgetDecided)
  }

  get buckets(): readonly string[] {
    return [...this.#marks.keys()].sort()
  }

  /** Returns at most one finding. */
  findings(mayName: MayName): Finding[] {
    const { buckets } = this
    if (buckets.length === 0) return []
    const named = buckets
      .filter(mayName)
      .slice(0, NAMED_MAX)
      .map((bucket) => JSON.stringify(bucket))
    const more = buckets.length > named.length ? `, and ${buckets.length - named.length} more` : ''
    const effect =
      named.length > 0 ? `these buckets are not served: ${named.join(', ')}${more}` : 'some buckets are not served'
    return [
      finding(
        'bucket-settings-lost',
        `Damage has destroyed the bucket settings, so ${effect}.`,
        `Run ${ADVICE}. Over HTTP, send PUT /v1/buckets/NAME with the body {"conflict":"MODE"}.`,
      ),
    ]
  }

  has(bucket: string): boolean {
    return this.#marks.size > 0 && this.#marks.has(bucket)
  }

  /** Call once the table of an intact peer is merged. A bucket with the default `n` and no entry has the defaults. */
  noteIntactTable(): void {
    const { settings } = this.#catalog.unconfigured(0)
    this.#forget(({ hadPeers, n }) => hadPeers && n === settings.n)
  }

  /** Moves each bucket on to the generation of its records, so that settings and deletions apply to those. */
  adoptGenerations(): void {
    for (const { bucket, generation } of this.#marks.values())
      if (this.#catalog.generationOf(bucket) < generation)
        this.#catalog.mergeEntry(bucket, this.#catalog.unconfigured(generation))
  }

  /** The bucket's entry with these settings, or why its records cannot have had them. */
  entryWith(bucket: string, changes: Partial<BucketSettings>, nowMs: number): BucketEntry | string {
    const mark = this.#marks.get(bucket)
    if (mark === undefined || changes.conflict === undefined) return adviceOnUnknownMode(bucket)
    const { generation, n } = mark
    const settings = { ...this.#catalog.unconfigured(generation).settings, n, ...changes }
    const advice = 'supply the settings that it had, or first delete it with "quorate bucket NAME --delete"'
    if (settings.n !== n) return `the keys of this bucket were stored with n=${n}; ${advice}`
    const versions = recordsOf(this.#storage.memtable, storedNameOf(bucket, generation)).flatMap((one) => one.versions)
    const samples = [...versions.filter((version) => isLive(version, nowMs)).take(SAMPLES_MAX)]
    if (samples.length > 0 && !samples.some((version) => this.#formats.fitsMode(version, settings.conflict)))
      return `the keys of this bucket were not stored with conflict=${settings.conflict}; ${advice}`
    return { settings, generation, revision: 1 }
  }

  #forget(isKnown: (mark: UnknownMode) => boolean): void {
    const before = this.#marks.size
    for (const mark of this.#marks.values()) if (isKnown(mark)) this.#marks.delete(mark.bucket)
    if (this.#marks.size < before) this.#storage.setCatalog(UNKNOWN_MODES, encode(this.#marks))
  }
}

/** Whether the entry configures this generation, or has ended it. */
function isDecided(generation: number, entry: BucketEntry | undefined): boolean {
  if (entry === undefined) return false
  return entry.generation > generation || (entry.generation === generation && entry.revision > 0)
}

function* recordsOf(memtable: Memtable, stored: string): Generator<{ n: number; versions: readonly Version[] }> {
  for (const partition of memtable.partitions())
    for (const entry of memtable.scanBucket(partition, stored, () => true, null))
      if (entry !== null) yield { n: replicationOf(partition), versions: decodeRecord(entry.bytes).versions }
}

function encode(marks: ReadonlyMap<string, UnknownMode>): Buffer | null {
  return marks.size === 0 ? null : Buffer.from(JSON.stringify([...marks.values()]))
}

function decode(bytes: Uint8Array | undefined): Map<string, UnknownMode> {
  const marks = bytes ? (JSON.parse(Buffer.from(bytes).toString()) as UnknownMode[]) : []
  return new Map(marks.map((mark) => [mark.bucket, mark]))
}
