// A *tally* is a sum that several nodes add to independently. Each actor keeps a running total, its *share*, and a join
// takes the newest state of each share, so a state can be delivered any number of times.
//
// Two things keep the sum exact and the state small:
// - A retry may reach another primary replica, which adds it to its own share. The tally therefore lists recent
//   idempotent increments, and of several attempts only the first in dot order counts. It drops those that their client
//   no longer asks about as soon as that is safe (`floors.ts`).
// - The shares of retired actors are final, and are folded into a base. A join takes the newer base and never adds two.
//
// Invariant: only a share's actor changes it, and only starting from the share's newest state.

import { IDEMPOTENCY_WINDOW_MS } from '../../../core/at-most-once/tokens.ts'
import { NONE_RETIRED } from '../../../core/causality/actor.ts'
import { type Actor, compareDots, type Dot } from '../../../core/causality/dot.ts'
import type { WriteNumber } from '../../../core/at-most-once/write-number.ts'
import { bareFloors, isBareFloor, withFloorsSettled, withoutSettled } from './floors.ts'
import type { IncrementAttempt } from './increment-attempt.ts'

/** How many idempotent increments a counter remembers. */
export const INCREMENTS_REMEMBERED = 2048
/**
 * A counter also remembers this many retries, because their first attempts may arrive only when a network partition
 * heals.
 */
const RETRIES_REMEMBERED = 256
/** Beyond this many, an actor subtracts its duplicates from its share instead of listing them. */
const DUPLICATES_MAX = 256

export interface Share {
  /** The dot of the share's first write. An actor starts a new share after the key has expired or was purged. */
  readonly id: Dot
  /** The counter of the dot of its latest write. */
  readonly revision: number
  /** The sum of the share's increments, including the duplicates that the tally still lists. */
  readonly total: bigint
  /** The revision that last subtracted the listed duplicates from `total`, and stopped listing them. */
  readonly subtractedUpTo: number
}

export interface Tally {
  /** The sum of all shares of the actors up to `upTo`. */
  readonly base: { readonly upTo: Actor; readonly sum: bigint }
  /** In the order of their ids, all above `base.upTo`. */
  readonly shares: readonly Share[]
  /** Sorted by share, revision and token. */
  readonly attempts: readonly IncrementAttempt[]
  /**
   * The time up to which attempts may have been pushed out of a full list that has since become shorter, or 0 if none
   * were. A list that is still full needs no such record, because its length shows that it may have lost attempts.
   */
  readonly forgottenUpToMs: number
}

/**
 * The proof that floors are settled (`floors.ts`): no further attempt below `floors` can be made, and `base` and
 * `shares` include every attempt that was made.
 */
export interface Settlement extends Pick<Tally, 'base' | 'shares'> {
  readonly floors: ReadonlyMap<string, number>
}

export const EMPTY_TALLY: Tally = {
  base: { upTo: NONE_RETIRED, sum: 0n },
  shares: [],
  attempts: [],
  forgottenUpToMs: 0,
}

export function joinTallies(a: Tally, b: Tally): Tally {
  // Two bases with the same `upTo` can differ only by writes that were never acknowledged, so either may win.
  const isLater = a.base.upTo === b.base.upTo ? b.base.sum > a.base.sum : b.base.upTo > a.base.upTo
  const base = isLater ? b.base : a.base
  const shares = unite(a.shares, b.shares, compareShares, (x, y) => (y.revision > x.revision ? y : x))
  const attempts = unite(notSubtracted(a, b), notSubtracted(b, a), compareAttempts, joinAttempts)
  const forgottenUpToMs = Math.max(a.forgottenUpToMs, b.forgottenUpToMs)
  return { base, shares: shares.filter(({ id }) => id.actor > base.upTo), attempts, forgottenUpToMs }
}

/** Adds the floors of an expired tally, and nothing else of it. */
export function withFloorsOf(tally: Tally, expired: Tally): Tally {
  const floors = bareFloors(expired.attempts).sort(compareAttempts)
  return { ...tally, attempts: unite(tally.attempts, floors, compareAttempts, joinAttempts) }
}

