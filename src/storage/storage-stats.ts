// What a storage holds and has done, in numbers, for metrics. Decides nothing. Invariant: taking them changes nothing, and without a disk
// what belongs to files is 0.

import type { Checkpoints } from './checkpoints.ts'
import type { WriteAheadLog, WalStats } from './wal.ts'
import type { StorageState } from './storage-state.ts'

export interface StorageStats extends WalStats {
  readonly keys: number
  readonly bytes: number
  /** The part of what can be addressed, 16 GiB without large values: at 1 the storage is full, whatever memory there is. */
  readonly addressesUsed: number
  readonly hints: number
  readonly hintBytes: number
  /** Of all segments that are there, and how many. */
  readonly walBytes: number
  readonly segments: number
  /** Not synced yet. */
  readonly pendingBytes: number
  /** Since the start. */
  readonly checkpoints: number
  /** Of the current checkpoint; 0 when there is none. */
  readonly checkpointBytes: number
}

const NO_WAL: WalStats = { batches: 0, entries: 0, batchEntriesMax: 0, bytesWritten: 0, syncMsTotal: 0, syncMsMax: 0 }

/** Log and checkpoints are null in memory only. */
export function statsOf(state: StorageState, wal: WriteAheadLog | null, checkpoints: Checkpoints | null): StorageStats {
  const { memtable, hints } = state
  return {
    ...(wal?.stats ?? NO_WAL),
    keys: memtable.totalKeys,
    bytes: memtable.totalBytes,
    addressesUsed: memtable.addressesUsed,
    hints: hints.count,
    hintBytes: hints.bytes,
    walBytes: checkpoints?.walBytes ?? 0,
    segments: checkpoints?.segments ?? 0,
    pendingBytes: wal?.pendingBytes ?? 0,
    checkpoints: checkpoints?.published ?? 0,
    checkpointBytes: checkpoints?.bytes ?? 0,
  }
}
