// A single in-memory node for HTTP tests. It follows the causal rules that clients can observe (blind writes create
// siblings, and a context supersedes the versions that it covers), and lets a test inject any outcome.

import { createHmac } from 'node:crypto'
import { type CausalContext, SEAL_CHARS, sealContext, type Sealer } from '../../src/core/causality/context-token.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import { compareDots, formatDot } from '../../src/core/causality/dot.ts'
import { hybridFromMs, HybridClock, type HybridTime } from '../../src/core/causality/hybrid-clock.ts'
import { isLive, type Version } from '../../src/core/causality/version.ts'
import type { Change } from '../../src/core/membership/changes.ts'
import { type BucketSettings, DEFAULT_BUCKET, type Level } from '../../src/core/membership/bucket-settings.ts'
import type {
  ExecuteOptions,
  ExecuteOutcome,
  DeleteOptions,
  DeleteOutcome,
  ExplainEntry,
  Failure,
  GetOptions,
  GetOutcome,
  KeyOptions,
  ListOptions,
  ListOutcome,
  PutOptions,
  PutOutcome,
  IncrementOptions,
  IncrementOutcome,
  UpdateOptions,
  UpdateOutcome,
  Receipt,
  TouchOptions,
  TouchOutcome,
} from '../../src/coordinator/operations.ts'
import { type Call, type Coordinator, singlesOf } from '../../src/coordinator/calls.ts'
import { answer } from '../../src/core/receiver.ts'
import type {
  AllBuckets,
  BucketOutcome,
  BucketState,
  DeleteBucketOutcome,
  DevLinks,
  MembersOutcome,
  NodeApi,
  Readiness,
} from '../../src/node/api.ts'
import type { KeyPlacement, RepairOutcome, RepairStatus } from '../../src/schemas/status.ts'

const ACTOR = '0123456789abcdef'
const NAMES = ['node-0', 'node-1', 'node-2']
const CLUSTER = '6f1c8c1e-0d6b-4c63-9d43-1f0c9d1f7a11'

interface Held {
  versions: Version[]
  seen: DotSet
  timestamp: HybridTime
}

type ChangesOptions = Parameters<NodeApi['changes']>[0]
type ChangesOutcome = Awaited<ReturnType<NodeApi['changes']>>

const bucketOf = (id: string): string => (JSON.parse(id) as [string, string])[0]

export class FakeNode implements NodeApi, Coordinator {
  readonly name = 'node-0'
  readonly version = '0.1.0-test'
  readonly coordinator: Coordinator = this
  /** The requested membership changes. Each entry starts with whether the change was applied or only planned. */
  readonly changed: (readonly [boolean, ...(readonly Change[])])[] = []
  clusterId: string | null = CLUSTER
  isRecovered = true
  ready: Readiness = { ready: true }
  now: number = Date.UTC(2030, 0, 2, 3, 4, 5, 678)
  /** While one of these is set, operations of that type return it. */
  nextGet: GetOutcome | null = null
  nextPut: PutOutcome | null = null
  nextDelete: DeleteOutcome | null = null
  nextList: ListOutcome | null = null
  nextChanges: ChangesOutcome | null = null
  lastChanges: ChangesOptions | null = null
  readonly away: Set<string> = new Set()
  nextBucket: BucketOutcome | null = null
  nextBucketDeletion: DeleteBucketOutcome | null = null
  throwNext: Error | null = null
  /** The options of all operations, newest first. */
  readonly asked: (GetOptions | PutOptions | DeleteOptions | ListOptions)[] = []
  /** The members' client addresses, in order. A member without one gets a closed port. */
  clientAddresses: readonly string[] = []
  links: DevLinks | null = null
  devLinks: ((links: DevLinks) => void) | null = (links) => {
    this.links = links
  }
  readonly sealer: Sealer = {
    seal: (bucket, key, payload) =>
      createHmac('sha256', 'fake')
        .update(JSON.stringify([this.clusterId, bucket, key, payload]))
        .digest('base64url')
        .slice(0, SEAL_CHARS),
    verify: (bucket, key, payload, seal) => this.sealer.seal(bucket, key, payload) === seal,
  }
  readonly #keys = new Map<string, Held>()
  readonly #buckets = new Map<string, BucketSettings>()
  readonly #clock = new HybridClock()
  readonly #idempotentWrites = new Map<string, { readonly body: string; readonly outcome: PutOutcome }>()
  #counter = 0
  /** The buckets and keys of all changes. A cursor of the feed is an index into it. */
  readonly #log: (readonly [string, string])[] = []
  readonly #watches = new Map<(outcome: GetOutcome) => void, { id: string; last?: string }>()
  readonly #waitingFeeds = new Set<() => void>()

