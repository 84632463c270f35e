// Runs a script against one storage on a simulated disk, and records what must be recoverable after a crash at any
// operation. A script opens, changes, syncs and closes the storage, and may crash it too. It performs the same disk
// operations on every run, up to the crash point.

import type { Disk } from '../../../src/support/ports/disk.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import type { ValueLimits } from '../../../src/dynamo/storage/values/value-store.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedDisk } from '../../../src/simulator/machines/simulated-disk.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { contentOf } from './content.ts'

export interface StorageLimits extends Partial<ValueLimits> {
  readonly segmentBytesMax: number
  readonly checkpointBytesMin: number
}

export interface StorageScript {
  readonly name: string
  readonly limits: StorageLimits
  run(stage: ScriptStage): Promise<void>
}

export class ScriptStage {
  readonly time: VirtualTime = new VirtualTime()
  readonly random: SeededRandom
  readonly disk: SimulatedDisk
  readonly operations: string[] = []
  /** The storage's content after each change, or null if this run does not record it. */
  readonly contents: string[] | null
  /** The number of states that the storage has gone through. */
  made = 0
  /** The index of the oldest state that recovery may return, or −1 before the storage has been opened. */
  promised = -1
  identity: string | null = null
  /** Checkpoints written by runs that have ended. */
  checkpoints = 0
  /** The bytes of values that those runs spilled and compacted. */
  readonly moved: { spilled: number; compacted: number } = { spilled: 0, compacted: 0 }
  readonly #limits: StorageLimits
  #process: SimulatedProcess | null = null
  #storage: Storage | null = null
  #starts = 0

  constructor(script: StorageScript, contents: string[] | null) {
    this.#limits = script.limits
    this.contents = contents
    this.random = new SeededRandom(`crash points ${script.name}`)
    this.disk = new SimulatedDisk({ random: this.random.fork('disk') })
    this.disk.beforeOperation = (what): void => void this.operations.push(what)
  }

  get storage(): Storage {
    if (!this.#storage) throw new RangeError('the script has no storage open')
    return this.#storage
  }

  async open(): Promise<Storage> {
    const storage = await this.start()
    this.#storage = storage
    this.identity = storage.identity
    this.#note()
    // The recovered state must be as durable as an acknowledged one.
    this.promised = this.made - 1
    return storage
  }

  /** Starts a new process on the disk as it is. */
  start(): Promise<Storage> {
    const process = new SimulatedProcess(this.time, `run ${++this.#starts}`)
    this.#process = process
    return this.#open(this.disk.attach(process), process)
  }

  #open(disk: Disk, process: SimulatedProcess): Promise<Storage> {
    return Storage.open({
      disk,
      clock: process.clock,
      random: this.random.fork(process.name),
      logger: SILENT_LOGGER,
      hintBytesMax: 1 << 20,
      bytesMax: 1 << 30,
      ...this.#limits,
    })
  }

  /** Makes one change, which is durable when the promise resolves. */
  change(make: (storage: Storage) => void): Promise<void> {
    const { storage } = this
    const before = storage.lastLsn
    make(storage)
    if (storage.lastLsn === before) return Promise.resolve()
    this.#note()
    const content = this.made - 1
    return storage.synced(storage.lastLsn).then(() => {
      this.promised = Math.max(this.promised, content)
    })
  }

  #note(): void {
    this.made++
    this.contents?.push(contentOf(this.storage))
  }

  /** Lets the disk work for a while. An operation takes about 20 µs, and an fsync ten times as long. */
  pause(milliseconds: number): Promise<void> {
    return new Promise((resolve) => void this.#process?.after(milliseconds, resolve))
  }

  async close(): Promise<void> {
    await this.storage.close()
    this.#end()
  }

  /** Kills the process immediately. */
  crash(how: 'killed' | 'power-cut' | 'nothing'): void {
    this.#end()
    if (how === 'power-cut') this.disk.powerCut()
  }

  #end(): void {
    this.#process?.kill()
    this.checkpoints += this.#storage?.status.stats.checkpoints ?? 0
    this.moved.spilled += this.#storage?.status.valueStats.spilledBytes ?? 0
    this.moved.compacted += this.#storage?.status.valueStats.compactedBytes ?? 0
    this.#storage = null
  }
}
