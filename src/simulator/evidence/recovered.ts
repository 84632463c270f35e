// Runs the real recovery on a copy of a disk. It uses its own virtual time and random stream, so it does not affect the
// seed's history.

import { Storage } from '../../dynamo/storage/storage.ts'
import { SILENT_LOGGER } from '../../support/telemetry/log.ts'
import { SeededRandom } from '../machines/seeded-random.ts'
import { SIMULATED_LIMITS } from '../simulated-cluster.ts'
import { type DiskImage, SimulatedDisk } from '../machines/simulated-disk.ts'
import { SimulatedProcess } from '../machines/simulated-process.ts'
import { VirtualTime } from '../machines/virtual-clock.ts'

/**
 * Returns a storage for inspection only. Of the file `unreadable`, only the header can be read. Rejects if
 * `Storage.open` does.
 */
export async function recovered(image: DiskImage, unreadable: string | null = null): Promise<Storage> {
  const random = new SeededRandom('platter')
  const time = new VirtualTime()
  const disk = new SimulatedDisk({ random })
  disk.restore(image)
  disk.failReadsOf((name, position) => name === unreadable && position > 0)
  const process = new SimulatedProcess(time, 'platter')
  const options = { disk: disk.attach(process), clock: process.clock, random, logger: SILENT_LOGGER }
  const storage = await time.runToCompletion(Storage.open({ ...options, ...SIMULATED_LIMITS }))
  process.kill()
  return storage
}
