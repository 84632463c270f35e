// Checks answers from a coordinator's local cache (G7): only R=1 reads get them, they are never strict or older than the
// bucket allows, and none predates a write through the same coordinator. `causality/expiry.ts` and `context.ts` check
// them like any other answer.

import type { ObservedRead } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'

/** Covers the rounding of an age, and the drift of a node's monotonic clock. */
const SLACK = { ms: 1, share: 0.01 }

/** Returns the read as the replicas saw it: it began when the cached answer was fetched. */
export function checkCachedRead(world: World, read: ObservedRead, cachedMs: number): ObservedRead {
  const { key, host, outcome, options, startedAt } = read
  const report = (what: string): void =>
    world.violations.add('G7', `a read of ${key.name} through ${host}, cached for ${cachedMs} ms, ${what}`)
  world.violations.judges('G7 cached reads')
  const level = options.r ?? key.settings.r
  if (level !== 1 && level !== 'one') report(`asked for R=${level}`)
  if (outcome.receipt.guarantee !== 'eventual') report(`claims to be ${outcome.receipt.guarantee}`)
  if (cachedMs > key.settings.localCacheMs) report(`is older than ${key.settings.localCacheMs} ms`)
  const slackMs = SLACK.ms + SLACK.share * cachedMs
  const writtenAt = key.writtenThrough.get(host) ?? -Infinity
  if (writtenAt < startedAt && read.endedAt - cachedMs + slackMs < writtenAt)
    report(`predates the write through that node that ended at ${writtenAt.toFixed(1)}`)
  return { ...read, startedAt: startedAt - cachedMs - slackMs, bootstrappingAtStart: new Set() }
}
