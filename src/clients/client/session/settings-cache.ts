// Caches the bucket settings that decide how the client routes and writes. Without them a call goes to any node and
// writes with `latest`, which is right in every bucket; only the retry of a write must wait for them (see
// `retries/write-guard.ts`).
//
// A deleted bucket shows the default settings, and its first write would make them permanent. So the cache keeps the last mode other
// than the default, and writes expect that mode until a node reports that the bucket was created with another.

import type { Call } from '../routing/call.ts'
import type { Endpoint } from '../routing/endpoint.ts'
import { bucketPath, type JsonReply, jsonReplyOf } from '../transport/http.ts'
import type { Failure, Fields, Mode } from '../operations.ts'
import { clock } from '../time.ts'
import type { Topology } from '../routing/topology.ts'
import type { BucketFacts } from '../retries/write-guard.ts'

const BUCKETS_MAX = 4096
const FRESH_MS = 30_000
const RETRY_MS = 1000
const LOOKUP_TIMEOUT_MS = 3000
/** The share of its timeout that a bucket's first call may spend waiting for the settings. */
const WAIT_SHARE = 0.1

export interface KnownSettings {
  readonly n: number
  /** The default R and W, as the node reports them. */
  readonly r: unknown
  readonly w: unknown
  /** Whether the mode is `siblings` or `lww`. */
  readonly keepsVersions: boolean
  readonly isLww: boolean
  readonly isAtomic: boolean
  readonly evicts: boolean
  readonly hasTtl: boolean
  readonly localCacheMs: number
}

interface Cached extends BucketFacts {
  settings: KnownSettings | undefined
  mode: Mode | undefined
  lookUpAt: number
  /** The size limit in the header `Quorate-Combines`. Undefined until a lookup begins, and null until one succeeds. */
  combines?: number | null
  /** The first lookup, while it is in progress. */
  first: Promise<void> | null
}

export class SettingsCache {
  readonly #topology: Topology
  readonly #buckets = new Map<string, Cached>()

  constructor(topology: Topology) {
    this.#topology = topology
  }

  known(bucket: string): KnownSettings | undefined {
    return this.#buckets.get(bucket)?.settings
  }

  /** The mode that writes should expect. Undefined for `siblings`, which a deleted bucket has too. */
  modeOf(bucket: string): Mode | undefined {
    return this.#buckets.get(bucket)?.mode
  }

  /** Records the mode that a node's refusal reports for a recreated bucket. */
  noteMode(bucket: string, mode: unknown): void {
    const cached = this.#buckets.get(bucket)
    if (cached === undefined) return
    cached.mode = nonDefaultMode(mode)
    cached.lookUpAt = 0
  }

  /**
   * The nodes' size limit for a value in a combined write, or null if writes cannot be combined. Only a lookup returns
   * it, so this starts one if the settings came from another response.
   */
  combinedValueBytesMax(bucket: string): number | null {
    const cached = this.#buckets.get(bucket)
    if (cached !== undefined && cached.combines === undefined) void this.#lookUp(bucket, cached)
    return cached?.combines ?? null
  }

  factsOf(bucket: string): BucketFacts | undefined {
    return this.#buckets.get(bucket)
  }

  noteCombiningRefused(bucket: string): void {
    const cached = this.#buckets.get(bucket)
    if (cached !== undefined) cached.combines = null
  }

