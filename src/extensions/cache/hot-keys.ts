// Makes reads of hot keys cheaper. It counts every request on its way to the key coordinator. A read of a frequently
// requested key is answered from the local cache if the bucket allows it, or else shares a fan-out to randomly chosen
// replicas with other reads. Reads of other keys pass through unchanged. Buckets are named by their stored names.

import { optionsAt, type WriteCall } from '../../dynamo/coordinator/calls.ts'
import type { GetOptions, GetOutcome } from '../../dynamo/coordinator/operations.ts'
import { planFor } from '../../dynamo/coordinator/plan.ts'
import { bucketNameOf } from '../../core/bucket-generation.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { idOf } from '../../core/ring/partition.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { KeyRate } from '../../support/protocol/status-messages.ts'
import { KeySketch, NAMES_MAX } from './key-sketch.ts'
import { LocalCache, type Validity } from './local-cache.ts'
import { ReadCoalescer } from './read-coalescer.ts'
import { answerFor, bypassesLocalCache } from './shared-answer.ts'

/** The most keys that one member contributes to the cluster's report of hot keys. */
export const KEYS_PER_MEMBER_MAX = 512

export interface HotKeysDeps {
  readonly clock: Clock
  /** The current time for expiry checks, in Unix milliseconds. */
  readonly nowMs: () => number
  readonly clusterView: () => ClusterView | null
  readonly notServing: () => string | null
  /** Whether this node has been away. Its copies of hot keys may then be as stale as its replica. */
  readonly isCatchingUp: () => boolean
  readonly read: (options: GetOptions) => Promise<GetOutcome>
  readonly hedgeMs: number
  readonly memoryBytesMax: number
}

export interface HotKeyStats {
  /** The number of keys that are hot on this node. */
  readonly keys: number
  readonly hottestPerSecond: number
  readonly coalescedReads: number
  readonly localCacheHits: number
  readonly localCacheBytes: number
}

/** A key's reads are coalesced once it has had this many requests through this node within the sketch's window. */
const SHARED_REQUESTS_MIN = 4
/** With this many requests a key is hot: its fan-outs ask random replicas, and it may enter the local cache. */
const HOT_REQUESTS_MIN = 16
/**
 * A read that comes more than this long after the key's previous request is unlikely to overlap another, so it is not
 * coalesced.
 */
const SHARED_GAP_MS_MAX = 50
const FAN_OUT_GAP_MS = 2
const LOCAL_CACHE = { bytesMax: 32 << 20, memoryShareMax: 1 / 64 }

export class HotKeys {
  readonly #deps: HotKeysDeps
  readonly #sketch: KeySketch
  readonly #coalescer: ReadCoalescer
  readonly #cache: LocalCache
  #hits = 0

