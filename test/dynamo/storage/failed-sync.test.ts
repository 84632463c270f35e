// Simulates "fsyncgate": one sync fails and its pages are marked clean, so readers see them until a power loss discards
// them. The storage stops, the next start reads data that never reached the disk and continues, and then the power
// fails. Whichever sync fails, no acknowledged write may be missing afterwards, and no corruption may be reported.

import { expect, test } from 'vitest'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { NO_DISK_FAULTS, SimulatedDisk } from '../../../src/simulator/machines/simulated-disk.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { ACTOR } from './fixture.ts'

const PARTITIONS = [0, 17, 4000]
const SYNCS_MAX = 400

/** Successive runs of one storage on one disk. `acknowledged` holds the counters of the writes reported durable. */
class Machine {
  readonly time = new VirtualTime()
  readonly acknowledged = new Set<number>()
  readonly disk: SimulatedDisk
  readonly #random: SeededRandom
  #process: SimulatedProcess | null = null
  #counter = 0

  constructor(seed: string) {
    this.#random = new SeededRandom(seed)
    this.disk = new SimulatedDisk({ random: this.#random.fork('disk') })
  }

  /** Rejects if the storage cannot be opened. */
  async start(): Promise<Storage> {
    this.#process?.kill()
    const process = new SimulatedProcess(this.time, 'storage')
    this.#process = process
    return this.time.runToCompletion(
      Storage.open({
        disk: this.disk.attach(process),
        clock: process.clock,
        random: this.#random,
        logger: SILENT_LOGGER,
        ...{ segmentBytesMax: 2000, checkpointBytesMin: 1500, hintBytesMax: 1 << 20, bytesMax: 1 << 30 },
      }),
    )
  }

  powerCut(): void {
    this.#process?.kill()
    this.disk.powerCut()
  }

  /** Writes `count` records, stopping early if the storage fails. */
  async write(storage: Storage, count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const counter = ++this.#counter
      const partition = PARTITIONS[counter % PARTITIONS.length] as number
      try {
        const lsn = storage.putRecord(partition, 'b', `k${counter % 5}`, Buffer.alloc(150, counter), [
          { actor: ACTOR, counter },
        ])
        await this.time.runToCompletion(storage.synced(lsn))
        this.acknowledged.add(counter)
      } catch {
        return
      }
    }
  }

  lostBy(storage: Storage): number[] {
    return [...this.acknowledged].filter(
      (counter) => !storage.clockOf(PARTITIONS[counter % PARTITIONS.length] as number).has({ actor: ACTOR, counter }),
    )
  }
}

/** Fails the sync with this number. Returns false if the runs made fewer syncs. */
async function failAt(failing: number, writesBetween: number): Promise<boolean> {
  const machine = new Machine(`${failing} ${writesBetween}`)
  let syncs = 0
  machine.disk.beforeOperation = (what) => {
    const isSync = /^(append-synced|sync) /.test(what)
    machine.disk.faults = { ...NO_DISK_FAULTS, syncError: isSync && ++syncs === failing ? 1 : 0 }
  }
  // Two runs, because only the second starts by repeating a batch.
  const attempts: (() => Promise<void>)[] = [
    async () => machine.write(await machine.start(), 30),
    async () => machine.write(await machine.start(), 12),
  ]
  for (const attempt of attempts) await attempt().catch(() => {})
  machine.disk.beforeOperation = null
  machine.disk.faults = NO_DISK_FAULTS
  await machine.write(await machine.start(), writesBetween)
  for (let cut = 0; cut < 2; cut++) {
    machine.powerCut()
    const storage = await machine.start()
    const where = `sync ${failing} fails, ${writesBetween} writes later the power is cut (${cut + 1})`
    expect(storage.recovery.corrupted, where).toEqual([])
    expect(machine.lostBy(storage), where).toEqual([])
  }
  return syncs >= failing
}

test.for([0, 1, 30])(
  'no acknowledged write is lost after a failed sync, %i more writes and a power loss',
  async (writesBetween) => {
    let failing = 1
    while (await failAt(failing, writesBetween)) failing++
    expect(failing).toBeGreaterThan(50)
    expect(failing).toBeLessThan(SYNCS_MAX)
  },
)
