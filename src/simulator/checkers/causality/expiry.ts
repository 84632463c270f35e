// Checks G15: a value expires within the clock bound of its expiry time, and never reappears after a strict read has
// reported it as expired.

import { formatDot } from '../../../core/causality/dot.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { ObservedRead } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

/** The largest difference between two clocks that are within the bound, plus rounding and all steps so far. */
export function expirySlackMs(world: World): number {
  return 2 * world.plan.clockOffsetMsMax + 60 + world.clockStepsMs
}

export function checkExpiry(world: World, read: ObservedRead): void {
  const { key, outcome } = read
  const shown = new Set(outcome.type === 'found' ? outcome.versions.map((version) => key.writeOf(version)) : [])
  if (key.writes.every(({ ttlMs }) => ttlMs === null) || !world.violations.judges('G15 expiry', lossOf(world))) return
  for (const write of key.writes) {
    if (write.ttlMs === null || write.attempts.size === 0) continue
    // `touch.ts` checks the expiry of touches.
    if (shown.has(write) && !write.isTouched) {
      const latest = Math.min(latestStartOf(write), reportedStartOf(world, read, write)) + write.ttlMs
      if (read.startedAt > latest + expirySlackMs(world)) {
        world.violations.add(
          'G15',
          `${describe(write)} of ${key.name} is shown ${(read.startedAt - latest).toFixed(0)} ms after its expiry time`,
        )
      }
    }
    if (outcome.receipt.guarantee !== 'strict' || key.suspended || key.suspendedAt >= read.startedAt) continue
    const expiredAt = key.expiredAt.get(write)
    const isBack = expiredAt !== undefined && expiredAt < read.startedAt && shown.has(write)
    if (isBack) {
      world.violations.add(
        'G15',
        `${describe(write)} of ${key.name} is live again after a strict read at ${expiredAt.toFixed(0)} reported it as expired`,
      )
    }
    // In a bucket with eviction, a miss does not mean that the value has expired.
    if (shown.has(write) || key.expiredAt.has(write) || key.settings.eviction) continue
    if (key.conflict === 'lww' && mayHaveLost(key, write)) continue
    // The read had to include the write, did not show it, and no write supersedes it. So the read treated it as
    // expired.
    if (write.isIn(read.strictAtStart) && !key.writes.some((other) => other.covers(write)))
      key.expiredAt.set(write, read.endedAt)
  }
}

/** The latest time from which the write's TTL may count. Each attempt has its own, which precedes its sending. */
function latestStartOf({ attempts, fate, hasToken, lastEndedAt }: WriteRecord): number {
  if (fate === 'acknowledged' && !hasToken && lastEndedAt > 0) return lastEndedAt
  return Math.max(...attempts.values().map(({ sentAt }) => sentAt ?? Infinity))
}

/** With siblings, all attempts expire with the first. A strict read knows of those that strict operations have reported. */
function reportedStartOf(world: World, read: ObservedRead, { attempts }: WriteRecord): number {
  const { key, outcome, startedAt, reportedAtStart } = read
  const isBound =
    key.conflict === 'siblings' && outcome.receipt.guarantee === 'strict' && !lossOf(world, key, startedAt)
  const reported =
    isBound && attempts.size > 1 ? [...attempts.values()].filter(({ dot }) => reportedAtStart.has(dot)) : []
  return Math.min(...reported.map(({ sentAt }) => sentAt ?? Infinity))
}

/**
 * Whether, in `lww`, the write may be missing for a reason other than expiry: another write may have beaten it, or it
 * has several attempts with different expiries.
 */
function mayHaveLost(key: KeyHistory, write: WriteRecord): boolean {
  return (
    write.attempts.size > 1 ||
    write.hasToken ||
    key.writes.some((other) => other !== write && other.timestamp >= write.timestamp)
  )
}

/** A tombstone that no client asked for records an expiry or a cancellation. */
export function noteExpiryTombstones(key: KeyHistory, { versions, seen }: KeyState): void {
  for (const version of versions) {
    const { dot, timestamp } = version
    if (version.content !== null || key.writeOf(version) || key.expiryTombstones.has(formatDot(dot))) continue
    key.expiryTombstones.set(formatDot(dot), { dot, timestamp, seen: seen.clone() })
  }
}