/** Joins two copies of one attempt. A stored copy may lack its number. */
function joinAttempts(a: IncrementAttempt, b: IncrementAttempt): IncrementAttempt {
  return {
    ...a,
    isDuplicate: a.isDuplicate || b.isDuplicate,
    write: a.write ?? b.write,
    isFloorSettled: a.isFloorSettled || b.isFloorSettled,
  }
}

/** The attempts of `mine`, without those that `theirs` has since subtracted from their share. */
function notSubtracted(mine: Tally, theirs: Tally): readonly IncrementAttempt[] {
  const ahead = theirs.shares.filter((share) =>
    mine.shares.some((own) => compareShares(own, share) === 0 && own.subtractedUpTo < share.subtractedUpTo),
  )
  if (ahead.length === 0) return mine.attempts
  const nameOf = ({ share, revision, token }: IncrementAttempt): string => `${share.actor} ${revision} ${token}`
  const listed = new Set(theirs.attempts.map(nameOf))
  return mine.attempts.filter(
    (one) =>
      listed.has(nameOf(one)) ||
      !ahead.some(({ id, subtractedUpTo }) => compareDots(one.share, id) === 0 && one.revision <= subtractedUpTo),
  )
}

export function sumOf(tally: Tally): bigint {
  const duplicates = withDuplicatesMarked(tally.attempts).filter(({ isDuplicate }) => isDuplicate)
  return tally.shares.reduce((sum, share) => sum + netOf(share, duplicates), tally.base.sum)
}

/** Adds to the share of the dot's actor. With a `token`, the increment is remembered. */
export function add(
  tally: Tally,
  dot: Dot,
  amount: bigint,
  token: string | null,
  atMs: number,
  isRetry = false,
  write: WriteNumber | null = null,
): Tally {
  const own = tally.shares.findLast(({ id }) => id.actor === dot.actor) ?? { id: dot, total: 0n, subtractedUpTo: 0 }
  const share: Share = { ...own, revision: dot.counter, total: own.total + amount }
  const shares = unite(tally.shares, [share], compareShares, (_, next) => next)
  if (token === null) return { ...tally, shares }
  const attempt: IncrementAttempt = {
    token,
    share: share.id,
    revision: dot.counter,
    amount,
    atMs,
    isRetry,
    isDuplicate: false,
    write,
    isFloorSettled: false,
  }
  const at = tally.attempts.findLastIndex((other) => compareAttempts(other, attempt) < 0) + 1
  return { ...tally, shares, attempts: tally.attempts.toSpliced(at, 0, attempt) }
}

export function attemptsWith({ attempts }: Tally, token: string, nowMs: number): readonly IncrementAttempt[] {
  return attempts.filter((attempt) => attempt.token === token && isRecent(attempt, nowMs))
}

/** Whether an increment that was made at `sinceMs` or later may have been forgotten. */
export function mayHaveForgotten({ attempts, forgottenUpToMs }: Tally, sinceMs: number, nowMs: number): boolean {
  if (forgottenUpToMs > 0 && sinceMs <= forgottenUpToMs) return true
  const later = attempts.filter(({ atMs, isDuplicate }) => !isDuplicate && atMs >= sinceMs)
  return later.length >= INCREMENTS_REMEMBERED || nowMs - sinceMs >= IDEMPOTENCY_WINDOW_MS
}

/**
 * Drops the attempts below the settled floors, unless the tally lacks a write that may hold one of their duplicates.
 */
export function settle(tally: Tally, { floors, base, shares }: Settlement, nowMs: number): Tally {
  const isIncluded = (share: Share): boolean =>
    share.id.actor <= tally.base.upTo ||
    tally.shares.some((own) => compareShares(own, share) === 0 && own.revision >= share.revision)
  if (base.upTo > tally.base.upTo || !shares.every(isIncluded)) return tally
  return compact({ ...tally, attempts: withFloorsSettled(tally.attempts, floors) }, NONE_RETIRED, nowMs, null)
}

/**
 * Returns a smaller tally with the same sum. `tally` must include every write of the actors up to `retired`. `writer`
 * is the dot of the write that will carry the result, if its actor holds the newest state of its own share.
 */
