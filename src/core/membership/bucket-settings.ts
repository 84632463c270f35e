// Bucket settings: their defaults, which of them are fixed, and how the tables of two members merge. The higher
// generation wins, then the higher revision, then the later reservation, and the greater encoding breaks ties, so merging
// is commutative, associative and idempotent.

import { ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import { CONFLICT_MODES, type ConflictMode } from '../causality/merge-policy.ts'
import { sortedByName } from './identity.ts'

/** A replica count: a number, or a name that is resolved against the effective N. */
export type Level = number | 'one' | 'quorum' | 'all'

/** The settings of feature level 1. Nodes of level 0 drop them, so they are encoded only where they are in use. */
export interface CacheSettings {
  /** Whether replicas may drop values to stay within their memory budget. Needs `lww`. */
  readonly eviction: boolean
  /** The bucket's memory budget on each node; null for whatever the other buckets leave. */
  readonly maxBytes: number | null
  /** How long after its expiry a value may still be served to lease reads. */
  readonly staleWhileRevalidateSeconds: number
  /** How long a lease holder's "does not exist" is remembered. */
  readonly negativeTtlSeconds: number
  /** How old a hot key's R=1 answer from the coordinator's memory may be. */
  readonly localCacheMs: number
}

export const VALUE_PLACES = ['auto', 'disk', 'memory'] as const
export type ValuePlace = (typeof VALUE_PLACES)[number]

/** The settings of feature level 2. Older nodes drop them, so each is encoded only where it differs from its default. */
export interface Level2Settings {
  /** When values move to disk: once memory runs short, soon after they are written, or never. See `placeOfValues`. */
  readonly values: ValuePlace
  /** Whether replicas keep an index of the keys in byte order, which ordered listings need. */
  readonly ordered: boolean
  /** How far a consumer of the change feed may fall behind; 0 for no feed. Tombstones are kept at least this long. */
  readonly changesSeconds: number
}

/** Thirty days. Tombstones stay in memory for up to twice as long. */
export const CHANGES_SECONDS_MAX = 2_592_000

export interface BucketSettings extends CacheSettings, Level2Settings {
  /** Replication factor, 1..15. The effective N is the smaller of this and the number of members. */
  readonly n: number
  readonly r: Level
  readonly w: Level
  readonly sloppy: boolean
  readonly conflict: ConflictMode
  readonly durability: 'durable' | 'memory'
  /** Expiry in seconds of a PUT without Quorate-TTL; null for none. */
  readonly ttlSeconds: number | null
  /** The default TTL is shortened by a random fraction up to this (0..1), which spreads the expiry of keys. */
  readonly ttlJitter: number
}

const DEFAULT_CACHE: CacheSettings = {
  eviction: false,
  maxBytes: null,
  staleWhileRevalidateSeconds: 0,
  negativeTtlSeconds: 0,
  localCacheMs: 0,
}

const CACHE_SETTINGS = Object.keys(DEFAULT_CACHE) as readonly (keyof CacheSettings)[]

const DEFAULT_LEVEL_2: Level2Settings = {
  values: 'auto',
  ordered: false,
  changesSeconds: 0,
}

const LEVEL_2_SETTINGS = Object.keys(DEFAULT_LEVEL_2) as readonly (keyof Level2Settings)[]

export const DEFAULT_BUCKET: BucketSettings = {
  n: 3,
  r: 'quorum',
  w: 'quorum',
  sloppy: true,
  conflict: 'siblings',
  durability: 'durable',
  ttlSeconds: null,
  ttlJitter: 0,
  ...DEFAULT_CACHE,
  ...DEFAULT_LEVEL_2,
}

export type Preset = 'sessions' | 'cache' | 'locks'

/** Starting points for common uses. Settings that are given with a preset override it. */
export const PRESETS: Readonly<Record<Preset, Partial<BucketSettings>>> = {
  sessions: { conflict: 'siblings', durability: 'durable', r: 'quorum', w: 'quorum' },
  cache: { conflict: 'lww', durability: 'memory', eviction: true, r: 1, ttlJitter: 0.1 },
  locks: { conflict: 'atomic', durability: 'durable', r: 'quorum', w: 'quorum', sloppy: false },
}

/** Fixed once the bucket is configured or holds keys, because they determine where and how existing data is stored. */
export const FIXED_SETTINGS = ['n', 'conflict', 'durability', 'eviction'] as const
export const FREE_SETTINGS = [
  'r',
  'w',
  'sloppy',
  'ttlSeconds',
  'ttlJitter',
  'maxBytes',
  'staleWhileRevalidateSeconds',
  'negativeTtlSeconds',
  'localCacheMs',
  'values',
  'ordered',
  'changesSeconds',
] as const

/** The first cache setting that differs from its default, if there is one. */
export function cacheSettingIn(settings: Partial<CacheSettings>): keyof CacheSettings | undefined {
  return CACHE_SETTINGS.find((name) => settings[name] !== undefined && settings[name] !== DEFAULT_CACHE[name])
}

/** The first setting of feature level 2 that differs from its default, if there is one. */
export function level2SettingIn(settings: Partial<Level2Settings>): keyof Level2Settings | undefined {
  return LEVEL_2_SETTINGS.find((name) => settings[name] !== undefined && settings[name] !== DEFAULT_LEVEL_2[name])
}

/** The entry as a node of feature level 1 holds it. */
export function atLevel1(entry: BucketEntry): BucketEntry {
  const { settings } = entry
  return level2SettingIn(settings) === undefined ? entry : { ...entry, settings: { ...settings, ...DEFAULT_LEVEL_2 } }
}

type NewerSettings = CacheSettings & Level2Settings

/**
 * The settings as they are stored, sent and shown. Newer settings are left out unless they are in use, because older
 * nodes compare settings by their bytes.
 */
export function externalSettings(
  settings: BucketSettings,
): Omit<BucketSettings, keyof NewerSettings> & Partial<NewerSettings> {
  const external = { ...settings }
  if (cacheSettingIn(settings) === undefined) for (const name of CACHE_SETTINGS) Reflect.deleteProperty(external, name)
  for (const name of LEVEL_2_SETTINGS)
    if (settings[name] === DEFAULT_LEVEL_2[name]) Reflect.deleteProperty(external, name)
  return external
}

type ValueSettings = Pick<BucketSettings, 'conflict' | 'durability' | 'eviction'>

/** Explains why a bucket's values cannot move to disk; null if they can. */
export function whyValuesStayInMemory({ conflict, durability, eviction }: ValueSettings): string | null {
  if (conflict !== 'siblings' && conflict !== 'lww')
    return `conflict to be siblings or lww (got "${conflict}"): replicas of other buckets need the value for every write`
  if (eviction) return 'eviction to be false: a cache drops values instead of moving them to disk'
  if (durability !== 'durable')
    return `durability to be durable (got "${durability}"): such a bucket stores no value on disk`
  return null
}

/** The setting `values` as it is in force: `memory` for every bucket to which it does not apply. */
export function placeOfValues(settings: BucketSettings): ValuePlace {
  return whyValuesStayInMemory(settings) === null ? settings.values : 'memory'
}

/** Explains why the settings contradict each other; null if they do not. */
export function whyContradictory(settings: BucketSettings): string | null {
  const needed = settings.values === 'disk' ? whyValuesStayInMemory(settings) : null
  if (needed !== null) return `values "disk" needs ${needed}`
  if (settings.conflict === 'atomic' && settings.durability === 'memory')
    return 'conflict "atomic" needs durability to be durable (got "memory"): a replica must not forget its votes'
  if (settings.conflict === 'atomic' && settings.localCacheMs > 0)
    return `conflict "atomic" needs localCacheMs to be 0 (got ${settings.localCacheMs}): a cached read is not linearizable`
  if (settings.eviction && settings.changesSeconds > 0)
    return 'changesSeconds needs eviction to be false: a cache drops keys without a tombstone, so a feed would miss that'
  if (settings.eviction)
    return settings.conflict === 'lww' ? null : `eviction needs conflict to be lww (got "${settings.conflict}")`
  const orphan = cacheSettingIn({ ...settings, localCacheMs: DEFAULT_CACHE.localCacheMs })
  return orphan === undefined ? null : `${orphan} needs eviction to be true; the preset "cache" turns it on`
}

/** Any change configures a bucket that is not configured yet, even one that repeats the defaults. */
export function changesNothing(
  { settings, configured }: { readonly settings: BucketSettings; readonly configured: boolean },
  changes: object,
): boolean {
  return configured && Object.entries(changes).every(([name, value]) => Reflect.get(settings, name) === value)
}

export interface BucketEntry {
  readonly settings: BucketSettings
  /** Rises when the bucket is deleted or cleared (core/bucket-generation.ts). */
  readonly generation: number
  /** The number of changes since the last deletion. A bucket with revision 0 is not configured. */
  readonly revision: number
  /**
   * Only with revision 0: a counter that rises each time the mode is reserved or the reservation is withdrawn
   * (cluster/bucket-reservation.ts). While it is odd, `settings` has the reserved mode.
   */
  readonly reservation?: number
}

export function isReserved({ reservation = 0 }: BucketEntry): boolean {
  return reservation % 2 === 1
}

export type BucketTable = ReadonlyMap<string, BucketEntry>

const REVISIONS = 2 ** 28

/**
 * Generation and revision as one number. Nodes of feature level 0 read it as a revision, so they still merge and pass
 * on a deletion correctly. Without deletions, the encoding is the same as theirs.
 */
function rankOf({ generation, revision }: BucketEntry): number {
  return generation * REVISIONS + revision
}

/** Caches encodings, because there may be many entries of deleted buckets and they share a few settings objects. */
const texts = new WeakMap<BucketSettings, string>()

function textOf(settings: BucketSettings): string {
  let text = texts.get(settings)
  if (text === undefined)
    texts.set(settings, (text = JSON.stringify(externalSettings(settings), Object.keys(DEFAULT_BUCKET).sort())))
  return text
}

const RESERVATION_FIELDS = [...Object.keys(DEFAULT_BUCKET).sort(), 'reservation', 'reserved']

function encodeOne(entry: BucketEntry): Buffer {
  const writer = new ByteWriter()
  writer.varint(rankOf(entry))
  const { settings, reservation } = entry
  if (reservation === undefined) writer.text(textOf(settings))
  else {
    // Older nodes drop the last two fields, and so see a bucket with the default mode.
    const plain = externalSettings({ ...settings, conflict: DEFAULT_BUCKET.conflict })
    writer.text(JSON.stringify({ ...plain, reservation, reserved: settings.conflict }, RESERVATION_FIELDS))
  }
  return writer.finish()
}

function mergeEntries(a: BucketEntry | undefined, b: BucketEntry): BucketEntry {
  if (!a) return b
  if (rankOf(a) !== rankOf(b)) return rankOf(a) > rankOf(b) ? a : b
  if (a.reservation !== b.reservation) return (a.reservation ?? 0) > (b.reservation ?? 0) ? a : b
  if (textOf(a.settings) === textOf(b.settings)) return a
  // A member that was rolled back to level 0 returns the same revision without its cache settings.
  const hasCacheSettings = cacheSettingIn(a.settings) !== undefined
  if (hasCacheSettings !== (cacheSettingIn(b.settings) !== undefined)) return hasCacheSettings ? a : b
  // Members of level 1 must pick the same winner, so compare the settings that they know first.
  const order = Buffer.compare(encodeOne(atLevel1(a)), encodeOne(atLevel1(b)))
  if (order !== 0) return order > 0 ? a : b
  // A member of level 1 returns the same revision without the settings of level 2.
  const hasLevel2Settings = level2SettingIn(a.settings) !== undefined
  if (hasLevel2Settings !== (level2SettingIn(b.settings) !== undefined)) return hasLevel2Settings ? a : b
  return Buffer.compare(encodeOne(a), encodeOne(b)) >= 0 ? a : b
}

export function mergeBucketTables(a: BucketTable, b: BucketTable): BucketTable {
  const merged = new Map(a)
  for (const [bucket, entry] of b) merged.set(bucket, mergeEntries(merged.get(bucket), entry))
  return merged
}

export function encodeBucketTable(table: BucketTable): Buffer {
  const writer = new ByteWriter()
  writer.list(sortedByName(table), ([bucket, entry]) => {
    writer.text(bucket)
    writer.bytes(encodeOne(entry))
  })
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodeBucketTable(bytes: Uint8Array): BucketTable {
  const reader = new ByteReader(bytes)
  const count = reader.count(3)
  const table = new Map<string, BucketEntry>()
  const parsed = new Map<string, Parsed>()
  for (let i = 0; i < count; i++) {
    const bucket = reader.text()
    const inner = new ByteReader(reader.bytes())
    const rank = inner.varint()
    const text = inner.text()
    const fields = parsed.get(text) ?? parseSettings(text)
    parsed.set(text, fields)
    inner.end()
    table.set(bucket, { generation: Math.floor(rank / REVISIONS), revision: rank % REVISIONS, ...fields })
  }
  reader.end()
  return table
}

type Parsed = Pick<BucketEntry, 'settings' | 'reservation'>

function parseSettings(text: string): Parsed {
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch {
    throw new MalformedBytes('bucket settings are not JSON')
  }
  const given = new Map<string, unknown>([DEFAULT_CACHE, DEFAULT_LEVEL_2, parsed ?? {}].flatMap(Object.entries))
  const count = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 1
  const level = (value: unknown): value is Level =>
    value === 'one' || value === 'quorum' || value === 'all' || (Number.isInteger(value) && (value as number) >= 1)
  const amount = (value: unknown): value is number => typeof value === 'number' && value >= 0
  const read = <T>(name: keyof BucketSettings | 'reservation' | 'reserved', ok: (value: unknown) => value is T): T => {
    const value = given.get(name)
    if (!ok(value)) throw new MalformedBytes(`invalid bucket setting ${name}`)
    return value
  }
  const boolean = (value: unknown): value is boolean => typeof value === 'boolean'
  const limit = (value: unknown): value is number | null => value === null || amount(value)
  const mode = (value: unknown): value is ConflictMode => CONFLICT_MODES.some((one) => one === value)
  const settings: BucketSettings = {
    n: read('n', (value): value is number => count(value) && value <= 15),
    r: read('r', level),
    w: read('w', level),
    sloppy: read('sloppy', boolean),
    conflict: read(given.has('reservation') ? 'reserved' : 'conflict', mode),
    durability: read('durability', (value): value is 'durable' | 'memory' => value === 'durable' || value === 'memory'),
    ttlSeconds: read('ttlSeconds', limit),
    ttlJitter: read('ttlJitter', (value): value is number => amount(value) && value <= 1),
    eviction: read('eviction', boolean),
    maxBytes: read('maxBytes', limit),
    staleWhileRevalidateSeconds: read('staleWhileRevalidateSeconds', amount),
    negativeTtlSeconds: read('negativeTtlSeconds', amount),
    localCacheMs: read('localCacheMs', amount),
    values: read('values', (value): value is ValuePlace => VALUE_PLACES.some((one) => one === value)),
    ordered: read('ordered', boolean),
    changesSeconds: read('changesSeconds', amount),
  }
  return given.has('reservation') ? { settings, reservation: read('reservation', count) } : { settings }
}
