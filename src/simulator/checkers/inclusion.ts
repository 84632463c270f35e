// Decides whether a read's result includes a given set of dots, which most checkers depend on. Each value in the set
// must be shown, or its absence must be explained by expiry or by a write that superseded it. No value may be shown
// that a write in the set has superseded. In a bucket with eviction, showing nothing is always allowed.

import type { DotSet } from '../../core/causality/dot-set.ts'
import { type Dot, formatDot } from '../../core/causality/dot.ts'
import type { Version } from '../../core/causality/version.ts'
import type { KeyHistory, WriteRecord } from '../history.ts'

export interface Answer {
  readonly versions: readonly Version[]
  /** The response's context, or null if it had none. */
  readonly seen: DotSet | null
  readonly startedAt: number
  readonly endedAt: number
}

export interface Judgement {
  /** Writes in the set that are not shown, although the result reflects no write that could have superseded them. */
  readonly missing: readonly WriteRecord[]
  /** Versions that are shown although `by`, a write in the set, superseded them. */
  readonly risen: readonly { readonly version: Version; readonly write: WriteRecord; readonly by: WriteRecord }[]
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
  const isPurgeable = (other: WriteRecord): boolean =>
    other.kind === 'delete' || mayBeExpired(other, answer.endedAt, slackMs)
  const risen: { version: Version; write: WriteRecord; by: WriteRecord }[] = []
  for (const version of answer.versions.map((one) => key.asWritten(one))) {
    const write = key.writeOf(version)
    if (!write) continue
    // A superseding write counts even if it was never acknowledged or shown: it may have been purged before any client
    // saw it.
    const mayHaveBeen = (by: WriteRecord): boolean =>
      by.fate !== 'void' && by.attempts.size > 0 && by.startedAt <= answer.endedAt
    const isGone = (other: WriteRecord): boolean => hasLeft(key, other, mayHaveBeen, isPurgeable)
    const by = key.writes.find(
      (other) => other.isIn(join) && supersedes(key, other, write, version, { join, reported, isGone }),
    )
    if (by) risen.push({ version, write, by })
  }
  return { missing, risen }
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
  if (key.conflict === 'siblings') return false
  return other.timestamp >= write.leastTimestamp
}

/** Whether, in an `lww` bucket, a version with a greater timestamp may have been purged before this one arrived. */
export function comesLate(key: KeyHistory, { dot, timestamp }: Pick<Version, 'dot' | 'timestamp'>): boolean {
  // In a bucket with eviction, the eviction mark still beats a late version after the greater one is gone.
  if (key.conflict !== 'lww' || key.settings.eviction || key.strict.has(dot)) return false
  const isPurgeable = ({ kind, ttlMs }: WriteRecord): boolean => kind === 'delete' || ttlMs !== null
  const wasSent = ({ fate }: WriteRecord): boolean => fate !== 'void'
  return key.writes.some(
    (other) =>
      wasSent(other) &&
      [...other.attempts.values()].some((attempt) => attempt.timestamp > timestamp) &&
      hasLeft(key, other, wasSent, isPurgeable),
  )
}

interface Evidence {
  readonly join: DotSet
  readonly reported: DotSet | null
  /** Whether the write, or one that superseded it, is a tombstone or has expired, and so may have been purged. */
  readonly isGone: (write: WriteRecord) => boolean
}

function hasLeft(
  key: KeyHistory,
  write: WriteRecord,
  counts: (by: WriteRecord) => boolean,
  isPurgeable: (write: WriteRecord) => boolean,
): boolean {
  return isPurgeable(write) || key.writes.some((by) => isPurgeable(by) && counts(by) && takesPlaceOf(key, by, write))
}

function supersedes(
  key: KeyHistory,
  other: WriteRecord,
  write: WriteRecord,
  version: Version,
  { join, reported, isGone }: Evidence,
): boolean {
  if (other === write) return false
  for (const attempt of other.attempts.values()) {
    if (!join.has(attempt.dot)) continue
    if (attempt.seen.has(version.dot)) return true
    // In `siblings` buckets, superseding one attempt of a write supersedes them all. In `lww` buckets, each attempt
    // competes with its own timestamp.
    // The exception is a write that could not follow a future timestamp in its context, and said so in its receipt.
    if (key.conflict === 'siblings' && reported?.has(attempt.dot)) {
      const named = [...write.attempts.values()].filter(({ dot }) => write.names(attempt.seen, dot))
      if (named.some(({ timestamp }) => !attempt.mayLeaveDuplicate || timestamp < attempt.timestamp)) return true
    }
    // A greater timestamp wins only on a replica that holds both versions. If it was deleted or expired and then
    // purged, a hint that no primary had seen can arrive too late to lose to it. The delete had not seen that hint's
    // write either.
    if (key.conflict === 'lww' && attempt.timestamp > version.timestamp) {
      const haveMet = key.strict.has(version.dot) && !key.late.has(version.dot)
      if (haveMet || key.settings.eviction || !isGone(other)) return true
    }
  }
  return false
}

export function describe(write: WriteRecord): string {
  return `${write.kind} ${write.id} (${write.fate}, ${write.dots.map((dot: Dot) => formatDot(dot)).join('+') || 'never sent'})`
}