  /** The open watches, and the calls of `changes` that wait. */
  get watchers(): number {
    return this.#watches.size + this.#waitingFeeds.size
  }

  /** Tells watches and feeds that the key may have changed. */
  notify(bucket: string, key: string): void {
    this.#log.push([bucket, key])
    setImmediate(() => {
      void this.#tell(bucket, key, [...this.#watches.keys()])
      for (const wake of this.#waitingFeeds) wake()
    })
  }

  watch({ bucket, key }: { bucket: string; key: string }, listener: (outcome: GetOutcome) => void): () => void {
    this.#watches.set(listener, { id: JSON.stringify([bucket, key]) })
    void this.#tell(bucket, key, [listener])
    return () => void this.#watches.delete(listener)
  }

  async #tell(bucket: string, key: string, listeners: readonly ((outcome: GetOutcome) => void)[]): Promise<void> {
    const id = JSON.stringify([bucket, key])
    if (!listeners.some((listener) => this.#watches.get(listener)?.id === id)) return
    const outcome = await this.get({ bucket, key, timeoutMs: 1000 })
    const state = outcome.type === 'found' ? outcome.etag : outcome.type
    for (const listener of listeners) {
      const watch = this.#watches.get(listener)
      if (watch?.id !== id || watch.last === state) continue
      watch.last = state
      listener(outcome)
    }
  }

  async changes(options: ChangesOptions): Promise<ChangesOutcome> {
    const { bucket, cursor, prefix, limit, waitMs, signal } = (this.lastChanges = options)
    if (this.nextChanges !== null) return this.nextChanges
    if (this.getBucket(bucket).settings.changesSeconds === 0) return { type: 'no-feed' }
    let at = cursor === 'now' ? this.#log.length : Number(cursor)
    if (!Number.isInteger(at)) return { type: 'bad-cursor' }
    if (at === this.#log.length && waitMs > 0 && !signal.aborted) {
      const { promise, resolve } = Promise.withResolvers<void>()
      const timer = setTimeout(resolve, waitMs)
      signal.addEventListener('abort', resolve)
      this.#waitingFeeds.add(resolve)
      await promise
      this.#waitingFeeds.delete(resolve)
      signal.removeEventListener('abort', resolve)
      clearTimeout(timer)
    }
    const keys = new Set<string>()
    for (; at < this.#log.length && keys.size < limit; at++) {
      const [changedBucket, key = ''] = this.#log[at] ?? []
      if (changedBucket === bucket && key.startsWith(prefix)) keys.add(key)
    }
    const changes = []
    for (const key of keys) {
      const outcome = await this.get({ bucket, key, timeoutMs: 1000 })
      if (outcome.type !== 'found' && outcome.type !== 'not-found') return { ...outcome, key }
      changes.push({ key, outcome })
    }
    return { type: 'changes', changes, cursor: String(at), more: at < this.#log.length }
  }

  #held(bucket: string, key: string): Held {
    const id = JSON.stringify([bucket, key])
    let held = this.#keys.get(id)
    if (held === undefined) {
      held = { versions: [], seen: DotSet.empty(), timestamp: 0 }
      this.#keys.set(id, held)
    }
    return held
  }

  #live(held: Held): Version[] {
    return held.versions.filter((version) => isLive(version, this.now))
  }

  #begin(options: GetOptions | PutOptions | DeleteOptions | ListOptions): void {
    this.asked.unshift(options)
    const error = this.throwNext
    this.throwNext = null
    if (error !== null) throw error
  }

