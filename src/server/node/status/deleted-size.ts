// Sums up the records of a partition's deleted and expired keys, which count towards their bucket's ceiling.
//
// A record counts for as long as the bucket's own use keeps it: for its change feed, for retries, or until the next purge.
// One that stays longer waits for an absent member, which is not the tenant's doing. So the records are summed by the time
// at which they stop counting, and nothing needs to know which members are absent.

import { windowStartOf } from '../../../core/at-most-once/attempts.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../../../core/at-most-once/tokens.ts'
import { writtenAtMsOf } from '../../../core/causality/backdating.ts'
import { isMarker, MARKER_RETENTION_MS } from '../../../core/causality/expiry.ts'
import { writtenExpiryOf } from '../../../core/causality/expiry-marker.ts'
import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { KeyRecord } from '../../../core/causality/record.ts'
import type { Version } from '../../../core/causality/version.ts'
import { eventIdLagMs } from '../../../core/event-id-lag.ts'
import type { BucketSettings } from '../../../core/membership/bucket-settings.ts'
import { RESULT_WINDOW_MS } from '../../../extensions/atomic/model/result-window.ts'
import { VALUE_FORMATS } from '../value-formats.ts'

/** The time in which tombstone GC purges what is due, if all members are there. It is three of its intervals. */
const PURGE_MS = 30_000
/** A period's end is rounded up by at most this share of it, so that a partition has few sums. */
const ROUNDING = 1 / 8

export type Retention = Pick<BucketSettings, 'conflict' | 'changesSeconds'>

export class DeletedSize {
  readonly #retention: Retention
  readonly #bytesByEnd = new Map<number, number>()
  /** The sums that ended up to this time are dropped. */
  #droppedUpToMs = -Infinity

  constructor(retention: Retention) {
    this.#retention = retention
  }

  /** Adds a record without a live value, or with negative `bytes` removes it. */
  add(record: KeyRecord, bytes: number): void {
    const endMs = this.#endOf(record)
    if (endMs <= this.#droppedUpToMs) return
    const sum = (this.#bytesByEnd.get(endMs) ?? 0) + bytes
    if (sum === 0) this.#bytesByEnd.delete(endMs)
    else this.#bytesByEnd.set(endMs, sum)
  }

  bytesAt(nowMs: number): number {
    this.#droppedUpToMs = Math.max(this.#droppedUpToMs, nowMs)
    let total = 0
    for (const [endMs, bytes] of this.#bytesByEnd) {
      if (endMs <= nowMs) this.#bytesByEnd.delete(endMs)
      else total += bytes
    }
    return total
  }

  #endOf({ versions, tokenTombstones }: KeyRecord): number {
    let endMs = -Infinity
    for (const version of versions) {
      const endedAtMs = Math.max(writtenAtMsOf(version), writtenExpiryOf(version) ?? 0)
      endMs = Math.max(endMs, periodEnd(endedAtMs, this.#keptMsOf(version)))
    }
    for (const token of tokenTombstones) {
      const windowMs = msFromHybrid(windowStartOf(token)) + IDEMPOTENCY_WINDOW_MS - msFromHybrid(token.timestamp)
      // A brief token's window is found by subtraction, so it is rounded to give all such tokens the same steps.
      endMs = Math.max(endMs, periodEnd(msFromHybrid(token.timestamp), 1000 * Math.round(windowMs / 1000)))
    }
    return endMs
  }

  #keptMsOf(version: Version): number {
    const { conflict, changesSeconds } = this.#retention
    const feedMs = 2000 * changesSeconds + eventIdLagMs(changesSeconds)
    if (version.content === null) return feedMs
    if (conflict === 'atomic') return feedMs + RESULT_WINDOW_MS
    return isMarker(version) || VALUE_FORMATS.hasRemovals(version) ? feedMs + MARKER_RETENTION_MS : feedMs
  }
}

/** When a record that is kept for `keptMs` from `startMs` on has been purged. */
function periodEnd(startMs: number, keptMs: number): number {
  const periodMs = keptMs + PURGE_MS
  const stepMs = Math.ceil(periodMs * ROUNDING)
  return Math.ceil((startMs + periodMs) / stepMs) * stepMs
}
