// Checkpoints hold clocks and the catalog as well as records. When those outweigh the records, the checkpoints must not
// look permanently stale and be rewritten without end.
import { expect, it } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { CrashDisk } from './crash-disk.ts'
import { ACTOR, openStorage } from './fixture.ts'

it('large clocks do not trigger a checkpoint on every write', async () => {
  const disk = new CrashDisk()
  const min = 64 << 10
  const storage = await openStorage(disk, { segmentBytesMax: 1 << 20, checkpointBytesMin: min })
  // 64 partitions with 200 actors each give 140 KB of clocks. In production, 1024 partitions and about 1,500 process
  // runs reach the default of 16 MiB.
  for (let p = 0; p < 64; p++) {
    const clock = DotSet.empty()
    for (let l = 0; l < 200; l++) clock.add({ actor: (l * 7919 + 1).toString(16).padStart(16, '0'), counter: 1 + l })
    storage.joinClock(p * 16 + 3, clock)
  }
  await storage.synced(storage.lastLsn)
  for (let i = 0; i < 3000; i++) await Promise.resolve()
  const before = storage.status.stats
  for (let i = 0; i < 200; i++) {
    await storage.synced(storage.putRecord(3, 'b', 'k', Buffer.alloc(100, i), [{ actor: ACTOR, counter: i + 1 }]))
    for (let n = 0; n < 300; n++) await Promise.resolve()
  }
  const { checkpoints } = storage.status.stats
  // 30 kB of WAL is too little to make a checkpoint due.
  expect(checkpoints - before.checkpoints).toBeLessThanOrEqual(1)
})