  #receipt(options: KeyOptions, level: Level, more: Partial<Receipt> = {}): Receipt {
    const required = level === 'one' ? 1 : level === 'quorum' ? 2 : level === 'all' ? 3 : level
    const { ring } = this.place(options.bucket, options.key)
    return { n: 3, required, replied: 3, hinted: 0, durable: 0, guarantee: 'strict', node: this.name, ring, ...more }
  }

  #reported(options: KeyOptions, receipt: Receipt): { receipt: Receipt; explain?: ExplainEntry[] } {
    if (options.explain !== true) return { receipt }
    return {
      receipt,
      explain: NAMES.map((node) => ({
        node,
        role: 'home',
        answer: 'stored',
        versions: [`${ACTOR}-1`],
        elapsedMs: 0.25,
      })),
    }
  }

  #etag(versions: readonly Version[]): string {
    return versions.map((version) => formatDot(version.dot)).join('+')
  }

  get(options: GetOptions): Promise<GetOutcome> {
    this.#begin(options)
    if (this.nextGet !== null) return Promise.resolve(this.nextGet)
    const level = options.r ?? 'quorum'
    const reported = this.#reported(options, this.#receipt(options, level))
    if (typeof level === 'number' && level > 3)
      return Promise.resolve({ type: 'bad-quorum', detail: `R=${level} of 3`, ...reported })
    const held = this.#held(options.bucket, options.key)
    if (options.context !== undefined && !options.context.seen.isSubsetOf(held.seen)) {
      return Promise.resolve({ type: 'context-not-reached', ...reported })
    }
    const versions = this.#live(held)
    const context = this.#context(held)
    if (versions.length === 0) {
      return Promise.resolve({ type: 'not-found', context: held.seen.isEmpty ? null : context, ...reported })
    }
    return Promise.resolve({ type: 'found', versions, context, etag: this.#etag(versions), ...reported })
  }

  #context(held: Held): CausalContext {
    return { seen: held.seen.clone(), timestamp: held.timestamp, tokenTombstones: [] }
  }

  put(options: PutOptions): Promise<PutOutcome> {
    this.#begin(options)
    if (this.nextPut !== null) return Promise.resolve(this.nextPut)
    const level = options.w ?? 'quorum'
    const reported = this.#reported(options, this.#receipt(options, level, { durable: 3 }))
    if (typeof level === 'number' && level > 3)
      return Promise.resolve({ type: 'bad-quorum', detail: `W=${level} of 3`, ...reported })
    const body = Buffer.from(options.content.bytes).toString('latin1')
    if (options.idempotencyKey !== undefined) {
      const known = this.#idempotentWrites.get(JSON.stringify([options.bucket, options.key, options.idempotencyKey]))
      if (known !== undefined) {
        return Promise.resolve(known.body === body ? known.outcome : { type: 'idempotency-mismatch', ...reported })
      }
    }
    const held = this.#held(options.bucket, options.key)
    const before = this.#live(held)
    const guarded = this.#guard(options, before)
    if (guarded !== null) return Promise.resolve({ type: 'precondition-failed', etag: guarded.etag, ...reported })
    const { context } = options
    const readsFirst = options.precondition !== undefined || context === 'latest'
    const past = readsFirst ? held.seen.clone() : (context?.seen ?? DotSet.empty())
    const dot = { actor: ACTOR, counter: ++this.#counter }
    const timestamp = this.#clock.tick(this.now, held.timestamp)
    const after = { seen: past.clone(), timestamp, tokenTombstones: [] }
    after.seen.add(dot)
    if (sealContext(after, options.bucket, options.key, this.sealer) === null)
      return Promise.resolve({ type: 'context-too-large', ...reported })
    const deadlineMs = options.expiresAtMs ?? (typeof options.ttlMs === 'number' ? this.now + options.ttlMs : null)
    held.versions = held.versions.filter((version) => !past.has(version.dot))
    held.versions.push({ dot, timestamp, expiresAtMs: deadlineMs, token: null, content: options.content })
    held.versions.sort((a, b) => compareDots(a.dot, b.dot))
    held.seen.addAll(after.seen)
    held.timestamp = timestamp
    this.notify(options.bucket, options.key)
    const live = this.#live(held)
    const outcome: PutOutcome = {
      type: 'stored',
      created: before.length === 0,
      context: after,
      version: dot,
      siblings: live.length,
      etag: live.length === 1 ? this.#etag(live) : null,
      ...(options.returnRepresentation === true && { representation: live }),
      ...reported,
    }
    if (options.idempotencyKey !== undefined) {
      this.#idempotentWrites.set(JSON.stringify([options.bucket, options.key, options.idempotencyKey]), {
        body,
        outcome,
      })
    }
    return Promise.resolve(outcome)
  }

  /** Returns the current ETag if the precondition fails, or null if it holds. */
  #guard(
    { precondition }: PutOptions | DeleteOptions,
    live: readonly Version[],
  ): { readonly etag: string | null } | null {
    if (precondition === undefined) return null
    const etag = live.length === 0 ? null : this.#etag(live)
    const holds =
      precondition.type === 'none'
        ? etag === null
        : etag !== null && (precondition.etags === '*' || precondition.etags.includes(etag))
    return holds ? null : { etag }
  }

  update(options: UpdateOptions): Promise<UpdateOutcome> {
    this.#begin(options)
    const { conflict } = this.getBucket(options.bucket).settings
    const reported = this.#reported(options, this.#receipt(options, 'quorum', { durable: 0 }))
    return Promise.resolve({ type: 'update-unsupported', conflict, ...reported })
  }

  execute(options: ExecuteOptions): Promise<ExecuteOutcome> {
    this.#begin(options)
    return Promise.resolve({ type: 'not-atomic', conflict: this.getBucket(options.bucket).settings.conflict })
  }

  increment(options: IncrementOptions): Promise<IncrementOutcome> {
    this.#begin(options)
    const reported = this.#reported(options, this.#receipt(options, 'quorum', { durable: 3 }))
    const { conflict } = this.getBucket(options.bucket).settings
    if (conflict !== 'atomic') return Promise.resolve({ type: 'increment-unsupported', conflict, ...reported })
    return Promise.resolve({
      type: 'incremented',
      value: options.by,
      etag: null,
      expiresAtMs: null,
      revision: 7,
      ...reported,
    })
  }

  readonly largestValueBytes = 1 << 20
  readonly endOfTurn = (flush: () => void): void => queueMicrotask(flush)

  readonly run = (calls: readonly Call[]): void => {
    for (const call of calls.flatMap(singlesOf))
      answer(call, Promise.try(() => this[call.method](call.options as never)) as never)
  }

  /** The fake has no bucket with eviction. */
  leaseRead(options: GetOptions): Promise<Failure> {
    this.#begin(options)
    return Promise.resolve({ type: 'lease-unsupported', receipt: this.#receipt(options, options.r ?? 'quorum', {}) })
  }

  renewLease(options: GetOptions): Promise<Failure> {
    return this.leaseRead(options)
  }

  touch(options: TouchOptions): Promise<TouchOutcome> {
    this.#begin(options)
    const reported = this.#reported(options, this.#receipt(options, options.w ?? 'quorum', { durable: 3 }))
    const { conflict } = this.getBucket(options.bucket).settings
    if (conflict !== 'lww') return Promise.resolve({ type: 'touch-unsupported', conflict, ...reported })
    const held = this.#held(options.bucket, options.key)
    const live = this.#live(held)
    const [version] = live
    if (version === undefined) return Promise.resolve({ type: 'not-found', context: null, ...reported })
    const guarded = this.#guard(options, live)
    if (guarded !== null) return Promise.resolve({ type: 'precondition-failed', etag: guarded.etag, ...reported })
    const expiresAtMs = options.expiresAtMs ?? (options.ttlMs === null ? null : this.now + options.ttlMs)
    held.versions = live.map((one) => ({ ...one, expiresAtMs }))
    const touched = { version: version.dot, etag: this.#etag(live), expiresAtMs, context: this.#context(held) }
    return Promise.resolve({ type: 'touched', ...touched, ...reported })
  }

  delete(options: DeleteOptions): Promise<DeleteOutcome> {
    this.#begin(options)
    if (this.nextDelete !== null) return Promise.resolve(this.nextDelete)
    const held = this.#held(options.bucket, options.key)
    const live = this.#live(held)
    const receipt = this.#receipt(options, options.w ?? 'quorum', { durable: 3 })
    const guarded = this.#guard(options, live)
    if (guarded !== null)
      return Promise.resolve({ type: 'precondition-failed', etag: guarded.etag, ...this.#reported(options, receipt) })
    const context = options.context ?? 'latest'
    const past = context !== 'latest' && options.precondition === undefined ? context.seen : held.seen.clone()
    const superseded = live.filter((version) => past.has(version.dot)).length
    const reported = this.#reported(options, { ...receipt, superseded })
    if (superseded === 0) {
      return Promise.resolve({
        type: 'deleted',
        version: null,
        context: held.seen.isEmpty ? null : this.#context(held),
        ...reported,
      })
    }
    const dot = { actor: ACTOR, counter: ++this.#counter }
    held.versions = held.versions.filter((version) => !past.has(version.dot))
    held.seen.add(dot)
    this.notify(options.bucket, options.key)
    held.timestamp = this.#clock.tick(this.now, held.timestamp)
    const seen = past.clone()
    seen.add(dot)
    return Promise.resolve({
      type: 'deleted',
      version: dot,
      context: { seen, timestamp: held.timestamp, tokenTombstones: [] },
      ...reported,
    })
  }

  list(options: ListOptions): Promise<ListOutcome> {
    this.#begin(options)
    if (this.nextList !== null) return Promise.resolve(this.nextList)
    const { order, start: first = '', end } = options
    if (order !== undefined && !this.getBucket(options.bucket).settings.ordered)
      return Promise.resolve({ type: 'not-ordered' })
    const all: string[] = []
    for (const [id, held] of this.#keys) {
      const [bucket, key] = JSON.parse(id) as [string, string]
      if (key < first || (end !== undefined && key >= end)) continue
      if (bucket === options.bucket && key.startsWith(options.prefix) && this.#live(held).length > 0) all.push(key)
    }
    all.sort()
    if (order === 'desc') all.reverse()
    const start = options.cursor === null ? 0 : Number(options.cursor)
    if (!Number.isInteger(start)) return Promise.resolve({ type: 'bad-cursor' })
    const keys = all.slice(start, start + options.limit)
    const more = start + keys.length < all.length
    const cursors = options.cursorPerKey === true && { cursors: keys.map((_, index) => String(start + index + 1)) }
    return Promise.resolve({ type: 'page', keys, cursor: more ? String(start + keys.length) : null, more, ...cursors })
  }

  readiness(): Readiness {
    return this.ready
  }

  listBuckets(): readonly { readonly name: string; readonly settings: BucketSettings; readonly configured: boolean }[] {
    return [...this.#buckets].map(([name, settings]) => ({ name, settings, configured: true }))
  }

  getBucket(bucket: string): { readonly settings: BucketSettings; readonly configured: boolean } {
    const settings = this.#buckets.get(bucket)
    return { settings: settings ?? DEFAULT_BUCKET, configured: settings !== undefined }
  }

  listAllBuckets(): Promise<AllBuckets> {
    const used = [...this.#keys].filter(([, held]) => this.#live(held).length > 0).map(([id]) => bucketOf(id))
    const names = [...new Set([...this.#buckets.keys(), ...used])].sort()
    const buckets = names.map((name) => ({ name, ...this.getBucket(name) }))
    return Promise.resolve({ type: 'ok', buckets, more: false })
  }

  deleteBucket(bucket: string, precondition?: (current: BucketState) => boolean): Promise<DeleteBucketOutcome> {
    const outcome = this.clearBucket(bucket, precondition)
    if (this.nextBucketDeletion === null && precondition?.(this.getBucket(bucket)) !== false)
      this.#buckets.delete(bucket)
    return outcome
  }

  clearBucket(bucket: string, precondition?: (current: BucketState) => boolean): Promise<DeleteBucketOutcome> {
    if (this.nextBucketDeletion !== null) return Promise.resolve(this.nextBucketDeletion)
    const current = this.getBucket(bucket)
    if (precondition?.(current) === false) return Promise.resolve({ type: 'precondition-failed', current })
    for (const id of this.#keys.keys()) if (bucketOf(id) === bucket) this.#keys.delete(id)
    return Promise.resolve({ type: 'deleted' })
  }

  revisionFloor(raiseTo = 0): Promise<{ type: 'ok'; floor: number }> {
    return Promise.resolve({ type: 'ok', floor: raiseTo })
  }

  changeMembers(changes: readonly Change[], isMade: boolean): Promise<MembersOutcome> {
    const unknown = changes.find(({ type, name }) => type !== 'join' && !NAMES.includes(name))
    if (unknown) return Promise.resolve({ type: 'unknown-member', name: unknown.name })
    const isForced = changes.every((change) => change.type !== 'remove' || change.isForced)
    if (isMade && !isForced) return Promise.resolve({ type: 'quorum-at-risk', partitions: 7, stays: null })
    this.changed.push([isMade, ...changes])
    const members = NAMES.map((name) => ({ name, before: 64, after: 48 }))
    return Promise.resolve({
      type: 'ok',
      plan: {
        ...{ replicationFactors: [3], homesMoved: 48, homes: 192, quorumsAtRisk: 0, away: [], needsForce: false },
        members,
      },
    })
  }

  putBucket(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: (current: BucketState) => boolean,
  ): Promise<BucketOutcome> {
    if (this.nextBucket !== null) return Promise.resolve(this.nextBucket)
    const current = this.getBucket(bucket)
    if (precondition?.(current) === false) return Promise.resolve({ type: 'precondition-failed', current })
    const known = this.#buckets.get(bucket)
    if (known !== undefined && changes.n !== undefined && changes.n !== known.n) {
      return Promise.resolve({ type: 'bucket-fixed', property: 'n' })
    }
    const settings = { ...(known ?? DEFAULT_BUCKET), ...changes }
    this.#buckets.set(bucket, settings)
    return Promise.resolve({ type: 'ok', settings })
  }

  cluster(): ReturnType<NodeApi['cluster']> {
    const members = NAMES.map((name, index) => ({
      name,
      storage: `storage-${index}`,
      peerAddress: `127.0.0.1:${7481 + index * 10}`,
      clientAddress: this.clientAddresses[index] ?? '127.0.0.1:1',
      clientUrl: `http://${this.clientAddresses[index] ?? '127.0.0.1:1'}`,
      linkEncrypted: index === 0 ? null : false,
      zone: null,
      weight: 1,
      status: index === 0 ? ('self' as const) : this.away.has(name) ? ('unreachable' as const) : ('alive' as const),
      reachableFrom: 'here' as const,
      lastHeartbeatMs: index,
      ownedPartitions: 64,
      version: this.version,
      featureLevel: 1,
    }))
    return { id: CLUSTER, name: 'test', partitions: 64, featureLevel: 1, members, change: null, replacements: [] }
  }

  pollCluster(): ReturnType<NodeApi['pollCluster']> {
    return Promise.resolve(this.cluster())
  }

  pollPlacement(bucket: string, key: string): Promise<KeyPlacement> {
    return Promise.resolve(this.place(bucket, key))
  }

  ring(n = 3): ReturnType<NodeApi['ring']> {
    return {
      partitions: 64,
      n,
      members: NAMES.map((name) => ({ name, primary: 21, owned: 64 })),
      preferenceLists: Array.from({ length: 64 }, () => [0, 1, 2].slice(0, n)),
    }
  }

  place(bucket: string, key: string): KeyPlacement {
    const partition = (bucket.length * 31 + key.length) % 64
    return {
      hash: partition.toString(16).padStart(16, '0'),
      partition,
      ring: 17,
      preferenceList: NAMES,
      fallbacks: [],
      replicas: NAMES.map((node) => ({ node, state: 'reachable' })),
    }
  }

  transfers(): ReturnType<NodeApi['transfers']> {
    const progress = { open: 3, done: 5, keys: 70, bytes: 9000, leaving: 0 }
    const nodes = NAMES.map((node) => ({ node, progress: this.away.has(node) ? null : progress }))
    return Promise.resolve({ change: null, replacements: [], nodes })
  }

  hints(): ReturnType<NodeApi['hints']> {
    const target = { node: 'node-1', hints: 2, bytes: 300, oldestMs: 1500, reachable: false }
    return { hints: 2, bytes: 300, bytesMax: 1024, targets: [target] }
  }

  hotKeyReport: Awaited<ReturnType<NodeApi['hotKeys']>> = {
    keys: [{ bucket: 'b', key: 'k', readsPerSecond: 900, writesPerSecond: 1.5 }],
    unreported: ['node-1'],
  }

  hotKeys(): ReturnType<NodeApi['hotKeys']> {
    return Promise.resolve(this.hotKeyReport)
  }

  overview(): ReturnType<NodeApi['overview']> {
    const cluster = this.cluster()
    return Promise.resolve({
      cluster,
      reports: cluster.members.map(({ name }) => ({ name, vitals: null, progress: null })),
    })
  }

  repairStatus(): RepairStatus {
    return {
      running: false,
      rounds: 4,
      filling: 0,
      comparisons: 40,
      keysRepaired: 3,
      bytesSent: 1000,
      bytesReceived: 900,
      readRepairs: 1,
      collected: 0,
      oldestComparisonMs: 2500,
      roundFailures: 2,
      resyncingWith: [],
      peers: [{ node: 'node-1', lastRoundMs: 100, differing: 0, error: null }],
      lastError: null,
    }
  }

  repairNow(): Promise<RepairOutcome> {
    return Promise.resolve({ ...this.repairStatus(), rounds: 5, failed: [] })
  }

  peers(): ReturnType<NodeApi['peers']> {
    return [
      { name: 'node-1', reachable: true },
      { name: 'node-2', reachable: false },
    ]
  }

  stats(): Record<string, unknown> {
    const metrics = { bounds: [0.001, 0.01], counts: [2, 1, 1], count: 4, sum: 0.5 }
    return { coordinator: { getsTotal: 7, replicationSeconds: metrics, name: 'x' }, open: true }
  }

  nowMs(): number {
    return this.now
  }

  /** Builds a receipt for an injected outcome. */
  receipt(more: Partial<Receipt> = {}): Receipt {
    return this.#receipt({ bucket: 'b', key: 'k', timeoutMs: 1 }, 'quorum', more)
  }

  timestampNow(): HybridTime {
    return hybridFromMs(this.now)
  }
}
