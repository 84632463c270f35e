// The WAL after a failure that another part of the storage reports, such as an I/O error in a checkpoint.

import { expect, test } from 'vitest'
import { QuorateError } from '../../src/errors.ts'
import { sleep } from '../../src/ports/clock.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import { NO_DISK_FAULTS, SimulatedDisk } from '../../src/simulator/simulated-disk.ts'
import { SimulatedProcess } from '../../src/simulator/simulated-process.ts'
import { VirtualTime } from '../../src/simulator/virtual-clock.ts'
import { encodeCatalogEntry } from '../../src/storage/entries.ts'
import { newKeys } from '../../src/storage/file-header.ts'
import { SPACE_RETRY_MS, WriteAheadLog } from '../../src/storage/wal.ts'

test.each(['batch', 'segment'])('a WAL that fails while a %s waits for space writes nothing more', async (waiting) => {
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
      onSynced: () => {},
      onFailed: () => {},
      onOutOfSpace: outOfSpace.resolve,
    }),
  )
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
