// Lists a bucket in (hash, key) order, one partition at a time, from R primary replicas that are not bootstrapping. A
// key on which the replicas disagree is resolved by a quorum read.
//
// Invariant: a key that was acknowledged before the first page and stays live is listed exactly once. The cursor is a
// position in hash space, so membership changes do not move it.

import { bucketNameOf } from '../core/bucket-generation.ts'
import { type Hash64, hash64FromHex, hexOf } from '../core/hash64.ts'
import { type ClusterView, NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import { readOverlapNeeded } from '../core/quorum/guarantee.ts'
import { effectiveQuorum, resolveQuorum } from '../core/quorum/level.ts'
import { keyHash, partitionOfHash } from '../core/ring/key-hash.ts'
import { partitionId } from '../core/ring/partition.ts'
import { sleep } from '../ports/clock.ts'
import type { ListReply, ListRequest } from '../protocol/messages.ts'
import type { KeyCoordinatorDeps } from './key-coordinator.ts'
import { ListingCursors, offsetOf, type Position, positionAt } from './listing-cursor.ts'
import type { GetOptions, GetOutcome, ListOptions, ListOutcome } from './operations.ts'
import { planFor } from './plan.ts'
import { shown } from './answers.ts'
import { read } from './reading.ts'

export interface ListingDeps extends KeyCoordinatorDeps {
  /** Fetches one primary replica's part of a page. Resolves to null on a refusal or without a reply. */
  readonly askPrimary: (member: string, ask: Omit<ListRequest, 'type'>, deadlineAt: number) => Promise<ListReply | null>
  readonly getAtomic: (options: GetOptions) => Promise<GetOutcome>
}

type PartitionPage =
  | {
      readonly type: 'page'
      readonly keys: readonly { readonly hash: string; readonly key: string }[]
      readonly end: { readonly hash: string; readonly key: string } | null
    }
  | { readonly type: 'lost'; readonly acknowledged: number }

// How many partitions are prefetched. A page of a small bucket usually spans many empty partitions.
const AHEAD = 16
/**
 * How long a listing runs before it yields to the event loop. At R=1 it may need only local data and would never wait.
 */
const TURN_MS = 10

// Each retry needs a membership or settings change during the previous attempt.
const ATTEMPTS_MAX = 4

/**
 * Returns one page. Retries if the members or bucket settings changed meanwhile, because replicas refuse stale
 * requests.
 */
export async function list(deps: ListingDeps, options: ListOptions): Promise<ListOutcome> {
  const { clock, clusterView } = deps
  const deadlineAt = clock.monotonic() + options.timeoutMs
  for (let attempt = 1; ; attempt++) {
    const basis = basisOf(clusterView(), options.bucket)
    const outcome = await listOnce(deps, { ...options, timeoutMs: deadlineAt - clock.monotonic() })
    const isCurrent = basis === basisOf(clusterView(), options.bucket)
    const isLast = attempt === ATTEMPTS_MAX || clock.monotonic() >= deadlineAt
    if (outcome.type !== 'quorum-not-met' || isCurrent || isLast) return outcome
  }
}

function basisOf(clusterView: ClusterView | null, bucket: string): string {
  return `${clusterView?.membersDigest} ${clusterView?.settingsOf(bucket).version}`
}

async function listOnce(deps: ListingDeps, options: ListOptions): Promise<ListOutcome> {
  const clusterView = deps.clusterView()
  const why = deps.notServing()
  if (!clusterView || why !== null)
    return { type: 'not-serving', detail: why ?? 'this node is not part of a cluster yet' }
  const cursors = new ListingCursors(bucketNameOf(options.bucket), options.prefix)
  const start = options.fromOffset === undefined ? null : positionAt(options.fromOffset)
  const after = options.cursor === null ? start : cursors.decode(options.cursor)
  if (after === undefined) return { type: 'bad-cursor' }
  const { settings, version } = clusterView.settingsOf(options.bucket)
  const n = clusterView.ring.effectiveN(settings.n)
  const asked = options.r === undefined ? effectiveQuorum(settings.r, n) : resolveQuorum(options.r, n)
  if (asked === 'bad-quorum')
    return { type: 'bad-quorum', detail: `R=${options.r} cannot be met: the effective N is ${n}` }
  const required = settings.conflict === 'atomic' ? effectiveQuorum('quorum', n) : asked
  // Until the bucket's settings are finalized, the placement of its keys is unknown.
  if (version === NOT_FINALIZED)
    return {
      type: 'quorum-not-met',
      partition: after ? partitionOfHash(after.hash, clusterView.ring.partitions) : 0,
      required,
      acknowledged: 0,
      cursor: options.cursor ?? cursors.encode(startOf(0, clusterView.ring.partitions)),
    }
  const listing = new Listing(deps, clusterView, options, cursors, required, { n: settings.n, version })
  const ran = await listing.run(after)
  const outcome: ListOutcome = ran.type === 'page' && listing.mayMissWrites ? { ...ran, resyncing: true } : ran
  if (outcome.type === 'page' && outcome.cursor !== null && start !== null) {
    const offset = offsetOf((cursors.decode(outcome.cursor) as Position).hash)
    const keysBefore = outcome.keys.findLastIndex((key) => offsetOf(keyHash(options.bucket, key)) < offset) + 1
    return { ...outcome, next: { offset, keysBefore } }
  }
  if (outcome.type !== 'page' || options.cursorPerKey !== true) return outcome
  return { ...outcome, cursors: outcome.keys.map((key) => cursors.encode({ hash: keyHash(options.bucket, key), key })) }
}

class Listing {
  readonly #deps: ListingDeps
  readonly #clusterView: ClusterView
  readonly #options: ListOptions
  readonly #cursors: ListingCursors
  readonly #required: number
  readonly #settings: { readonly n: number; readonly version: number }
  readonly #deadlineAt: number
  /** Some partition was read from a resyncing replica and too few others. */
  mayMissWrites = false

  constructor(
    deps: ListingDeps,
    clusterView: ClusterView,
    options: ListOptions,
    cursors: ListingCursors,
    required: number,
    settings: { readonly n: number; readonly version: number },
  ) {
    this.#deps = deps
    this.#clusterView = clusterView
    this.#options = options
    this.#cursors = cursors
    this.#required = required
    this.#settings = settings
    this.#deadlineAt = deps.clock.monotonic() + options.timeoutMs
  }

  async run(after: Position | null): Promise<ListOutcome> {
    const { partitions } = this.#clusterView.ring
    const keys: string[] = []
    const first = after ? partitionOfHash(after.hash, partitions) : 0
    // Partitions are consumed in order while the next few are prefetched.
    const pages = new Map<number, Promise<PartitionPage>>()
    const ask = (partition: number): Promise<PartitionPage> => {
      const place = partition === first && after ? { hash: hexOf(after.hash), key: after.key } : null
      const asked = pages.get(partition) ?? this.#partition(partition, place, this.#options.limit)
      pages.set(partition, asked)
      // A prefetch may fail after the listing has returned. Avoid an unhandled rejection; callers that await it still
      // see the error.
      asked.catch(() => {})
      return asked
    }
    const { clock } = this.#deps
    let turnBegan = clock.monotonic()
    let cursor = after
    for (let partition = first; partition < partitions; partition++) {
      if (this.#required === 1 && clock.monotonic() - turnBegan > TURN_MS) {
        await sleep(clock, 0)
        turnBegan = clock.monotonic()
      }
      const ahead =
        keys.length === 0 || partition === first
          ? AHEAD
          : Math.min(
              AHEAD,
              1 + Math.ceil((this.#options.limit - keys.length) / Math.max(1, keys.length / (partition - first))),
            )
      for (let next = partition; next < Math.min(partitions, partition + ahead); next++) void ask(next)
      let page = await ask(partition)
      pages.delete(partition)
      for (;;) {
        if (page.type === 'lost') {
          const resume = this.#cursors.encode(cursor ?? startOf(0, partitions))
          if (keys.length > 0) return { type: 'page', keys, cursor: resume, more: true }
          return {
            type: 'quorum-not-met',
            partition,
            required: this.#required,
            acknowledged: page.acknowledged,
            cursor: resume,
          }
        }
        for (const { hash, key } of page.keys) {
          if (keys.length === this.#options.limit)
            return { type: 'page', keys, cursor: this.#cursors.encode(cursor as Position), more: true }
          keys.push(key)
          cursor = positionOf(hash, key)
        }
        if (page.end === null) break
        cursor = positionOf(page.end.hash, page.end.key)
        if (keys.length === this.#options.limit)
          return { type: 'page', keys, cursor: this.#cursors.encode(cursor), more: true }
        page = await this.#partition(partition, page.end, this.#options.limit - keys.length)
      }
      const next = partition + 1
      if (next < partitions) cursor = startOf(next, partitions)
      if (
        next < partitions &&
        (keys.length === this.#options.limit ||
          // Return at half time even with no keys. On a slow network, a scan of an empty bucket would otherwise always
          // time out.
          this.#deps.clock.monotonic() > this.#deadlineAt - this.#options.timeoutMs / 2)
      ) {
        return { type: 'page', keys, cursor: this.#cursors.encode(cursor as Position), more: true }
      }
    }
    return { type: 'page', keys, cursor: null, more: false }
  }

  /**
   * Reads one page of a partition from R complete primaries: this node first, then in preference order, replacing any
   * that fails.
   */
  async #partition(
    partition: number,
    after: { readonly hash: string; readonly key: string } | null,
    limit: number,
  ): Promise<PartitionPage> {
    const { replicas, askPrimary, clock, hedgeMs } = this.#deps
    const { self } = this.#clusterView
    const id = partitionId(partition, this.#settings.n)
    const primaries = this.#clusterView.ring
      .quorumsOf(id)
      .readers.toSorted((a, b) => Number(b === self) - Number(a === self))
    const askable = primaries.filter((primary) => replicas.reachable(primary))
    const replies: ListReply[] = []
    const ask = {
      bucket: this.#options.bucket,
      partition: id,
      prefix: this.#options.prefix,
      after,
      limit: Math.max(limit, 1),
      membersDigest: this.#clusterView.membersDigest,
      settingsVersion: this.#settings.version,
    }
    const bucketW = effectiveQuorum(this.#clusterView.settingsOf(ask.bucket).settings.w, primaries.length)
    const overlap = readOverlapNeeded(primaries.length, this.#required, bucketW)
    const overlapMissing = (): number => overlap - replies.filter(({ bootstrapping }) => !bootstrapping).length
    const missing = (): number => Math.max(this.#required - replies.length, overlapMissing())
    while (missing() > 0 && askable.length > 0) {
      // A replica that is asked only in place of a resyncing one gets one hedge delay.
      const until =
        replies.length < this.#required ? this.#deadlineAt : Math.min(this.#deadlineAt, clock.monotonic() + hedgeMs)
      for (const reply of await Promise.all(
        askable.splice(0, missing()).map((primary) => askPrimary(primary, ask, until)),
      )) {
        if (reply && reply.bootstrapping !== true && isValidPage(reply, after)) replies.push(reply)
      }
    }
    if (replies.length < this.#required) return { type: 'lost', acknowledged: replies.length }
    if (overlapMissing() > 0) this.mayMissWrites = true
    return this.#merge(replies)
  }

  async #merge(replies: readonly ListReply[]): Promise<PartitionPage> {
    // A truncated reply says nothing about keys after its last one, so the merged page ends at the earliest such key.
    const ends = replies.filter((reply) => reply.more).map((reply) => reply.keys.at(-1) as ListReply['keys'][number])
    const end =
      ends.length === 0
        ? null
        : ends.reduce((least, candidate) => (comparePlaces(candidate, least) < 0 ? candidate : least))
    const byKey = new Map<string, ListReply['keys'][number][]>()
    for (const reply of replies) {
      for (const entry of reply.keys) {
        if (end && comparePlaces(entry, end) > 0) continue
        const answer = byKey.get(entry.key)
        if (answer) answer.push(entry)
        else byKey.set(entry.key, [entry])
      }
    }
    const doubtful: ListReply['keys'][number][] = []
    const live: { readonly hash: string; readonly key: string }[] = []
    for (const answer of byKey.values()) {
      const [entry] = answer as [ListReply['keys'][number]]
      const agreed =
        answer.length === replies.length &&
        answer.every(({ digest, live: alive }) => digest === entry.digest && alive === entry.live)
      if (!agreed) doubtful.push(entry)
      else if (entry.live) live.push(entry)
    }
    const reads = await Promise.all(doubtful.map((entry) => this.#isLive(entry.key)))
    if (reads.includes(null)) return { type: 'lost', acknowledged: this.#required - 1 }
    live.push(...doubtful.filter((_, i) => reads[i]))
    live.sort(comparePlaces)
    return { type: 'page', keys: live, end: end && { hash: end.hash, key: end.key } }
  }

  /** Reads the key at R. Returns null if the read fails. */
  async #isLive(key: string): Promise<boolean | null> {
    const { bucket } = this.#options
    const timeoutMs = Math.max(1, this.#deadlineAt - this.#deps.clock.monotonic())
    if (this.#clusterView.settingsOf(bucket).settings.conflict === 'atomic') {
      const { type } = await this.#deps.getAtomic({ bucket, key, timeoutMs })
      return type === 'found' || (type === 'not-found' ? false : null)
    }
    const plan = planFor(
      this.#clusterView,
      { bucket, key, r: this.#required, sloppy: false, timeoutMs },
      this.#deps.clock.monotonic(),
    )
    if ('badQuorum' in plan) return null
    const result = await read(this.#deps, plan, null, null)
    if (result.type !== 'read') return null
    if (result.mayMissWrites) this.mayMissWrites = true
    return shown(result).length > 0
  }
}

function comparePlaces(
  a: { readonly hash: string; readonly key: string },
  b: { readonly hash: string; readonly key: string },
): number {
  if (a.hash !== b.hash) return a.hash < b.hash ? -1 : 1
  return a.key < b.key ? -1 : a.key > b.key ? 1 : 0
}

/** Validates a replica's page: keys are in ascending order after `after`, and a truncated page has at least one key. */
function isValidPage(reply: ListReply, after: { readonly hash: string; readonly key: string } | null): boolean {
  let previous = after
  for (const entry of reply.keys) {
    if (!hash64FromHex(entry.hash) || (previous && comparePlaces(previous, entry) >= 0)) return false
    previous = entry
  }
  return !reply.more || reply.keys.length > 0
}

function positionOf(hash: string, key: string): Position {
  return { hash: hash64FromHex(hash) as Hash64, key }
}

/** The position just before a partition's first key. Keys are never empty, so '' sorts before all of them. */
function startOf(partition: number, partitions: number): Position {
  const bits = Math.log2(partitions)
  return { hash: { hi: bits === 0 ? 0 : (partition * 2 ** (32 - bits)) >>> 0, lo: 0 }, key: '' }
}
