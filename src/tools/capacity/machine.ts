// Computes how much of a machine's memory, disk, CPU and network a node can spend on its load. The limits come from the
// store itself and from the safety margins below.

import type { CostModel } from './measured.ts'

export interface Machine {
  readonly memoryBytes: number
  /** Null if the disk is as large as needed. */
  readonly diskBytes: number | null
  readonly networkBytesPerSecond: number
}

/**
 * The resource use of the busiest node, or the limits on it. Disk writes are in bytes; network traffic is per
 * direction.
 */
export interface NodeLoad {
  readonly memoryBytes: number
  readonly diskBytes: number
  readonly diskWritesPerSecond: number
  readonly cores: number
  readonly networkBytesPerSecond: number
}

const GIB = 2 ** 30
/** Memory reserved for the operating system and its page cache. */
const SYSTEM = { bytes: GIB, shareMax: 1 / 4 }
/** Headroom that `storage/space/memory-budget.ts` keeps free for requests in progress. */
const SLACK = { bytes: 20 * 2 ** 20, share: 0.05 }
/** Memory for hints, in addition to the data (`--hint-bytes-max`). */
export const HINT_BYTES_MAX: number = 256 * 2 ** 20
/**
 * The most data that the memtable's arena can hold, because record references have 32 bits
 * (`storage/memtable/arena.ts`). Values of `valueBytesMax` or more are stored outside the arena.
 */
const ADDRESSABLE = { bytes: 16 * GIB, valueBytesMax: 64 * 1024 }
/** The disk space that `storage/space/disk-budget.ts` keeps free. */
const DISK_RESERVE_BYTES = 48 * 2 ** 20
/** The CPU limit of a node, which runs one event loop. The rest is the only margin, for queues and background work. */
const CORES_MAX = 0.7
/** The share of the bandwidth that requests may use. The rest is reserved for bootstrapping nodes. */
const NETWORK_SHARE_MAX = 0.5

/** The value to pass as `--memory-bytes-max`, whose default is at most 4 GiB however much the machine has. */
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
    // Disk throughput varies a hundredfold, so the plan reports the write rate and leaves the judgment to the operator.
    diskWritesPerSecond: Infinity,
    cores: CORES_MAX,
    networkBytesPerSecond: machine.networkBytesPerSecond * NETWORK_SHARE_MAX,
  }
}
