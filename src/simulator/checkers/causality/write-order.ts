// Checks G16: whatever wall clocks did before, a strict `lww` write is ordered after every strict write that ended before
// it began, and no key becomes unwritable. `freshness.ts` and `final-state.ts` check that reads return the greatest
// timestamp.

import { compareDots, formatDot } from '../../../core/causality/dot.ts'
import { expiryTimestampOf, timestampAfter } from '../../../core/causality/hybrid-clock.ts'
import { greatestTimestamp } from '../../../core/causality/version.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import { primaryKnows, primariesOf, recordAt, storageOf } from '../../evidence/holdings.ts'
import type { ObservedFailure, ObservedWrite } from '../../evidence/observed-operation.ts'
import { ALL_CLOCKS, type Stability } from '../../evidence/stability.ts'
import type { World } from '../../world.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

/** How long the nodes get to notice that their clocks were corrected. */
const REACTION_MS = 1500

/** Compares an acknowledged write with the earlier strict writes that some primary still stores. */
export function checkWriteOrder(world: World, { key, write, outcome, startedAt, endedAt }: ObservedWrite): void {
  if (key.conflict !== 'lww' || !write || !outcome.version || outcome.receipt.guarantee !== 'strict') return
  const attempt = write.attempts.get(formatDot(outcome.version))
  if (!attempt || attempt.sentAt === null) return
  // An idempotent write begins with its first request.
  const beganAt = write.hasToken ? write.startedAt : startedAt
  write.strictAck ??= { at: endedAt, timestamp: attempt.timestamp, dot: attempt.dot }
  const { n } = outcome.receipt
  if (
    2 * effectiveQuorum(key.settings.w, n) <= n ||
    !world.violations.judges('G16 write order', lossOf(world, key, beganAt))
  )
    return
  for (const earlier of key.writes) {
    const ack = earlier.strictAck
    if (!ack || earlier.fate !== 'acknowledged' || ack.at >= beganAt) continue
    if ((ack.timestamp - attempt.timestamp || compareDots(ack.dot, attempt.dot)) < 0) continue
    if (!isNotPurged(world, key, earlier, ack.timestamp)) continue
    world.violations.add(
      'G16',
      `${describe(write)} of ${key.name} is acknowledged as strict and loses to ${describe(earlier)}, which ended before it began`,
    )
  }
}

/**
 * In `lww` a version that leaves a coordinator must have a greater timestamp than the stored versions that its context
 * has seen.
 */
export function checkTimestamp(world: World, key: KeyHistory, write: WriteRecord, keyState: KeyState): void {
  const [version] = keyState.versions
  if (!version || key.conflict !== 'lww' || lossOf(world, key, write.startedAt)) return
  checkBackdating(world, key, write, keyState)
  for (const seen of key.writes) {
    for (const { dot, timestamp } of seen.attempts.values()) {
      if (seen === write || timestamp < version.timestamp || !seen.names(keyState.seen, dot)) continue
      if (seen.strictAck?.timestamp !== timestamp || !isNotPurged(world, key, seen, timestamp)) continue
      world.violations.add(
        'G16',
        `${describe(write)} of ${key.name} has no later timestamp than ${describe(seen)}, which it saw`,
      )
    }
  }
}

/** A backdated write must directly follow what it replaces, or it could beat a later write that it has not seen. */
function checkBackdating(world: World, key: KeyHistory, write: WriteRecord, { versions, seen }: KeyState): void {
  if (write.datedAfter === null) return
  // A conditional write replaces what it finds, which may be a dead version that only one primary has not purged.
  const found = write.isConditional ? key.writes.filter((other) => other !== write) : []
  const timestamps = found.flatMap(({ attempts, kind, ttlMs }) =>
    [...attempts.values()]
      .filter(({ dot }) => seen.has(dot) || (write.kind === 'put' && (kind === 'delete' || ttlMs !== null)))
      .map(({ timestamp }) => expiryTimestampOf(timestamp)),
  )
  if (greatestTimestamp(versions) <= timestampAfter(Math.max(write.datedAfter, ...timestamps))) return
  world.violations.add('G16', `${describe(write)} of ${key.name} is not dated just after what it replaces`)
}

/** Once the clocks are right and all primaries are reachable and complete, no write is refused for its timestamp. */
export function checkWritable(world: World, stability: Stability, failure: ObservedFailure): void {
  const { key, outcome, options, host, startedAt } = failure
  const answers = outcome.type === 'quorum-not-met' ? outcome.replicas.map(({ answer }) => answer) : []
  if (outcome.type !== 'clock-ahead' && !answers.includes('refused:clock-ahead')) return
  if (options.timeoutMs < 1000 || failure.bootstrappingAtStart.size > 0 || lossOf(world, key, startedAt)) return
  const since = startedAt - REACTION_MS
  const primaries = primariesOf(world.cluster, key)
  if (
    !stability.isClearSince(ALL_CLOCKS, since) ||
    !primaries.every((primary) => stability.isRouteClearSince(host, primary, since))
  )
    return
  // A client may have seen a version that no primary has now: a hint still holds it, or a lost disk did.
  const context = 'context' in options && typeof options.context === 'object' ? options.context : null
  const storages = primaries.flatMap((primary) => storageOf(world.cluster.host(primary)) ?? [])
  const seenDots = key.writes.flatMap(({ dots }) => dots).filter((dot) => context?.seen.has(dot))
  if (seenDots.some((dot) => !storages.some((storage) => primaryKnows(storage, key, dot)))) return
  world.violations.add(
    'G16',
    `a ${failure.kind} of ${key.name} through ${host} is refused for its timestamp: ${JSON.stringify(outcome)}`,
  )
}

/** False if the write is a tombstone or has a TTL, and a primary has purged it: a smaller timestamp then wins. */
function isNotPurged(world: World, key: KeyHistory, write: WriteRecord, timestamp: number): boolean {
  const mayBePurged = key.writes.some(
    (other) => other.timestamp >= timestamp && (other.kind === 'delete' || other.ttlMs !== null),
  )
  if (!mayBePurged || key.settings.eviction) return true
  return primariesOf(world.cluster, key).every((primary) => {
    const storage = storageOf(world.cluster.host(primary))
    if (!storage || !write.isIn(storage.clockOf(key.partition))) return true
    return recordAt(storage, key)?.versions.some((version) => version.timestamp >= timestamp) === true
  })
}
