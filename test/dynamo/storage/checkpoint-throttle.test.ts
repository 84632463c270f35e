import { describe, expect, it } from 'vitest'
import { CheckpointThrottle } from '../../../src/dynamo/storage/checkpoints/checkpoint-throttle.ts'

const MIB = 1 << 20

async function isDone(promise: Promise<void>): Promise<boolean> {
  let done = false
  void promise.then(() => (done = true))
  for (let i = 0; i < 10; i++) await Promise.resolve()
  return done
}

describe('the checkpoint rate', () => {
  it('is unlimited while the WAL is idle, and proportional to WAL writes while it is busy', async () => {
    const wal = { isBusy: false }
    const pace = new CheckpointThrottle(wal)
    expect(await isDone(pace.spent(50 * MIB, () => false))).toBe(true)
    wal.isBusy = true
    const spent = pace.spent(MIB, () => false)
    pace.synced(MIB / 8, 0)
    expect(await isDone(spent)).toBe(false)
    pace.synced(MIB / 8, 0)
    expect(await isDone(spent)).toBe(true)
  })

  it('rises when the WAL exceeds its target size', async () => {
    const pace = new CheckpointThrottle({ isBusy: true })
    await pace.spent(256 << 10, () => false)
    expect(pace.blockBytes).toBe(64 << 10)
    const spent = pace.spent(MIB, () => false)
    pace.synced(MIB / 32, 5)
    expect(pace.blockBytes).toBe(256 << 10)
    expect(await isDone(spent)).toBe(true)
  })

  it('stops holding back a writer that has been abandoned', async () => {
    const pace = new CheckpointThrottle({ isBusy: true })
    let isOver = false
    const spent = pace.spent(50 * MIB, () => isOver)
    expect(await isDone(spent)).toBe(false)
    isOver = true
    pace.wake()
    expect(await isDone(spent)).toBe(true)
  })
})
