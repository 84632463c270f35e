// Checks G9, and G4 between strict reads: a strict read includes everything from the strict operations that ended
// before it began. Each key keeps a running join of those operations, and a read takes a copy of it when it begins.
// In a bucket with eviction, a read may miss instead, and a failure is one of G18.

import { formatDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { ObservedRead, ObservedWrite } from '../../evidence/observed-operation.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { isMovingSince, type World } from '../../world.ts'
import { expirySlackMs } from './expiry.ts'
import { answerOf, describe, judge } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

const CHECKER = 'G4 and G9 freshness'

export function checkFreshness(world: World, read: ObservedRead): void {
  const { key, outcome, strictAtStart, reportedAtStart } = read
  const isStrict = outcome.receipt.guarantee === 'strict'
  if (!isStrict && !overlapsWrites(world, read)) return
  const answer = answerOf(key, outcome, read.startedAt, read.endedAt)
  const { seen } = answer
  const loss = lossOf(world, key, read.startedAt)
  const isTrusted = !loss
  if (loss) world.violations.judges(CHECKER, loss)
  if (isTrusted) {
    const { missing, risen, isLate } = judge(key, strictAtStart, answer, expirySlackMs(world), reportedAtStart)
    world.violations.judges(CHECKER, isLate === true && 'an lww write may have followed a purge')
    const what = `a ${isStrict ? 'strict' : 'quorum'} read of ${key.name} through ${read.host} (${read.startedAt.toFixed(1)}–${read.endedAt.toFixed(1)})`
    const { eviction } = key.settings
    for (const write of missing) world.violations.add(eviction ? 'G18' : 'G9', `${what} misses ${describe(write)}`)
    for (const { write, by, version } of risen) {
      world.violations.add(
        eviction ? 'G18' : 'G4',
        `${what} shows ${describe(write)} as ${formatDot(version.dot)} again, which ${describe(by)} had superseded`,
      )
    }
  }
  if (!isStrict) return
  // A context that the client supplied may come from a non-strict operation, so in that case only the shown versions
  // are joined.
  for (const { dot } of answer.versions.map((one) => key.asWritten(one))) {
    noteArrivals(key, DotSet.of(dot), read.endedAt)
    key.strict.add(dot)
    key.reported.add(dot)
  }
  if (seen && isTrusted && !read.options.context) {
    noteArrivals(key, seen, read.endedAt)
    key.joinStrict(seen)
  }
  if (isTrusted) noteLosers(read)
}

/**
 * A DELETE that writes no tombstone is checked like a read, since it reports that the key has no value, or none that
 * its context covers.
 */
export function checkNothingToDelete(world: World, deletion: ObservedWrite): void {
  const { key, outcome, options, host, startedAt, endedAt } = deletion
  if (outcome.receipt.guarantee !== 'strict' || !world.violations.judges(CHECKER, lossOf(world, key, startedAt))) return
  const given = typeof options.context === 'object' && !options.precondition ? key.seenBy(options.context) : null
  // The response repeats a given context, and so does not name the writes that have superseded what it covers.
  const seen = given ? DotSet.of(...key.writes.flatMap(({ dots }) => dots)) : key.seenBy(outcome.context)
  const covered = given?.intersect(deletion.strictAtStart) ?? deletion.strictAtStart
  for (const write of judge(key, covered, { versions: [], seen, startedAt, endedAt }, expirySlackMs(world)).missing)
    world.violations.add(
      'G9',
      `a strict delete of ${key.name} through ${host} found nothing and missed ${describe(write)}`,
    )
}

/**
 * Whether a read in a bucket with eviction heard from enough primaries to overlap every strict write. It must then be
 * fresh even if its receipt is not strict, which is common: a read that finds an older value usually fails to write it
 * back.
 */
function overlapsWrites(world: World, { key, outcome: { receipt }, startedAt }: ObservedRead): boolean {
  if (!key.settings.eviction || receipt.hinted > 0 || isMovingSince(world, startedAt)) return false
  // The receipt does not say which of its replicas were resyncing.
  if (key.lostCopyAt >= startedAt) return false
  return receipt.replied + effectiveQuorum(key.settings.w, receipt.n) > receipt.n
}

/** Call before `dots` join the strict ones. A version that is purged after this time cannot have missed them. */
function noteArrivals(key: KeyHistory, dots: DotSet, at: number): void {
  if (key.conflict !== 'lww' || dots.isSubsetOf(key.strict)) return
  for (const write of key.writes)
    for (const attempt of write.attempts.values())
      if (dots.has(attempt.dot) && !key.strict.has(attempt.dot)) attempt.strictSince = at
}

/** A strict write that overlaps a purge may win or lose. Once a strict read has shown that it lost, that is final. */
function noteLosers({ key, outcome, startedAt, endedAt }: ObservedRead): void {
  if (key.conflict !== 'lww') return
  const shown = outcome.type === 'found' && outcome.versions[0] && key.writeOf(outcome.versions[0])
  for (const write of key.writes)
    if (write !== shown && write.strictAck && write.strictAck.at < startedAt) write.lostSince ??= endedAt
}

/**
 * A strict write is on enough primaries that every later strict read must include it and everything that it superseded.
 */
export function joinStrictWrite(write: ObservedWrite): void {
  const { key, outcome } = write
  if (outcome.receipt.guarantee !== 'strict' || !outcome.version || !write.write) return
  // The copies that the acknowledgement counted were lost before the response.
  if (write.write.copiesLost >= outcome.receipt.required) return
  const attempt = write.write.attempts.get(formatDot(outcome.version))
  if (attempt) {
    noteArrivals(key, DotSet.of(attempt.dot), write.endedAt)
    // A retry only replicates the attempt, so its receipt does not say what the attempt carried.
    if (attempt.sentAt !== null && attempt.sentAt >= write.startedAt) attempt.mayLeaveDuplicate = false
    key.joinStrict(attempt.seen)
    key.reported.add(attempt.dot)
  }
}
