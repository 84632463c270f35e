// What a node on a given machine can bear: which part of its memory, disk, processor and network is there for the load. The limits are the
// store's own, and margins that are named here. Knows nothing of use cases.

import type { CostModel } from './measured.ts'

export interface Machine {
  readonly memoryBytes: number
  /** Null: as large as it needs to be. */
  readonly diskBytes: number | null
  readonly networkBytesPerSecond: number
}

/** What the busiest node comes to, or may come to. Bytes, also a second; network: each way. */
export interface NodeLoad {
  readonly memoryBytes: number
  readonly diskBytes: number
  readonly diskWritesPerSecond: number
  readonly cores: number
  readonly networkBytesPerSecond: number
}

const GIB = 2 ** 30
/** For the system, and its cache of files. */
const SYSTEM = { bytes: GIB, shareMax: 1 / 4 }
/** Kept free by `storage/memory-budget.ts` for what requests need in the next seconds. */
const SLACK = { bytes: 20 * 2 ** 20, share: 0.05 }
/** What others missed is kept in memory besides the data: `--hint-bytes-max`. */
export const HINT_BYTES_MAX: number = 256 * 2 ** 20
/** References to records are 32 bits (`storage/arena.ts`); values from here on lie outside. */
const ADDRESSABLE = { bytes: 16 * GIB, valueBytesMax: 64 * 1024 }
/** Kept free by `storage/disk-budget.ts`. */
const DISK_RESERVE_BYTES = 48 * 2 ** 20
/** A node is one event loop. Nearer to a whole core answers wait for each other. */
const CORES_MAX = 0.7
/** The other half is for nodes that are being filled. */
const NETWORK_SHARE_MAX = 0.5

/** To be given as `--memory-bytes-max`: without it a node takes 4 GiB, whatever the machine has. */
export function processBudget(machine: Machine): number {
  return machine.memoryBytes - Math.min(SYSTEM.bytes, machine.memoryBytes * SYSTEM.shareMax)
}

export function limitsOf(machine: Machine, valueBytes: number, costModel: CostModel): NodeLoad {
  const budget = processBudget(machine)
  const slack = Math.max(SLACK.bytes, budget * SLACK.share)
  const forData = budget - slack - costModel.processBytes - HINT_BYTES_MAX
  return {
    memoryBytes: Math.max(0, valueBytes < ADDRESSABLE.valueBytesMax ? Math.min(forData, ADDRESSABLE.bytes) : forData),
    diskBytes: machine.diskBytes === null ? Infinity : Math.max(0, machine.diskBytes - DISK_RESERVE_BYTES),
    // Disks differ by a factor of a hundred: it is told, and judged by whoever knows his.
    diskWritesPerSecond: Infinity,
    cores: CORES_MAX,
    networkBytesPerSecond: machine.networkBytesPerSecond * NETWORK_SHARE_MAX,
  }
}