  constructor(deps: HotKeysDeps) {
    const { clock, nowMs } = deps
    this.#deps = deps
    this.#sketch = new KeySketch(clock)
    const bytesMax = Math.min(LOCAL_CACHE.bytesMax, deps.memoryBytesMax * LOCAL_CACHE.memoryShareMax)
    this.#cache = new LocalCache({ bytesMax, monotonic: () => clock.monotonic(), nowMs })
    this.#coalescer = new ReadCoalescer({
      clock,
      read: (options) => this.#fanOut(options),
      waitMsMax: deps.hedgeMs,
      gapMsOf: (options) => (this.#isLocal(options) ? 0 : FAN_OUT_GAP_MS),
    })
  }

  get(options: GetOptions): Promise<GetOutcome> {
    return this.share(options, options.key, true) ?? this.#deps.read(options)
  }

  /**
   * Counts a read, and serves it if the key is hot enough. Returns null if the caller should run an ordinary read.
   * `isAlone` says that it is the only operation of its batch.
   */
  share(given: GetOptions, key: string, isAlone: boolean, now?: number): Promise<GetOutcome> | null {
    if (given.times === 0) return null
    const requests = this.#sketch.count(given.bucket, key, 'read', given.times, now)
    if (requests < SHARED_REQUESTS_MIN) return null
    const isHot = requests >= HOT_REQUESTS_MIN
    const validity = isHot ? this.#validityOf(given) : null
    // A read in a batch is already cheap. Coalescing it pays only if other reads are certain to join the fan-out.
    const { gapMs } = this.#sketch
    const isCoalesced = isAlone ? gapMs <= SHARED_GAP_MS_MAX : isHot && gapMs <= FAN_OUT_GAP_MS
    if (validity === null && !isCoalesced) return null
    const options = key === given.key ? given : { ...given, key }
    return validity === null ? this.#coalescer.get(options) : this.#throughLocalCache(options, validity)
  }

  #throughLocalCache(options: GetOptions, validity: Validity): Promise<GetOutcome> {
    const cached = this.#cache.get(idOf(options), validity.settingsVersion)
    const answer = cached && answerFor(cached, options.context)
    if (answer === null) return options.context && !cached ? this.#fillFor(options) : this.#coalescer.get(options)
    this.#hits++
    return Promise.resolve(answer)
  }

  countWrites({ options, items }: WriteCall, now: number): void {
    for (const { key } of items ?? [options]) this.#sketch.count(options.bucket, key, 'write', 1, now)
  }

  /** Counts each key of a transaction. `isRead` tells those that it only reads. */
  countTransaction(bucket: string, keys: readonly string[], isRead: (key: string) => boolean, now: number): void {
    for (const key of keys) this.#sketch.count(bucket, key, isRead(key) ? 'read' : 'write', 1, now)
  }

  /** Drops the key from the local cache. Call before answering the writer, so that its next read sees the write. */
  writeEnded(call: WriteCall, at: number): void {
    if (!this.#cache.isIdle) this.#cache.drop(idOf(optionsAt(call, at)))
  }

  /**
   * Drops the bucket's cached answers, which only frees memory. The bucket's next generation has another stored name,
   * so it could not see these entries anyway.
   */
  bucketDeleted(bucket: string): void {
    this.#cache.dropBuckets((stored) => bucketNameOf(stored) === bucket)
  }

  /** The keys most requested through this node, hottest first. */
  hottest(limit: number): KeyRate[] {
    return this.#sketch.hottest(limit).map(({ requests: _, ...rate }) => rate)
  }

  get stats(): HotKeyStats {
    const hottest = this.#sketch.hottest(NAMES_MAX)
    return {
      keys: hottest.filter(({ requests }) => requests >= HOT_REQUESTS_MIN).length,
      hottestPerSecond: (hottest[0]?.readsPerSecond ?? 0) + (hottest[0]?.writesPerSecond ?? 0),
      coalescedReads: this.#coalescer.coalesced,
      localCacheHits: this.#hits,
      localCacheBytes: this.#cache.bytes,
    }
  }

  /** Reads without the caller's context first, because only such an answer can be cached for other callers. */
  async #fillFor(options: GetOptions): Promise<GetOutcome> {
    const { clock } = this.#deps
    const { context, ...plain } = options
    const deadlineAt = clock.monotonic() + options.timeoutMs
    const outcome = await this.#coalescer.get(plain)
    if (outcome.type !== 'found' && outcome.type !== 'not-found') return outcome
    return answerFor(outcome, context) ?? this.#coalescer.get({ ...options, timeoutMs: deadlineAt - clock.monotonic() })
  }

  #fanOut(options: GetOptions): Promise<GetOutcome> {
    if (this.#sketch.count(options.bucket, options.key, 'read', 0) < HOT_REQUESTS_MIN) return this.#deps.read(options)
    const read = (): Promise<GetOutcome> => this.#deps.read({ ...options, spread: true })
    const validity = options.context ? null : this.#validityOf(options)
    return validity === null ? read() : this.#cache.fill(idOf(options), validity, read)
  }

  /** The conditions for serving the read from the local cache, or null if it may not be. */
  #validityOf(options: Omit<GetOptions, 'key'>): Validity | null {
    const { bucket, r, w } = options
    const inForce = this.#deps.clusterView()?.settingsOf(bucket)
    if (!inForce?.settings.localCacheMs || inForce.version === NOT_FINALIZED || bypassesLocalCache(options)) return null
    const { settings, version } = inForce
    const level = r ?? settings.r
    // A read ignores W, except that the coordinator refuses one that cannot be met.
    const mayBeRefused = typeof w === 'number' && w !== 1
    const readsOne = level === 1 || level === 'one'
    if (!readsOne || mayBeRefused || this.#deps.notServing() !== null || this.#deps.isCatchingUp()) return null
    return { bucket, settingsVersion: version, ageMsMax: settings.localCacheMs }
  }

  /** Whether this node's own replica can answer the read, so that coalescing would save nothing. */
  #isLocal(options: GetOptions): boolean {
    const clusterView = this.#deps.clusterView()
    const plan = clusterView && planFor(clusterView, options, 0)
    return (
      plan === null ||
      'badQuorum' in plan ||
      (plan.r === 1 && plan.primaries.includes(plan.self) && !this.#deps.isCatchingUp())
    )
  }
}
