// The state that all parts of one run share: the cluster, the clients' history, the violations and the counts for the
// report.

import type { Host, SimulatedCluster } from './simulated-cluster.ts'
import type { History } from './evidence/history.ts'
import type { SeedPlan } from './plans/seed-plan.ts'
import type { Stability } from './evidence/stability.ts'
import type { Violations } from './reports/violation.ts'

/** A set of faults, by number, and of client operations, by `nameOfOperation`. */
export interface Actions {
  readonly faults: ReadonlySet<number>
  readonly operations: ReadonlySet<string>
}

export function nameOfOperation(client: string, number: number): string {
  return `${client}:${number}`
}

/** A temporary change that a fault makes to the clients' workload. */
export interface Load {
  /** The factor applied to a client's pause between operations. */
  readonly pace?: number
  /** Most operations are on this key. */
  readonly hot?: { readonly bucket: string; readonly key: string }
  /** Most operations are writes without a context. */
  readonly isBlind?: boolean
  /** All operations are reads. */
  readonly isReading?: boolean
  /** The node that coordinates all operations while it serves. */
  readonly through?: Host
  /**
   * The network is split between these hosts: a write and a read of the hot key go to one side, then a read to the
   * other.
   */
  readonly sides?: readonly [readonly string[], readonly string[]]
  /** The maximum size of the huge values that some writes use. */
  readonly valueBytes?: number
}

/** Counted among the operations. */
export const RESTART_OF_FULL_MEMBER = 'restart of a full member'

export interface World {
  readonly plan: SeedPlan
  readonly cluster: SimulatedCluster
  readonly history: History
  readonly violations: Violations
  readonly stability: Stability
  readonly trace: (event: string) => void
  /** By `<kind> <outcome>`. */
  readonly operations: Map<string, number>
  readonly faults: Map<string, number>
  /** Faults and operations to skip. All others make the same random draws as in the full run. */
  readonly leftOut: Actions
  readonly begun: { readonly faults: Set<number>; readonly operations: Set<string> }
  /** Null for the normal workload. */
  load: Load | null
  /** The number of membership changes in progress, and when the last one completed. */
  readonly membersMove: { now: number; at: number }
  /** Whether the checkers are enabled. */
  readonly isWatched: boolean
  /**
   * False once a node has served from an old backup undetected. Only guarantees that survive a rollback are checked
   * after that.
   */
  disksTrusted: boolean
  /** The sum of the sizes of all clock steps so far. A step may shift an expiry by its size. */
  clockStepsMs: number
}

/** Whether membership has been changing since then, in which case nodes may disagree about a key's primaries. */
export function isMovingSince({ membersMove }: World, since: number): boolean {
  return membersMove.now > 0 || membersMove.at >= since
}

export function tally(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1)
}
