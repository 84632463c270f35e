// Checks the properties that only touches have. The other checkers treat a touched version as its original PUT, possibly
// with a shorter lifetime, so they already catch a touch that undoes a write (G4, G9) or an expiry (G15). This file adds:
// - A touched version has the expiry that a client asked for, and is not shown beyond it (G15).
// - A strict touch holds for every later strict read (G9).
// - A replica accepts a touch only while it holds that value or a later one (G4).
// A touch reads the latest value and writes all of it back, so it is strict only if both steps were.

import { formatDot, sameDot } from '../../../core/causality/dot.ts'
import { type Version, originOf } from '../../../core/causality/version.ts'
import type { Replica } from '../../../dynamo/replica/replica.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { primaryKnows, recordAt } from '../../evidence/holdings.ts'
import type { ObservedRead } from '../../evidence/observed-operation.ts'
import type { TouchRecord } from '../../evidence/touch-record.ts'
import type { World } from '../../world.ts'
import { expirySlackMs } from './expiry.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

export function checkTouches(world: World, read: ObservedRead): void {
  const { key, outcome, startedAt } = read
  const [shown] = outcome.type === 'found' ? outcome.versions : []
  if (shown?.touch) checkShownTouch(world, read, shown)
  if (outcome.receipt.guarantee !== 'strict' || key.touches.length === 0) return
  if (!world.violations.judges('G9 touches', lossOf(world, key, 0))) return
  for (const touch of key.touches) if (touch.strict && touch.endedAt < startedAt) checkHolds(world, read, touch, shown)
}

function checkShownTouch(world: World, { key, host, startedAt }: ObservedRead, shown: Version): void {
  const what = `a read of ${key.name} through ${host} shows the touch ${formatDot(shown.dot)}`
  const touch = touchOf(key, shown)
  if (!touch) return world.violations.add('G13', `${what}, which no client asked for`)
  if (touch.isVoid) world.violations.add('G10', `${what}, which was answered as not applied`)
  if ((touch.ttlMs === null) !== (shown.expiresAtMs === null) || startedAt > touch.latestExpiry + expirySlackMs(world))
    world.violations.add('G15', `${what} at ${startedAt.toFixed(0)}, though ${touch.id} asked for ${touch.ttlMs} ms`)
}

/** The read must show the touch, a touch that may be later, or the effect of another write. */
function checkHolds(world: World, read: ObservedRead, touch: TouchRecord, shown: Version | undefined): void {
  const { key, host, endedAt } = read
  const version = touch.sent.at(-1)
  const write = version && key.writeOf(version)
  if (!version || !write) return
  const isEarlier = (other: TouchRecord): boolean => other.strict && other.endedAt < touch.startedAt
  const report = (what: string): void =>
    world.violations.add('G9', `a strict read of ${key.name} through ${host} ${what} after ${touch.id} touched it`)
  if (shown) {
    const by = touchOf(key, shown)
    if (sameDot(originOf(shown), originOf(version)) && (!by || isEarlier(by)))
      report(`shows ${describe(write)} with an earlier expiry`)
    return
  }
  if (key.settings.eviction) return
  if (write.attempts.size > 1 || key.writes.some((other) => other !== write && other.timestamp >= write.timestamp))
    return
  const slackMs = expirySlackMs(world)
  // A touch that is in flight when the value expires may lose to the tombstone that records the expiry.
  if (write.startedAt + (write.ttlMs ?? Infinity) <= touch.endedAt + slackMs) return
  const candidates = key.touches.filter((other) => other.sent.length > 0 && !isEarlier(other))
  if (candidates.every(({ earliestExpiry }) => earliestExpiry > endedAt + slackMs)) report(`misses ${describe(write)}`)
}

function touchOf(key: KeyHistory, { dot }: Version): TouchRecord | undefined {
  return key.touches.find(({ sent }) => sent.some((version) => sameDot(version.dot, dot)))
}

/** Watches the touches that reach a replica from coordinators. */
export function watchTouches(world: World, host: string, replica: Replica, storage: Storage): void {
  const write = replica.write.bind(replica)
  replica.write = (name, keyState, options) => {
    const [version] = keyState.versions
    if (options.intent !== 'client' || !version?.touch) return write(name, keyState, options)
    const key = world.history.of(name.bucket, name.key)
    const { timestamp } = key.asWritten(version)
    const isHeld = recordAt(storage, key)?.versions.some((held) => held.content && held.timestamp >= timestamp)
    const wasKnown = primaryKnows(storage, key, version.dot)
    const result = write(name, keyState, options)
    if (!isHeld && !wasKnown && primaryKnows(storage, key, version.dot))
      world.violations.add('G4', `${host} accepts the touch ${formatDot(version.dot)} of ${key.name} without its value`)
    return result
  }
}