export function compact(tally: Tally, retired: Actor, nowMs: number, writer: Dot | null): Tally {
  const marked = withDuplicatesMarked(tally.attempts)
  const duplicates = marked.filter(({ isDuplicate }) => isDuplicate)
  const folded = tally.shares.filter(({ id }) => id.actor <= retired)
  const sum = folded.reduce((total, share) => total + netOf(share, duplicates), tally.base.sum)
  const pending = new Set<IncrementAttempt>()
  const shares = tally.shares.slice(folded.length).map((share): Share => {
    const included = pendingIn(share, duplicates)
    if (share.id.actor === writer?.actor && included.length > DUPLICATES_MAX)
      return { id: share.id, revision: writer.counter, total: netOf(share, included), subtractedUpTo: writer.counter }
    for (const duplicate of included) pending.add(duplicate)
    return share
  })
  const recent = marked.filter((attempt) => !attempt.isDuplicate && isRecent(attempt, nowMs))
  if (recent.length > INCREMENTS_REMEMBERED) recent.sort((a, b) => a.atMs - b.atMs || a.revision - b.revision)
  const needed = withoutSettled(recent)
  const retries = needed.filter(({ isRetry }) => isRetry).slice(-RETRIES_REMEMBERED)
  const kept = new Set([...needed.slice(-INCREMENTS_REMEMBERED), ...retries])
  const attempts = marked.filter((attempt) => kept.has(attempt) || pending.has(attempt))
  const forgottenUpToMs = Math.max(tally.forgottenUpToMs, needed.length < recent.length ? startIfFull(recent) : 0)
  return { base: folded.length > 0 ? { upTo: retired, sum } : tally.base, shares, attempts, forgottenUpToMs }
}

/** The time of the oldest attempt that fits into the list, or 0 if the list is not full. */
function startIfFull(attempts: readonly IncrementAttempt[]): number {
  if (attempts.length < INCREMENTS_REMEMBERED) return 0
  const timesMs = attempts.map(({ atMs }) => atMs).sort((a, b) => a - b)
  return timesMs.at(-INCREMENTS_REMEMBERED) ?? 0
}

function isRecent({ atMs }: IncrementAttempt, nowMs: number): boolean {
  return Math.abs(nowMs - atMs) < IDEMPOTENCY_WINDOW_MS
}

/**
 * Marks all attempts of an increment but the first as duplicates. Actors sort by epoch, so the attempt that counts is
 * never folded later than its duplicates.
 */
function withDuplicatesMarked(attempts: readonly IncrementAttempt[]): readonly IncrementAttempt[] {
  const firsts = new Map<string, IncrementAttempt>()
  return attempts.map((attempt) => {
    // The bare floors of one client share a token, and none may be dropped as the duplicate of a lower one.
    if (attempt.isDuplicate || isBareFloor(attempt)) return attempt
    const first = firsts.get(attempt.token)
    if (first?.amount === attempt.amount && isRecent(first, attempt.atMs)) return { ...attempt, isDuplicate: true }
    firsts.set(attempt.token, attempt)
    return attempt
  })
}

/** The duplicates that the share's total includes. */
function pendingIn({ id, revision }: Share, duplicates: readonly IncrementAttempt[]): readonly IncrementAttempt[] {
  return duplicates.filter((one) => compareDots(one.share, id) === 0 && one.revision <= revision)
}

function netOf(share: Share, duplicates: readonly IncrementAttempt[]): bigint {
  return pendingIn(share, duplicates).reduce((total, { amount }) => total - amount, share.total)
}

function compareShares(a: Share, b: Share): number {
  return compareDots(a.id, b.id)
}

function compareAttempts(a: IncrementAttempt, b: IncrementAttempt): number {
  return (
    compareDots(a.share, b.share) || a.revision - b.revision || (a.token < b.token ? -1 : Number(a.token > b.token))
  )
}

/** Merges two sorted lists. `pick` chooses between items that compare as equal. */
function unite<T>(a: readonly T[], b: readonly T[], compare: (a: T, b: T) => number, pick: (a: T, b: T) => T): T[] {
  const united: T[] = []
  let at = 0
  for (const mine of a) {
    while (at < b.length && compare(b[at] as T, mine) < 0) united.push(b[at++] as T)
    united.push(at < b.length && compare(b[at] as T, mine) === 0 ? pick(mine, b[at++] as T) : mine)
  }
  return united.concat(b.slice(at))
}
