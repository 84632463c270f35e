// An archive skips a feed's past only where the listing that follows finds all that it has skipped.

import { expect, test } from 'vitest'
import { effectiveQuorum } from '../../../../src/core/quorum/level.ts'
import { feedQuorumsOf } from '../../../../src/extensions/watch/feed-quorums.ts'
import { startOfFeed } from '../../../../src/tools/transfer/archive/bucket-reading.ts'
import { bucketOf } from '../../../../src/tools/transfer/buckets.ts'

test('the replicas of the cursor `now` overlap those of every listing that may follow it', () => {
  const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1)
  const all = upTo(7).flatMap((n) => upTo(n).flatMap((r) => upTo(n).map((w) => ({ n, r, w, conflict: 'lww' }))))
  const skipping = all.filter((settings) => startOfFeed(bucketOf('b', settings, settings.n)) === 'now')
  expect(skipping).toContainEqual({ n: 3, r: 2, w: 2, conflict: 'lww' })
  for (const settings of skipping) {
    const { n } = settings
    const { scan } = feedQuorumsOf({ ring: { effectiveN: () => n }, settingsOf: () => ({ settings }) }, 'b')
    for (const level of bucketOf('b', settings, n).readLevels)
      expect(scan + effectiveQuorum(level, n), JSON.stringify(settings)).toBeGreaterThan(n)
  }
})
