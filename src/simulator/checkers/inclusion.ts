// Decides whether a read's result includes a given set of dots, which most checkers depend on. Each value in the set
// must be shown, or its absence must be explained by expiry or by a write that superseded it. No value may be shown
// that a write in the set has superseded. In a bucket with eviction, showing nothing is always allowed.

import type { DotSet } from '../../core/causality/dot-set.ts'
import { type Dot, formatDot, sameDot } from '../../core/causality/dot.ts'
import type { Version } from '../../core/causality/version.ts'
import type { Found, NotFound } from '../../dynamo/coordinator/operations.ts'
import type { KeyHistory, WriteRecord } from '../evidence/history.ts'

export interface Answer {
  readonly versions: readonly Version[]
  /** The response's context, or null if it had none. */
  readonly seen: DotSet | null
  readonly startedAt: number
  readonly endedAt: number
}

/** An undefined `read` stands for a key that is absent. */
export function answerOf(
  key: KeyHistory,
  read: Found | NotFound | undefined,
  startedAt: number,
  endedAt: number,
): Answer {
  const versions = read?.type === 'found' ? read.versions : []
  return { versions, seen: read?.context ? key.seenBy(read.context) : null, startedAt, endedAt }
}

export interface Judgement {
  /** Writes in the set that are not shown, although the result reflects no write that could have superseded them. */
  readonly missing: readonly WriteRecord[]
  /** Versions that are shown although `by`, a write in the set, superseded them. */
  readonly risen: readonly { readonly version: Version; readonly write: WriteRecord; readonly by: WriteRecord }[]
  /** Set if the answer shows an `lww` version that would have lost, had the greater one not been purged before it came. */
  readonly isLate?: true
}

/**
 * Compares `answer` with `join`, the dots that it must include. `slackMs` is the clock error allowed for expiry.
 *
 * `reported` holds the writes of `join` that were acknowledged or shown themselves, not just named in a later write's
 * context. A replica that holds such a write knows which idempotent writes it superseded, and so hides all of their
 * attempts.
 */
export function judge(
  key: KeyHistory,
  join: DotSet,
  answer: Answer,
  slackMs: number,
  reported: DotSet | null = null,
): Judgement {
  if (key.settings.eviction && answer.versions.every(({ content }) => content === null))
    return { missing: [], risen: [] }
  const shown = new Set(answer.versions.map((version) => key.writeOf(version)))
  const missing = key.writes.filter(
    (write) =>
      write.kind === 'put' &&
      !shown.has(write) &&
      write.isIn(join) &&
      !mayBeExpired(write, answer.endedAt, slackMs) &&
      !isExplained(key, write, answer, shown, slackMs, new Set()),
  )
  const risen: { version: Version; write: WriteRecord; by: WriteRecord }[] = []
  let isLate = false
  for (const version of answer.versions.map((one) => key.asWritten(one))) {
    const write = key.writeOf(version)
    if (!write) continue
    const outranks = (other: WriteRecord): boolean => {
      if (key.conflict !== 'lww' || !hasGreaterTimestamp(other, version, join)) return false
      if (!mayBePurged(key, other, latestArrival(key, write, version, answer), slackMs)) return true
      isLate = true
      return false
    }
    const by = key.writes.find(
      (other) => other !== write && (supersedes(key, other, write, version, join, reported) || outranks(other)),
    )
    if (by) risen.push({ version, write, by })
  }
  return isLate ? { missing, risen, isLate } : { missing, risen }
}

function mayBeExpired(write: WriteRecord, at: number, slackMs: number): boolean {
  return write.ttlMs !== null && at >= write.startedAt + write.ttlMs - slackMs
}

/** Whether a write that the result reflects superseded `write`, directly or through a chain of writes. */
function isExplained(
  key: KeyHistory,
  write: WriteRecord,
  answer: Answer,
  shown: ReadonlySet<WriteRecord | null>,
  slackMs: number,
  visited: Set<WriteRecord>,
): boolean {
  visited.add(write)
  // Search backwards, because most writes are superseded by a recent one.
  for (let at = key.writes.length - 1; at >= 0; at--) {
    const other = key.writes[at] as WriteRecord
    if (visited.has(other) || other.fate === 'void' || other.attempts.size === 0 || other.startedAt > answer.endedAt)
      continue
    if (!takesPlaceOf(key, other, write)) continue
    if (shown.has(other) || (answer.seen && other.isIn(answer.seen))) return true
    // Tombstones and expired versions are purged, after which no context names them.
    if (other.kind === 'delete' || mayBeExpired(other, answer.endedAt, slackMs)) return true
    if (isExplained(key, other, answer, shown, slackMs, visited)) return true
  }
  return false
}