  /** Looks the settings up if that is due. Returns a promise only if the call should wait for them. */
  prepare(bucket: string, call: Call): Promise<void> | null {
    let cached = this.#buckets.get(bucket)
    if (cached === undefined) {
      const added = (cached = this.#add(bucket))
      added.first = this.#lookUp(bucket, added).then(() => void (added.first = null))
    } else if (clock.now() >= cached.lookUpAt) void this.#lookUp(bucket, cached)
    return cached.first && call.pause(call.timeoutMs * WAIT_SHARE, [cached.first])
  }

  /**
   * Takes the settings from a response, and resolves when the bucket's ring is loaded too. `headers` are those of a recent
   * lookup, if the caller has made one.
   */
  async learn(bucket: string, json: Fields, headers?: JsonReply['headers']): Promise<void> {
    const cached = this.#add(bucket)
    if (headers !== undefined) this.#storeHedging(cached, headers)
    // Safe retries need the headers of a lookup. Its settings are not stored, because they may be older than these.
    if (json['conflict'] === 'atomic' || headers === undefined)
      cached.first = this.#loadHeaders(bucket, cached).then((loaded) => {
        if (loaded === null) cached.lookUpAt = clock.now() + RETRY_MS
        cached.first = null
      })
    await this.#store(cached, json)
  }

  /** Loads the settings from one node now. Returns a failure only if a retry or another token may fix it. */
  async load(bucket: string, endpoint: Endpoint, timeoutMs: number): Promise<Failure | null> {
    const reply = jsonReplyOf(await endpoint.send({ method: 'GET', path: bucketPath(bucket) }, timeoutMs))
    if (reply.ok) void this.learn(bucket, reply.json, reply.headers)
    return reply.ok || (reply.fault === 'request' && reply.code !== 'unauthenticated') ? null : reply
  }

  /** Records whether a receipt shows an atomic bucket, because the bucket may have been created or deleted since the lookup. */
  noteAtomic(bucket: string, isAtomic: boolean): void {
    const cached = this.#buckets.get(bucket)
    if (cached?.settings === undefined || cached.settings.isAtomic === isAtomic) return
    cached.settings = { ...cached.settings, isAtomic }
    if (isAtomic) cached.mode = 'atomic'
    cached.lookUpAt = 0
  }

  forget(bucket?: string): void {
    if (bucket === undefined) this.#buckets.clear()
    else this.#buckets.delete(bucket)
  }

  #add(bucket: string): Cached {
    if (this.#buckets.size >= BUCKETS_MAX) this.#buckets.clear()
    const { mode, hedgeGeneration, hasFences } = this.#buckets.get(bucket) ?? {}
    const cached = { settings: undefined, mode, hedgeGeneration, hasFences, lookUpAt: 0, first: null }
    this.#buckets.set(bucket, cached)
    return cached
  }

  async #lookUp(bucket: string, cached: Cached): Promise<void> {
    cached.lookUpAt = clock.now() + RETRY_MS
    cached.combines ??= null
    const json = await this.#loadHeaders(bucket, cached)
    if (json !== null) await this.#store(cached, json)
  }

  /** Stores what the headers of a bucket say, and returns its settings. Null if the request fails. */
  async #loadHeaders(bucket: string, cached: Cached): Promise<Fields | null> {
    const topology = this.#topology
    let endpoint = topology.choose(null, [], clock.now())
    if (endpoint === null && topology.probes.length > 0) {
      await Promise.race(topology.probes)
      endpoint = topology.choose(null, [], clock.now())
    }
    if (endpoint === null) return null
    const reply = await topology.lookUp(endpoint, bucketPath(bucket), LOOKUP_TIMEOUT_MS)
    if (!reply.ok) return null
    cached.combines = Number(reply.headers['quorate-combines']) || null
    this.#storeHedging(cached, reply.headers)
    return reply.json
  }

  #storeHedging(cached: Cached, headers: JsonReply['headers']): void {
    const generation = Number(headers['quorate-generation'])
    cached.hedgeGeneration = generation >= 0 ? generation : undefined
    const nodeMs = Number(headers['quorate-fences'])
    cached.hasFences = nodeMs > 0
    if (cached.hasFences) this.#topology.fences.setTime(nodeMs, clock.now())
  }

  async #store(cached: Cached, { n, r, w, conflict, eviction, ttlSeconds, localCacheMs }: Fields): Promise<void> {
    if (typeof n !== 'number') return
    cached.settings = {
      n,
      r,
      w,
      keepsVersions: conflict === 'siblings' || conflict === 'lww',
      isLww: conflict === 'lww',
      isAtomic: conflict === 'atomic',
      evicts: eviction === true,
      hasTtl: typeof ttlSeconds === 'number',
      localCacheMs: Number(localCacheMs ?? 0),
    }
    cached.mode = nonDefaultMode(conflict) ?? cached.mode
    cached.lookUpAt = clock.now() + FRESH_MS
    await this.#topology.loadRing(n)
  }
}

function nonDefaultMode(mode: unknown): Mode | undefined {
  return typeof mode === 'string' && mode !== 'siblings' ? (mode as Mode) : undefined
}

export function isMajority(level: unknown, n: number): boolean {
  return level === 'quorum' || level === 'all' || (typeof level === 'number' && 2 * level > n)
}

export function needsAllReplicas(level: unknown, n: number): boolean {
  return n === 1 || level === 'all' || level === n || (level === 'quorum' && n === 2)
}
