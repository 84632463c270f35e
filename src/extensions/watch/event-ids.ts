// Short ids for the events of a feed's stream. An id returns in a header, which proxies limit to a few kilobytes, but a
// cursor lists every actor of every partition. So a long cursor is stored (`cursor-store.ts`), and the id names it.
//
// Keeping every stream's cursors for `changesSeconds` would take gigabytes, and keeping few would repeat many changes at
// each reconnect. An id therefore names two:
//
// - The stream's own cursor, saved every few seconds. Newer ones displace it, on a busy node within a minute.
// - A shared cursor that the stream has passed. Partition clocks do not depend on the bucket or the prefix, so a node
//   saves about 32 of these per `changesSeconds`, however many streams it serves.
//
// Invariants: the consumer has every change that a named cursor covers, so resuming from it can only repeat changes.
// Once the consumer has caught up, neither is older than `eventIdLagMs`, for which the purge floors allow.

import { EVENT_ID_INTERVAL_MS, eventIdLagMs } from '../../core/event-id-lag.ts'
import type { Clock } from '../../support/ports/clock.ts'
import { type CursorStore, ENTRY_BYTES, nameOf } from './cursor-store.ts'
import { decodePositions, encodePositions, type EventId, type FeedCursor, type SavedCursor } from './feed-cursor.ts'

/** The rate limit on saving the own cursors of all streams on a node. Beyond it, their ids advance less often. */
const OWN_BYTES = { perMs: 128, burst: 2 << 20 }
/** A stream compares its cursor with at most this many shared ones. */
const CANDIDATES_MAX = 8
/** Extra retention time, which allows for clock skew between the holders. */
const KEPT_EXTRA_MS = 60_000

export interface Position {
  readonly cursor: FeedCursor
  readonly isCaughtUp: boolean
  readonly isFirstPage: boolean
  /** Identifies the set of partitions that the cursor covers. */
  readonly scope: string
  readonly changesSeconds: number
}

interface Shared extends SavedCursor {
  readonly group: string
  readonly lagMs: number
  readonly saved: Promise<void>
}

interface Own extends SavedCursor {
  readonly saved: Promise<void>
}

interface StoredForm {
  readonly name: string
  readonly bytes: Uint8Array
}

/** The stored cursors that an id names. */
type Named = Pick<EventId, 'own' | 'shared'>
type Time = Pick<Clock, 'now' | 'monotonic'>
type Store = Pick<CursorStore, 'here' | 'find' | 'save'>

export class EventIds {
  readonly #clock: Time
  readonly #store: Store
  /** The shared cursors that new ids may name, the newest first. */
  #shared: Shared[] = []
  /** The latest save of each cursor. Streams that share a page also share that save. */
  readonly #own = new WeakMap<FeedCursor, Own>()
  readonly #stored = new WeakMap<FeedCursor, StoredForm>()
  /** The state of the rate limit: the monotonic time at which the bytes saved so far no longer count against it. */
  #spentUntil = -Infinity

  constructor(clock: Time, store: Store) {
    this.#clock = clock
    this.#store = store
  }

