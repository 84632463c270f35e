// A touch changes only the expiry of a value in an `lww` bucket. Rewriting the value with a new timestamp would undo a
// concurrent PUT or DELETE. So a touch is a copy of the version under a new dot that keeps the timestamp and names the
// original write. It sorts directly above that write and its earlier touches, and below every write that beats them.
//
// On disk and on the wire a touch is the version's last metadata entry.

import { type Dot, formatDot, parseDot } from './dot.ts'
import type { HybridTime } from './hybrid-clock.ts'
import { type Version, originOf, type Touch } from './version.ts'

/** The versions as clients see them: a touched one has the dot of its PUT. Never merge or store the result. */
export function asWritten(versions: readonly Version[]): readonly Version[] {
  if (versions.every(({ touch }) => touch === undefined)) return versions
  return versions.map((version) => ({ ...version, dot: originOf(version) }))
}

/** Returns the touch that gives `held` a new expiry. It sorts after `held` even if the clock has stepped back since. */
export function touched(held: Version, dot: Dot, time: HybridTime, expiresAtMs: number | null): Version {
  const touch = { origin: originOf(held), time: Math.max(time, (held.touch?.time ?? 0) + 1) }
  const version = { dot, timestamp: held.timestamp, expiresAtMs, token: null, content: held.content, touch }
  return held.writtenAtMs === undefined ? version : { ...version, writtenAtMs: held.writtenAtMs }
}

/** Reserved: `KvService` refuses it as a metadata name. */
export const TOUCH_META_NAME = 'Quorate-Touch'

export function metaOfTouch({ origin, time }: Touch): readonly [string, string] {
  return [TOUCH_META_NAME, `${formatDot(origin)} ${time}`]
}

/** Undefined for any entry that `metaOfTouch` does not produce. */
export function touchOfMeta(entry: readonly [string, string] | undefined): Touch | undefined {
  if (entry?.[0] !== TOUCH_META_NAME) return undefined
  const [, dot = '', digits] = /^(\S+) ([1-9][0-9]{0,15})$/.exec(entry[1]) ?? []
  const origin = parseDot(dot)
  const time = Number(digits)
  return origin !== null && Number.isSafeInteger(time) ? { origin, time } : undefined
}
