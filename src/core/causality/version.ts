// A version is the result of a single write to a key. Versions are immutable, and two versions with the same dot are
// the same version.

import { compareDots, type Dot } from './dot.ts'
import type { HybridTime } from './hybrid-clock.ts'
import type { AttemptToken } from '../at-most-once/tokens.ts'

export interface Content {
  readonly contentType: string
  /**
   * The metadata as (name, value) pairs, in the order given. A client's names are in lower case, without the header
   * prefix.
   */
  readonly meta: readonly (readonly [string, string])[]
  readonly bytes: Uint8Array
}

export const NO_META: Content['meta'] = []

/** Marks a version that only gives an earlier write a new expiry (`touch.ts`). */
export interface Touch {
  /** The dot of the PUT that wrote the value. */
  readonly origin: Dot
  /** Orders the touches of one value. Always positive. */
  readonly time: HybridTime
}

/** Marks a value that a lease holder computed (`lease-write.ts`). */
export interface LeaseWrite {
  /** The time from the grant of the lease until the write. */
  readonly computeMs: number
  /** The value's TTL, or 0 if it has none. */
  readonly lifetimeMs: number
}

export interface Version {
  readonly dot: Dot
  readonly timestamp: HybridTime
  /** Absolute expiry in milliseconds since the epoch, or null. An expired version acts as its own tombstone. */
  readonly expiresAtMs: number | null
  readonly token: AttemptToken | null
  /** Null for a tombstone. */
  readonly content: Content | null
  /** Present if the version only gives an earlier write a new expiry. The timestamp is then that write's. */
  readonly touch?: Touch
  /** Present if a lease holder wrote the value. A touch does not keep it. */
  readonly leaseWrite?: LeaseWrite
  /** Present if the value's timestamp is backdated (`backdating.ts`): when it was written. A touch keeps it. */
  readonly writtenAtMs?: number
}

/** Whether clients can see the version: it is neither a tombstone nor expired at `nowMs`. */
export function isLive(version: Version, nowMs: number): boolean {
  return version.content !== null && (version.expiresAtMs === null || version.expiresAtMs > nowMs)
}

/** The dot of the write that the version's content came from. Clients know a value by this dot. */
export function originOf({ dot, touch }: Version): Dot {
  return touch === undefined ? dot : touch.origin
}

/** The last-writer-wins order: (timestamp, dot). The touches of a write directly follow it, by (time, dot). */
export function compareByTimestamp(a: Version, b: Version): number {
  return compareOrigins(a, b) || (a.touch?.time ?? 0) - (b.touch?.time ?? 0) || compareDots(a.dot, b.dot)
}

/** The last-writer-wins order of the writes that the versions came from. It ties a write with its touches. */
export function compareOrigins(a: Version, b: Version): number {
  return a.timestamp - b.timestamp || compareDots(originOf(a), originOf(b))
}

/** 0 if there are no versions. */
export function greatestTimestamp(versions: readonly Version[]): HybridTime {
  let greatest = 0
  for (const { timestamp } of versions) if (timestamp > greatest) greatest = timestamp
  return greatest
}
