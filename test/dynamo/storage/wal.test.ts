// The WAL's deferred entries, and the WAL after a failure that another part of the storage reports, such as an I/O error
// in a checkpoint.

import { expect, test, vi } from 'vitest'
import { QuorateError } from '../../../src/errors.ts'
import { sleep } from '../../../src/support/ports/clock.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { NO_DISK_FAULTS, SimulatedDisk } from '../../../src/simulator/machines/simulated-disk.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { encodeCatalogEntry } from '../../../src/dynamo/storage/format/entries.ts'
import { newKeys } from '../../../src/dynamo/storage/format/file-header.ts'
import { GroupCommit } from '../../../src/dynamo/storage/wal/group-commit.ts'
import { DEFERRED_MS_MAX, SPACE_RETRY_MS, WriteAheadLog } from '../../../src/dynamo/storage/wal/wal.ts'

async function startWal() {
  const time = new VirtualTime()
  const random = new SeededRandom(1)
  const process = new SimulatedProcess(time, 'storage')
  const disk = new SimulatedDisk({ random })
  const outOfSpace = Promise.withResolvers<void>()
  const wal = await time.runToCompletion(
    WriteAheadLog.start({
      disk: disk.attach(process),
      clock: process.clock,
      keys: newKeys(random),
      segmentBytes: () => 1 << 20,
      start: { segment: 1, batch: 1, lsn: 1 },
      repeat: null,
      catalogCopy: () => null,
      onSynced: () => {},
      onFailed: () => {},
      onOutOfSpace: outOfSpace.resolve,
    }),
  )
  const add = (isDeferred: boolean): number => {
    encodeCatalogEntry(wal.sink, 'name', Buffer.alloc(10))
    return wal.added(isDeferred)
  }
  const pass = (ms: number): Promise<void> => time.runToCompletion(sleep(process.clock, ms))
  return { time, process, disk, outOfSpace, wal, add, pass }
}

test('a deferred entry starts no sync, and goes with the next other entry', async () => {
  const { wal, add, pass } = await startWal()
  add(true)
  await pass(DEFERRED_MS_MAX / 2)
  expect(wal.stats.batches).toBe(0)
  add(false)
  await pass(4 * DEFERRED_MS_MAX)
  expect(wal.stats).toMatchObject({ batches: 1, entries: 2 })
})

test('a deferred entry is synced at once for a waiter, and soon without one', async () => {
  const { time, process, wal, add, pass } = await startWal()
  const from = process.clock.monotonic()
  await time.runToCompletion(wal.synced(add(true)))
  expect(process.clock.monotonic() - from).toBeLessThan(DEFERRED_MS_MAX)
  for (let round = 0; round < 2; round++) {
    const lsn = add(true)
    await pass(2 * DEFERRED_MS_MAX)
    expect(wal.syncedLsn).toBe(lsn)
  }
})

test('deferred entries that arrive during a sync do not start the next', async () => {
  const { wal, add, pass } = await startWal()
  let last = add(false)
  for (let entry = 0; entry < 2000; entry++) {
    await pass(0.05)
    last = add(true)
  }
  await pass(2 * DEFERRED_MS_MAX)
  expect(wal.syncedLsn).toBe(last)
  expect(wal.stats.batches).toBeLessThan(6)
})

test('a lone write does not wait for others after a batch of deferred entries', async () => {
  const { time, wal, add } = await startWal()
  using begun = vi.spyOn(GroupCommit.prototype, 'begun')
  for (let entry = 0; entry < 100; entry++) add(true)
  await time.runToCompletion(wal.synced(add(false)))
  expect(begun.mock.calls.map(([entries]) => entries)).toEqual([1])
})

test.each(['batch', 'segment'])('a WAL that fails while a %s waits for space writes nothing more', async (waiting) => {
  const { time, process, disk, outOfSpace, wal } = await startWal()
  disk.faults = { ...NO_DISK_FAULTS, capacityBytes: disk.usedBytes }
  if (waiting === 'segment') wal.raiseFormat()
  encodeCatalogEntry(wal.sink, 'name', Buffer.alloc(100_000))
  wal.added()
  await time.runToCompletion(outOfSpace.promise)

  wal.fail(new QuorateError('storage-failed', 'a checkpoint cannot be synced'))
  const { usedBytes } = disk
  disk.faults = NO_DISK_FAULTS
  await time.runToCompletion(sleep(process.clock, 4 * SPACE_RETRY_MS))
  expect(wal.syncedLsn).toBe(0)
  expect(disk.usedBytes).toBe(usedBytes)
})
