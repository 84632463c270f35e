// The settings of one bucket: their defaults and presets, which of them are fixed, and which contradict each other.
// `bucket-entries.ts` versions and encodes them, and `bucket-merge.ts` merges the versions of two members.

import type { ConflictMode } from '../causality/merge-policy.ts'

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

export const DEFAULT_CACHE: CacheSettings = {
  eviction: false,
  maxBytes: null,
  staleWhileRevalidateSeconds: 0,
  negativeTtlSeconds: 0,
  localCacheMs: 0,
}

const CACHE_SETTINGS = Object.keys(DEFAULT_CACHE) as readonly (keyof CacheSettings)[]

export const DEFAULT_LEVEL_2: Level2Settings = {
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
/** These may change at any time. */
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

export type FreeSetting = (typeof FREE_SETTINGS)[number]

/** The first fixed setting in which the two differ, if there is one. */
export function fixedSettingChanged(a: BucketSettings, b: BucketSettings): keyof BucketSettings | undefined {
  return FIXED_SETTINGS.find((name) => a[name] !== b[name])
}

/** The first cache setting that differs from its default, if there is one. */
export function cacheSettingIn(settings: Partial<CacheSettings>): keyof CacheSettings | undefined {
  return CACHE_SETTINGS.find((name) => settings[name] !== undefined && settings[name] !== DEFAULT_CACHE[name])
}

/** The first setting of feature level 2 that differs from its default, if there is one. */
export function level2SettingIn(settings: Partial<Level2Settings>): keyof Level2Settings | undefined {
  return LEVEL_2_SETTINGS.find((name) => settings[name] !== undefined && settings[name] !== DEFAULT_LEVEL_2[name])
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