function takesPlaceOf(key: KeyHistory, other: WriteRecord, write: WriteRecord): boolean {
  if (other.covers(write)) return true
  if (key.conflict === 'siblings') return mayCancel(other, write)
  return other.timestamp >= write.leastTimestamp
}

/** G2 lets a conditional write remove another that has failed, if neither has seen the other. */
function mayCancel(winner: WriteRecord, loser: WriteRecord): boolean {
  return winner.isConditional && loser.isConditional && loser.fate !== 'acknowledged' && !loser.covers(winner)
}

function hasGreaterTimestamp(other: WriteRecord, version: Version, join: DotSet): boolean {
  for (const { dot, timestamp } of other.attempts.values())
    if (timestamp > version.timestamp && join.has(dot)) return true
  return false
}

/**
 * A greater timestamp wins only on a replica that holds both versions, so it matters how late a version may have
 * arrived. It is -Infinity if that does not matter: a strict read has already shown that a strict write lost, or the
 * bucket's eviction mark beats a late version after the greater one is gone.
 */
function latestArrival(key: KeyHistory, write: WriteRecord, { dot }: Version, answer: Answer): number {
  if (key.settings.eviction) return -Infinity
  if (!key.strict.has(dot)) return answer.endedAt
  const { strictAck, lostSince = Infinity } = write
  if (strictAck && sameDot(strictAck.dot, dot) && lostSince < answer.startedAt) return -Infinity
  return write.attempts.get(formatDot(dot))?.strictSince ?? -Infinity
}

/**
 * Whether, at that time, the write or one that replaced it was a tombstone or had expired. The latter counts even if it
 * was never acknowledged or shown, because it may have been purged before any client saw it.
 */
function mayBePurged(key: KeyHistory, write: WriteRecord, at: number, slackMs: number): boolean {
  const isDead = (one: WriteRecord): boolean =>
    one.fate !== 'void' &&
    one.attempts.size > 0 &&
    one.startedAt <= at &&
    (one.kind === 'delete' || mayBeExpired(one, at, slackMs))
  return key.writes.some((by) => isDead(by) && (by === write || takesPlaceOf(key, by, write)))
}

function supersedes(
  key: KeyHistory,
  other: WriteRecord,
  write: WriteRecord,
  version: Version,
  join: DotSet,
  reported: DotSet | null,
): boolean {
  for (const attempt of other.attempts.values()) {
    if (!join.has(attempt.dot)) continue
    if (attempt.seen.has(version.dot)) return true
    // In `siblings` buckets, superseding one attempt of a write supersedes them all. In `lww` buckets, each attempt
    // competes with its own timestamp.
    // E3 has two exceptions: a write that could not follow a future timestamp in its context and said so in its
    // receipt, and an attempt that has itself superseded a later write.
    if (key.conflict === 'siblings' && reported?.has(attempt.dot)) {
      const named = [...write.attempts.values()].filter(
        ({ dot, timestamp }) =>
          write.names(attempt.seen, dot) && !supersededWriteSince(key, write, version.dot, timestamp),
      )
      if (named.some(({ timestamp }) => !attempt.mayLeaveDuplicate || timestamp < attempt.timestamp)) return true
    }
  }
  return false
}

/** Whether the attempt of `write` with this dot superseded another write whose timestamp is `since` or later. */
function supersededWriteSince(key: KeyHistory, write: WriteRecord, dot: Dot, since: number): boolean {
  const seen = write.attempts.get(formatDot(dot))?.seen
  if (seen === undefined) return false
  return key.writes.some(
    (other) => other !== write && other.attempts.values().some((one) => one.timestamp >= since && seen.has(one.dot)),
  )
}

export function describe(write: WriteRecord): string {
  return `${write.kind} ${write.id} (${write.fate}, ${write.dots.map((dot: Dot) => formatDot(dot)).join('+') || 'never sent'})`
}
