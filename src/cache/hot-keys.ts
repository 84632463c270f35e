// Stands in front of the key coordinator. It counts every request, and handles the reads of a frequently requested key
// more cheaply: from the local cache if the bucket allows it, or else in a shared fan-out that picks its replicas at
// random. Reads of other keys pass through unchanged. Buckets are named by their stored names.

import type {
  GetManyOptions,
  GetOptions,
  GetOutcome,
  KeyOptions,
  Many,
  PutManyOptions,
} from '../coordinator/operations.ts'
import { planFor } from '../coordinator/plan.ts'
import { bucketNameOf } from '../core/bucket-generation.ts'
import { type ClusterView, NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import type { Clock } from '../ports/clock.ts'
import type { KeyRate } from '../protocol/messages.ts'
import { KeySketch, NAMES_MAX } from './key-sketch.ts'
import { LocalCache, type Validity } from './local-cache.ts'
import { ReadCoalescer } from './read-coalescer.ts'
import { answerFor, idOf } from './shared-answer.ts'

export interface HotKeysDeps {
  readonly clock: Clock
  /** The time by which this node judges expiry, in Unix milliseconds. */
  readonly nowMs: () => number
  readonly clusterView: () => ClusterView | null
  readonly notServing: () => string | null
  readonly read: (options: GetOptions) => Promise<GetOutcome>
  readonly hedgeMs: number
  /** The node's memory budget. */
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

/** The requests through this node, within the sketch's window, from which on a key's reads are coalesced. */
const SHARED_REQUESTS_MIN = 4
/** Likewise for a key to count as hot, which spreads its reads and admits it to the local cache. */
const HOT_REQUESTS_MIN = 16
/** A read that follows the key's previous request by more than this is unlikely to overlap another, so it goes alone. */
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
    const requests = this.#sketch.count(options.bucket, options.key, 'read', options.times)
    if (requests < SHARED_REQUESTS_MIN) return this.#deps.read(options)
    const validity = requests < HOT_REQUESTS_MIN ? null : this.#validityOf(options)
    if (validity === null && this.#sketch.gapMs <= SHARED_GAP_MS_MAX) return this.#coalescer.get(options)
    if (validity === null) return this.#deps.read(requests < HOT_REQUESTS_MIN ? options : { ...options, spread: true })
    const cached = this.#cache.get(idOf(options), validity.settingsVersion)
    const answer = cached && answerFor(cached, options.context)
    if (answer === null) return options.context && !cached ? this.#fillFor(options) : this.#coalescer.get(options)
    this.#hits++
    return Promise.resolve(answer)
  }

  /**
   * Counts a read of each key. Returns the keys with null in place of those that `get` serves better than a bulk read:
   * from the local cache, or together with other callers' reads.
   */
  countReads(options: GetManyOptions): (string | null)[] {
    const isCached = this.#validityOf(options) !== null
    return options.keys.map((key) => {
      const isHot = this.#sketch.count(options.bucket, key, 'read') >= HOT_REQUESTS_MIN
      return isHot && (isCached || this.#sketch.gapMs <= FAN_OUT_GAP_MS) ? null : key
    })
  }

  /** Like `writing`, for several keys. Only the writes that were started are counted. */
  async writeMany<Outcome>(options: PutManyOptions, run: () => Promise<Many<Outcome>>): Promise<Many<Outcome>> {
    const { bucket, entries } = options
    try {
      const many = await run()
      entries.forEach(({ key }, at) => many.outcomes[at] && this.#sketch.count(bucket, key, 'write'))
      return many
    } finally {
      if (!this.#cache.isIdle) for (const { key } of entries) this.#cache.drop(idOf({ bucket, key }))
    }
  }

  /** Wraps an operation that may change its key. Every such operation must be wrapped, or the local cache outlives it. */
  writing<Options extends KeyOptions, Outcome>(
    run: (options: Options) => Promise<Outcome>,
  ): (options: Options) => Promise<Outcome> {
    return async (options) => {
      this.#sketch.count(options.bucket, options.key, 'write')
      try {
        return await run(options)
      } finally {
        if (!this.#cache.isIdle) this.#cache.drop(idOf(options))
      }
    }
  }

  /** Frees memory only: the bucket's next generation has another stored name, so these answers are out of reach. */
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

  /** Reads without the caller's context first, because only such an answer can be kept for other callers. */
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

  /** Null unless the read may use the local cache. An explanation is about replicas, so such a read asks them. */
  #validityOf({ bucket, r, w, explain }: Omit<GetOptions, 'key'>): Validity | null {
    const inForce = this.#deps.clusterView()?.settingsOf(bucket)
    if (!inForce?.settings.localCacheMs || inForce.version === NOT_FINALIZED || explain) return null
    const { settings, version } = inForce
    const level = r ?? settings.r
    // A read ignores W, except that the coordinator refuses one that cannot be met.
    const mayBeRefused = typeof w === 'number' && w !== 1
    if ((level !== 1 && level !== 'one') || mayBeRefused || this.#deps.notServing() !== null) return null
    return { bucket, settingsVersion: version, ageMsMax: settings.localCacheMs }
  }

  /** Whether this node's own replica suffices for the read, so that waiting would save nothing. */
  #isLocal(options: GetOptions): boolean {
    const clusterView = this.#deps.clusterView()
    const plan = clusterView && planFor(clusterView, options, 0)
    return plan === null || 'badQuorum' in plan || (plan.r === 1 && plan.primaries.includes(plan.self))
  }
}
