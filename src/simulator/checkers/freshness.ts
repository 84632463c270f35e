// Checks G9, and G4 between strict reads: a strict read includes everything from the strict operations that ended
// before it began. Each key keeps a running join of those operations, and a read takes a snapshot of it when it begins.
// In a bucket with eviction, a read may miss instead, and a failure is one of G18.

import { formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import type { Observed, ObservedRead, ObservedWrite } from '../observed.ts'
import type { KeyHistory } from '../history.ts'
import { isMovingSince, type World } from '../world.ts'
import { expirySlackMs } from './expiry.ts'
import { comesLate, describe, judge } from './inclusion.ts'

export function checkFreshness(world: World, read: ObservedRead): void {
  const { key, outcome } = read
  const isStrict = outcome.receipt.guarantee === 'strict'
  if (!isStrict && !overlapsWrites(world, read)) return
  const seen = outcome.context ? key.seenBy(outcome.context) : null
  const isTrusted = mustBeFresh(world, read)
  if (isTrusted) {
    const versions = outcome.type === 'found' ? outcome.versions : []
    const answer = { versions, seen, startedAt: read.startedAt, endedAt: read.endedAt }
    const { missing, risen } = judge(key, read.strictAtStart, answer, expirySlackMs(world), read.reportedAtStart)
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
  if (outcome.type === 'found') {
    for (const version of outcome.versions.map((one) => key.asWritten(one))) {
      const { dot } = version
      if (comesLate(key, version)) key.late.add(dot)
      key.strict.add(dot)
      key.reported.add(dot)
    }
  }
  if (seen && isTrusted && !read.options.context) {
    noteLateVersions(key, seen)
    key.joinStrict(seen)
  }
}

/**
 * A DELETE that writes no tombstone is checked like a read, since it reports that the key has no value, or none that
 * its context covers.
 */
export function checkNothingToDelete(world: World, deletion: ObservedWrite): void {
  const { key, outcome, options, host, startedAt, endedAt } = deletion
  if (outcome.receipt.guarantee !== 'strict' || !mustBeFresh(world, deletion)) return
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

function mustBeFresh(world: World, { key, startedAt }: Observed): boolean {
  return world.disksTrusted && !key.suspended && key.suspendedAt < startedAt
}

/**
 * Records `lww` versions that may have arrived late. One primary may have compared such a version with a newer one,
 * while another received it only after purging the newer one and so keeps it.
 */
function noteLateVersions(key: KeyHistory, seen: DotSet): void {
  if (key.conflict !== 'lww') return
  for (const write of key.writes)
    for (const attempt of write.attempts.values())
      if (seen.has(attempt.dot) && comesLate(key, attempt)) key.late.add(attempt.dot)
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
    if (comesLate(key, attempt)) key.late.add(attempt.dot)
    // A retry only replicates the attempt, so its receipt does not say what the attempt carried.
    if (attempt.sentAt !== null && attempt.sentAt >= write.startedAt) attempt.mayLeaveDuplicate = false
    key.joinStrict(attempt.seen)
    key.reported.add(attempt.dot)
  }
}
