// The change feed of a bucket: the latest state of every key that has changed since a cursor, at least once. The
// consumer acts as one more replica. README.md has the rules.

import type { Failure, Found, NotFound } from '../../dynamo/coordinator/operations.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { partitionId } from '../../core/ring/partition.ts'
import { sleep } from '../../support/ports/clock.ts'
import type { EventIds } from './event-ids.ts'
import { decodeCursor, encodeCursor, type FeedCursor, type FeedIdentity, newCursor } from './feed-cursor.ts'
import { FeedPage, type FeedPageDeps } from './feed-page.ts'
import type { Subscriptions } from './subscriptions.ts'

export interface ChangesOptions {
  readonly bucket: string
  /** Null starts with all existing keys, and `now` skips them. */
  readonly cursor: string | null
  /** Asks for an event id. It is the id of the stream's previous page, or null for its first. */
  readonly lastEventId?: string | null | undefined
  readonly prefix: string
  /** Selects the partitions whose number modulo `count` is `index`. */
  readonly shard: { readonly index: number; readonly count: number } | null
  readonly limit: number
  /** How long to wait for a first change. */
  readonly waitMs: number
  /** The timeout for each request to the replicas. */
  readonly timeoutMs: number
  /** A key whose value is lost is named in `lost`, instead of holding up its partition. */
  readonly skipsLost?: boolean | undefined
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined
}

export interface Changes {
  readonly type: 'changes'
  readonly changes: readonly { readonly key: string; readonly outcome: Found | NotFound }[]
  readonly lost?: readonly string[]
  readonly cursor: string
  /** Present if an event id was asked for and the cursor is too long for one. It may stand for an earlier cursor. */
  readonly eventId?: string
  /** False if the consumer has every strict write that was acknowledged before it asked. */
  readonly more: boolean
}

export type ChangesOutcome =
  | Changes
  | { readonly type: 'cursor-expired' }
  | { readonly type: 'bad-cursor' }
  | { readonly type: 'no-feed' }
  | { readonly type: 'not-serving'; readonly detail: string }
  | (Failure & { readonly key?: string })

export interface FeedDeps extends FeedPageDeps {
  readonly signal: AbortSignal
  readonly clusterView: () => ClusterView
  readonly clusterId: () => string
  readonly notServing: () => string | null
  readonly storedNameOf: (bucket: string) => string
  readonly subscriptions: Subscriptions
  readonly eventIds: EventIds
  /** A cursor up to this length is its own event id. */
  readonly eventIdCharsMax: () => number
  /** Cursors of another epoch have expired. */
  readonly epoch: number
}

/** A waiting consumer polls at least this often, and four times per `changesSeconds`, to keep its cursor valid. */
const IDLE_MS_MAX = 10_000
/** The pause after a notification that yielded no changes, for example because the key is outside the prefix. */
const PAUSE_MS = 50
/** How long a page that makes no progress is retried, regardless of `waitMs`. */
const STUCK_MS = 500

export async function changes(deps: FeedDeps, options: ChangesOptions): Promise<ChangesOutcome> {
  const endsAt = deps.clock.monotonic() + options.waitMs
  const stored = deps.storedNameOf(options.bucket)
  const outcome = await changesOfGeneration(deps, options, stored)
  // A consumer without a cursor has nothing to discard, so after a clear or deletion it starts in the new generation.
  if (outcome.type !== 'cursor-expired' || options.cursor !== null || deps.storedNameOf(options.bucket) === stored)
    return outcome
  return await changes(deps, { ...options, waitMs: Math.max(0, endsAt - deps.clock.monotonic()) })
}

