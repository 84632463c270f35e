// Checks key listings. A key that was acknowledged before the first page and stays live is listed exactly once,
// provided that the bucket's read and write quorums overlap, and that no page says `resyncing`. A key that was never
// written is not listed.

import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { primariesOf } from '../../evidence/holdings.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import type { World } from '../../world.ts'

export interface ListExpectation {
  readonly key: KeyHistory
  readonly writes: number
}

/** Call before the first page. Returns the keys that the listing must contain unless they are written meanwhile. */
export function expectListed(world: World, bucket: string): ListExpectation[] {
  return world.history.ofBucket(bucket).flatMap((key) => {
    const primaries = primariesOf(world.cluster, key)
    const overlap =
      effectiveQuorum(key.settings.r, primaries.length) + effectiveQuorum(key.settings.w, primaries.length) >
      primaries.length
    if (!overlap || key.settings.eviction || key.suspended || !world.disksTrusted) return []
    const calm = key.writes.every((write) => write.fate === 'acknowledged' && write.open === 0 && write.ttlMs === null)
    const safe = key.conflict === 'siblings' || key.writes.every((write) => write.kind === 'put')
    if (!calm || !safe) return []
    const live = key.writes.some(
      (write) => write.kind === 'put' && write.isIn(key.strict) && !key.writes.some((other) => other.covers(write)),
    )
    return live ? [{ key, writes: key.writes.length }] : []
  })
}

export function checkListing(
  world: World,
  bucket: string,
  host: string,
  expected: readonly ListExpectation[],
  listed: readonly string[],
  isResyncing: boolean,
): void {
  const counts = new Map<string, number>()
  for (const key of listed) counts.set(key, (counts.get(key) ?? 0) + 1)
  for (const [key, count] of counts) {
    if (count > 1) world.violations.add('listing', `${bucket}/${key} is listed ${count} times through ${host}`)
    if (!world.history.keys.get(`${bucket}/${key}`)?.writes.some((write) => write.fate !== 'void'))
      world.violations.add('listing', `${bucket}/${key} is listed, but no client wrote it`)
  }
  if (!world.violations.judges('listings', isResyncing && 'not strict')) return
  for (const { key, writes } of expected) {
    const untouched = key.writes.length === writes && !key.suspended
    if (untouched && !counts.has(key.key))
      world.violations.add('listing', `${key.name} is live but is not listed through ${host}`)
  }
}
