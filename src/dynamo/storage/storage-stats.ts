// Storage statistics for metrics. Reading them has no side effects. An in-memory storage reports 0 for everything about
// files.

import type { Checkpoints } from './checkpoints.ts'
import { EMPTY_STATS, type WalStats, type WriteAheadLog } from './wal.ts'
import type { StorageState } from './storage-state.ts'

export interface StorageStats extends WalStats {
  readonly keys: number
  readonly bytes: number
  /**
   * The fraction in use of the arena's address space (16 GiB, excluding large values). At 1 the storage is full,
   * whatever the budget.
   */
  readonly addressesUsed: number
  readonly hints: number
  readonly hintBytes: number
  /** The total size and the number of WAL segments on disk. */
  readonly walBytes: number
  readonly segments: number
  /** WAL bytes that are not synced yet. */
  readonly pendingBytes: number
  /** Checkpoints published since startup. */
  readonly checkpoints: number
  /** The total size of the checkpoint files. */
  readonly checkpointBytes: number
}

/** `wal` and `checkpoints` are null for an in-memory storage. */
export function statsOf(state: StorageState, wal: WriteAheadLog | null, checkpoints: Checkpoints | null): StorageStats {
  const { memtable, hints } = state
  return {
    ...(wal?.stats ?? EMPTY_STATS),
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