  /** What the id after `last` in a stream names. */
  async next(last: Named | null, position: Position): Promise<Named> {
    const { cursor, isCaughtUp, isFirstPage, changesSeconds } = position
    let { own = null, shared = null } = last ?? {}
    const atMs = Math.floor(this.#clock.now())
    if (isCaughtUp) {
      if (shared === null || isFirstPage || this.#ageOf(shared) >= eventIdLagMs(changesSeconds) / 2)
        shared = await this.#share(position, atMs)
      if (!own?.isCaughtUp || own.atMs < shared.atMs) own = null
    }
    // Adopting another stream's save costs nothing, and makes the next saves of both fall due together.
    const known = this.#own.get(cursor)
    if (known && this.#ageOf(known) < EVENT_ID_INTERVAL_MS && this.#store.here(known.name)) {
      await known.saved
      return { own: known, shared }
    }
    const now = this.#clock.monotonic()
    const isDue = own === null || isFirstPage || this.#ageOf(own) >= EVENT_ID_INTERVAL_MS
    const isAffordable = (this.#spentUntil - now) * OWN_BYTES.perMs < OWN_BYTES.burst
    const namesNothing = own === null && shared === null
    const savesOwn = namesNothing || (isDue && isAffordable)
    if (!savesOwn) return { own, shared }
    const { name, bytes } = this.#storedFormOf(cursor)
    if (name === shared?.name) return { own: null, shared }
    if (name === own?.name && this.#store.here(name)) return { own, shared }
    this.#spentUntil = Math.max(now, this.#spentUntil) + (bytes.length + ENTRY_BYTES) / OWN_BYTES.perMs
    const saved = this.#store.save(name, { bytes, isShared: false, ...periodOf(atMs, changesSeconds) })
    const latest = { name, atMs, isCaughtUp, saved }
    this.#own.set(cursor, latest)
    await saved
    return { own: latest, shared }
  }

  #storedFormOf(cursor: FeedCursor): StoredForm {
    const known = this.#stored.get(cursor)
    if (known) return known
    const bytes = encodePositions(cursor)
    const form = { name: nameOf(bytes), bytes }
    this.#stored.set(cursor, form)
    return form
  }

  async resolve(
    { own, shared }: Named,
    { partitions, changesSeconds, budgetMs }: Readonly<Record<'partitions' | 'changesSeconds' | 'budgetMs', number>>,
  ): Promise<FeedCursor | 'overdue' | 'dropped' | 'unreachable'> {
    let mayReturn = false
    let isOverdue = true
    for (const saved of [own, shared]) {
      if (saved === null) continue
      const found = await this.#store.find(saved.name, budgetMs)
      const overdueMs = this.#ageOf(saved) - changesSeconds * 1000
      isOverdue &&= overdueMs > 0
      mayReturn ||= found === 'unreachable' && overdueMs <= eventIdLagMs(changesSeconds)
      const cursor = typeof found === 'string' ? null : decodePositions(found, partitions)
      if (cursor === null) continue
      // An overdue cursor is usable only if it has begun every partition. Otherwise the consumer may have keys from
      // such a partition, and no purge floor would reveal that their deletion was purged.
      const hasBegunAll = cursor.partitions.every(({ seen, pass }) => seen !== null || pass !== null)
      if (overdueMs <= 0 || hasBegunAll) return cursor
    }
    if (mayReturn) return 'unreachable'
    return isOverdue ? 'overdue' : 'dropped'
  }

  /**
   * Returns a shared cursor that the stream has passed. A new one is saved after half of the allowed lag, which gives
   * the other streams time to pass it.
   */
  async #share({ cursor, scope, changesSeconds }: Position, atMs: number): Promise<SavedCursor> {
    const group = `${scope} ${changesSeconds}`
    const lagMs = eventIdLagMs(changesSeconds)
    this.#shared = this.#shared.filter((one) => this.#ageOf(one) < one.lagMs && this.#store.here(one.name))
    const candidates = this.#shared.filter((one) => one.group === group).slice(0, CANDIDATES_MAX)
    const isFresh = candidates.some((one) => this.#ageOf(one) < lagMs / 2)
    let shared = isFresh ? candidates.find(({ name }) => this.#hasPassed(cursor, name)) : undefined
    if (shared === undefined) {
      const { name, bytes } = this.#storedFormOf(cursor)
      const saved = this.#store.save(name, { bytes, isShared: true, ...periodOf(atMs, changesSeconds) })
      shared = { name, atMs, isCaughtUp: true, group, lagMs, saved }
      this.#shared.unshift(shared)
    }
    await shared.saved
    return shared
  }

  #hasPassed({ partitions }: FeedCursor, name: string): boolean {
    const other = decodePositions(this.#store.here(name) as Uint8Array, partitions.length)
    return partitions.every(({ seen }, at) => {
      const theirs = other?.partitions[at]
      return seen !== null && theirs?.pass === null && theirs.seen?.isSubsetOf(seen)
    })
  }

  /** The age of a saved cursor. A time in the future counts as old, since the clock has stepped. */
  #ageOf({ atMs }: SavedCursor): number {
    return Math.abs(this.#clock.now() - atMs)
  }
}

function periodOf(savedAtMs: number, changesSeconds: number): { savedAtMs: number; untilMs: number } {
  const keptMs = changesSeconds * 1000 + eventIdLagMs(changesSeconds) + KEPT_EXTRA_MS
  return { savedAtMs, untilMs: savedAtMs + Math.ceil(keptMs) }
}
