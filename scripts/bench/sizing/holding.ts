// Measures what stored records cost a node: memory, disk space, disk writes and recovery time. It drives a storage
// engine in this process without HTTP, so it takes seconds and is little affected by a busy machine.

import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { keyHash, partitionOfHash } from '../../../src/core/ring/key-hash.ts'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { DEFAULT_LIMITS } from '../../../src/server/node/options.ts'
import type { Disk } from '../../../src/support/ports/disk.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { diskUsage } from '../parts/disk.ts'
import { inRounds } from '../parts/rounds.ts'
import type { Total } from './costs.ts'

/** The number of writes per fsync. */
const TOGETHER = 64
const PAUSE_MS_MIN = 2
const PARTITIONS = 1024
const ACTOR = '0123456789abcdef'

export interface Kept {
  /** Peak disk use as a multiple of the live data. `diskWriteFactor` is the write amplification. */
  readonly diskFactor: number
  readonly diskWriteFactor: number
  /** The CPU seconds taken to reopen the storage, in each round. */
  readonly restarts: readonly Total[]
}

/** Measures the memory growth from half of the keys to all of them, which excludes the engine's fixed overhead. */
export async function memoryOf(keys: number, valueBytes: number): Promise<Total> {
  const storage = await open(null)
  const records = new Records(storage, keys, valueBytes)
  const filled = (from: number, to: number): number => {
    for (let index = from; index < to; index++) records.put(index)
    for (let i = 0; i < to; i++) records.put(Math.floor(Math.random() * to))
    return storage.memtable.memoryBytes
  }
  const half = filled(0, keys / 2)
  const halfBytes = records.bytes
  const total = filled(keys / 2, keys) - half
  await storage.close()
  return { records: keys / 2, bytes: records.bytes - halfBytes, total }
}

/** Loads the keys, overwrites them at random to reach a steady state, and measures a further round of overwrites. */
export async function keptOf(folder: string, keys: number, valueBytes: number, rounds: number): Promise<Kept> {
  const disk = await FileDisk.open(folder)
  const storage = await open(disk)
  const records = new Records(storage, keys, valueBytes)
  let diskBytes = 0
  const round = async (indexOf: (i: number) => number): Promise<void> => {
    for (let i = 0; i < keys; i += TOGETHER) {
      let last = 0
      for (let j = i; j < Math.min(keys, i + TOGETHER); j++) last = records.put(indexOf(j))
      const from = performance.now()
      await storage.synced(last)
      // Pause for as long as the fsync took. Real requests add at least that much, and checkpoints need it to keep up.
      await delay(Math.max(PAUSE_MS_MIN, performance.now() - from))
      diskBytes = Math.max(diskBytes, diskUsage(folder))
    }
  }
  const atRandom = (): number => Math.floor(Math.random() * keys)
  await round((i) => i)
  await round(atRandom)
  diskBytes = 0
  const before = writtenBytes()
  const written = records.written
  await round(atRandom)
  const diskWriteFactor = (writtenBytes() - before) / (records.written - written)
  await storage.close()
  const seconds = await inRounds(rounds, () => cpuSecondsToOpen(disk, keys))
  await disk.close()
  const restarts = seconds.map((total) => ({ records: keys, bytes: records.bytes, total }))
  return { diskFactor: diskBytes / records.bytes, diskWriteFactor, restarts }
}

async function cpuSecondsToOpen(disk: Disk, keys: number): Promise<number> {
  const cpu = process.cpuUsage()
  const storage = await open(disk)
  const { user, system } = process.cpuUsage(cpu)
  if (storage.memtable.totalKeys !== keys)
    throw new Error(`only ${storage.memtable.totalKeys} of ${keys} keys were recovered`)
  await storage.close()
  return (user + system) / 1e6
}

/** Writes values of 0.5 to 1.5 times `valueBytes`, so that overwrites change record sizes and cause fragmentation. */
class Records {
  /** The size of the live keys and values. `written` is the size of all that were ever written. */
  bytes = 0
  written = 0
  readonly #storage: Storage
  readonly #sizes: Uint32Array
  readonly #counters = new Map<number, number>()
  readonly #value: Buffer
  readonly #timestamp = hybridFromMs(Date.now())

  constructor(storage: Storage, keys: number, valueBytes: number) {
    this.#storage = storage
    this.#sizes = new Uint32Array(keys)
    this.#value = Buffer.alloc(2 * valueBytes, 'v')
  }

  put(index: number): number {
    const key = `key-${100_000_000 + index}`
    const partition = partitionOfHash(keyHash('sizing', key), PARTITIONS)
    const counter = (this.#counters.get(partition) ?? 0) + 1
    this.#counters.set(partition, counter)
    const dot = { actor: ACTOR, counter }
    const bytes = this.#value.subarray(0, Math.round((this.#value.length / 2) * (0.5 + Math.random())))
    const content = { contentType: 'application/octet-stream', meta: [], bytes }
    const version = { dot, timestamp: this.#timestamp, expiresAtMs: null, token: null, content }
    const record = encodeRecord({ versions: [version], past: DotSet.empty(), span: null, tokenTombstones: [] })
    const size = key.length + bytes.length
    this.bytes += size - (this.#sizes[index] ?? 0)
    this.written += size
    this.#sizes[index] = size
    return this.#storage.putRecord(partitionId(partition, 3), 'sizing', key, record, [dot])
  }
}

function open(disk: Disk | null): Promise<Storage> {
  const world = { disk, clock: new SystemClock(), random: new OsRandom(), logger: SILENT_LOGGER }
  return Storage.open({ ...world, ...DEFAULT_LIMITS })
}

/** The bytes that this process has written to disk, from `/proc/self/io`. */
function writtenBytes(): number {
  return Number(/^write_bytes: (\d+)$/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1])
}
