// What a replica is built from. `Replica` completes these parts once, and shares them with its helpers.

import type { HybridClock } from '../../core/causality/hybrid-clock.ts'
import type { ValueFormats } from '../../core/value-formats.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Storage } from '../storage/storage.ts'
import type { BootstrapState } from './bootstrap-state.ts'
import type { PartitionIndexes } from './partition-index.ts'
import type { PurgeHorizon } from './purge-horizon.ts'
import type { Records, RecordsDeps } from './records.ts'
import type { ReplicaLimits } from './write-limits.ts'

export interface ReplicaDeps {
  readonly storage: Storage
  readonly formats: ValueFormats
  readonly indexes: PartitionIndexes
  readonly bootstrap: BootstrapState
  readonly hybrid: HybridClock
  readonly clock: Clock
  readonly limits: ReplicaLimits
  /** The latest wall-clock time that this node has trusted. It is ahead of the clock after a backward step. */
  readonly peakTimeMs?: () => number
  /** Whether this node's wall clock disagrees with its peers'. */
  readonly isClockOff: () => boolean
}

export interface ReplicaParts extends ReplicaDeps, RecordsDeps {
  readonly records: Records
  readonly purgeHorizon: PurgeHorizon
  /** Counts a client's write for which there is room. */
  readonly onClientWrite: (loggedBytes: number) => void
}
