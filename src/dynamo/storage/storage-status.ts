// What a storage reports about itself, for metrics and for operators. An in-memory storage reports 0 for everything
// about files.

import type { Capacity, CapacityMetrics } from './space/capacity.ts'
import type { FileWriters } from './storage-space.ts'
import type { StorageState } from './storage-state.ts'
import { NO_VALUE_STATS, type ValueStats } from './values/value-store.ts'
import { EMPTY_STATS, type WalStats } from './wal/wal.ts'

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

export class StorageStatus {
  readonly #state: StorageState
  readonly #capacity: Capacity
  readonly #writers: FileWriters

  constructor(state: StorageState, capacity: Capacity, writers: FileWriters) {
    this.#state = state
    this.#capacity = capacity
    this.#writers = writers
  }

  /** The records, the hints, the WAL and the checkpoints. Reading them has no side effects. */
  get stats(): StorageStats {
    const { memtable, hints } = this.#state
    const wal = this.#writers.wal()
    const checkpoints = this.#writers.checkpoints()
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

  get valueStats(): ValueStats {
    return this.#writers.values()?.stats ?? NO_VALUE_STATS
  }

  /** The usage of each budget, and which limits are exceeded. Reading it may sample the memory and query the disk. */
  get capacity(): CapacityMetrics {
    return this.#capacity.metrics
  }
}