async function changesOfGeneration(deps: FeedDeps, options: ChangesOptions, stored: string): Promise<ChangesOutcome> {
  const { clock, subscriptions } = deps
  const { bucket, prefix, waitMs, timeoutMs, signal, skipsLost = false } = options
  const why = deps.notServing()
  if (why !== null) return { type: 'not-serving', detail: why }
  const { index, count } = options.shard ?? { index: 0, count: 1 }
  const { ring, settingsOf } = deps.clusterView()
  const { n } = settingsOf(stored).settings
  const partitions = Array.from({ length: Math.ceil(Math.max(0, ring.partitions - index) / count) }, (_, at) =>
    partitionId(index + at * count, n),
  )
  const identity: FeedIdentity = {
    question: [bucket, prefix, `${index}/${count}`],
    source: [deps.clusterId(), stored, ...(deps.epoch === 0 ? [] : [String(deps.epoch)])],
    partitions: partitions.length,
  }
  let isSkipping = options.cursor === 'now'
  const start = await startOf(deps, options, identity, settingsOf(stored).settings.changesSeconds)
  if ('type' in start) return start
  let cursor = start
  const finish = async (page: FeedPage, changesSeconds: number): Promise<Changes> => {
    const { lastEventId } = options
    const result = resultOf(page, cursor, identity)
    if (lastEventId === undefined || result.cursor.length <= deps.eventIdCharsMax()) return result
    const last = decodeCursor(lastEventId ?? options.cursor ?? '', identity)
    const scope = `${n} ${index}/${count}`
    const position = { cursor, isCaughtUp: !page.more, isFirstPage: lastEventId === null, scope, changesSeconds }
    const id = await deps.eventIds.next(typeof last !== 'string' && 'own' in last ? last : null, position)
    return { ...result, eventId: encodeCursor(id, identity) }
  }
  const startedAt = clock.monotonic()
  let woken = new AbortController()
  const wake = (): void => woken.abort()
  const unsubscribe = waitMs > 0 ? subscriptions.subscribe({ bucket, key: '' }, wake) : null
  signal?.addEventListener('abort', wake)
  deps.signal.addEventListener('abort', wake)
  try {
    for (let wasNudged = false; ;) {
      const view = deps.clusterView()
      const { changesSeconds } = view.settingsOf(stored).settings
      if (deps.storedNameOf(bucket) !== stored) return { type: 'cursor-expired' }
      if (changesSeconds === 0) return { type: 'no-feed' }
      woken = new AbortController()
      const limit: number = isSkipping ? 0 : options.limit
      const page: FeedPage = new FeedPage(
        deps,
        { view, stored, prefix, limit, timeoutMs, skipsLost, partitions },
        cursor,
      )
      await page.fill()
      if (page.isExpired || deps.storedNameOf(bucket) !== stored) return { type: 'cursor-expired' }
      const waitedMs = clock.monotonic() - startedAt
      const isEnded = signal?.aborted === true || deps.notServing() !== null
      const isStuck = page.more && (page.failure !== null || isSkipping || page.isStalled)
      const isOver = isEnded || waitedMs >= (isStuck ? STUCK_MS : waitMs)
      if (page.changes.size + page.lost.size > 0) return await finish(page, changesSeconds)
      if (isOver && isStuck && (page.failure !== null || isSkipping))
        return page.failure ?? { type: 'not-serving', detail: 'the replicas did not report their clocks in time' }
      if (isOver) return await finish(page, changesSeconds)
      if (isSkipping && page.more) cursor = newCursor(identity)
      else isSkipping = false
      if (isStuck || wasNudged) await sleep(clock, PAUSE_MS, signal)
      if (!page.more)
        await sleep(clock, Math.min(Math.ceil(waitMs - waitedMs), IDLE_MS_MAX, changesSeconds * 250), woken.signal)
      wasNudged = woken.signal.aborted
    }
  } finally {
    unsubscribe?.()
    signal?.removeEventListener('abort', wake)
    deps.signal.removeEventListener('abort', wake)
  }
}

async function startOf(
  { eventIds }: FeedDeps,
  { cursor: text, timeoutMs }: ChangesOptions,
  identity: FeedIdentity,
  changesSeconds: number,
): Promise<FeedCursor | Exclude<ChangesOutcome, Changes>> {
  const given = text === null || text === 'now' ? newCursor(identity) : decodeCursor(text, identity)
  if (typeof given === 'string') return { type: given }
  if (!('own' in given)) return given
  if (changesSeconds === 0) return { type: 'no-feed' }
  const { partitions } = identity
  const cursor = await eventIds.resolve(given, { partitions, changesSeconds, budgetMs: timeoutMs / 2 })
  if (cursor === 'unreachable')
    return { type: 'not-serving', detail: 'the members that may hold the cursor of this event id did not answer' }
  return cursor === 'cursor-expired' ? { type: cursor } : cursor
}

function resultOf({ changes: all, lost, more }: FeedPage, cursor: FeedCursor, identity: FeedIdentity): Changes {
  const items = [...all].map(([key, outcome]) => ({ key, outcome }))
  return {
    type: 'changes',
    changes: items,
    ...(lost.size > 0 && { lost: [...lost] }),
    cursor: encodeCursor(cursor, identity),
    more,
  }
}
