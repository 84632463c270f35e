// Estimates what a node needs once values move to disk: memory for the keys, and disk space and reads for the values.
// The constants mirror the value files of `storage`, which this module may not import.

import type { Demand } from './demand.ts'
import { costFor, type CostModel } from './measured.ts'

/** The values that the busiest node keeps on disk. */
export interface DiskValues {
  /** The fraction of the node's values that are on disk. */
  readonly share: number
  readonly bytes: number
}

/** Smaller values stay in memory. */
export const DISK_VALUE_BYTES_MIN = 64
/** In memory, a reference to a value on disk costs as much as a value of this many bytes. */
const REFERENCE_BYTES = 24
/** Compaction starts when the dead bytes exceed half of the live ones. */
const FILES_FACTOR = 1.5
/** The free disk space that a node reserves: enough for three value files. */
const RESERVE = { share: 3 / 16, bytesMax: 3 * 2 ** 30 }
/** The WAL grows by `share` of the value bytes on disk, up to `memoryShareMax` of the memory budget. */
const WAL = { share: 1 / 4, memoryShareMax: 1 / 2 }
/** The largest fraction of its memory that a node with values on disk spends on hints. */
export const DISK_HINT_SHARE_MAX: number = 1 / 16
/**
 * The CPU time that reading a value from disk adds to a request (scripts/bench/results.md). It counts once for
 * each request, because only one replica reads the value.
 */
export const DISK_READ_SECONDS = 130e-6

/** The demand if only each item's key and value reference stay in memory. */
export function keysOf(demand: Demand): Demand {
  return { ...demand, itemBytes: demand.keyBytes + REFERENCE_BYTES }
}

/**
 * Estimates which values a node that stores `items` keeps on disk. With `auto`, it keeps as many values in memory as
 * there is room for.
 */
export function diskValuesOf(
  place: 'auto' | 'disk' | undefined,
  items: number,
  demand: Demand,
  memoryBytesMax: number,
  { memory }: CostModel,
): DiskValues {
  const whole = items * costFor(memory, demand.itemBytes)
  if (place === undefined || (place === 'auto' && whole <= memoryBytesMax)) return { share: 0, bytes: 0 }
  const freed = whole - items * costFor(memory, keysOf(demand).itemBytes)
  const share = place === 'disk' ? 1 : Math.min(1, (whole - memoryBytesMax) / freed)
  return { share, bytes: share * items * (demand.itemBytes - demand.keyBytes) }
}

/** Peak disk space for these values, including dead bytes and the growth of the WAL and the reserve. */
export function spaceFor({ bytes }: DiskValues, memoryBytesMax: number): number {
  const wal = Math.min(bytes * WAL.share, memoryBytesMax * WAL.memoryShareMax)
  return bytes * FILES_FACTOR + wal + Math.min(bytes * RESERVE.share, RESERVE.bytesMax)
}

/** The average bytes of an item that are in memory and in checkpoints. */
export function residentBytesOf(demand: Demand, share: number): number {
  return share * keysOf(demand).itemBytes + (1 - share) * demand.itemBytes
}
