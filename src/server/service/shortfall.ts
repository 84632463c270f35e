// Describes a missed quorum for all front ends.
//
// Invariant: an error never says that as many replicas counted as were required.

export interface QuorumCounts {
  readonly required: number
  readonly acknowledged: number
  readonly isLocked?: boolean
}

export const LOCKED = 'another transaction held a key for too long, or lacks a quorum to finish'

export interface Shortfall {
  /** The number of answers to report. */
  readonly counted: number
  /** The cause, if it is not a lack of answers. */
  readonly cause: string | null
}

/**
 * Enough replicas can answer without forming a quorum. The acceptors of an atomic key may hold different proposals, and
 * during a membership change both the old and the new primary replicas need a quorum.
 */
export function shortfallOf({ required, acknowledged, isLocked }: QuorumCounts): Shortfall {
  if (isLocked) return { counted: 0, cause: LOCKED }
  if (acknowledged < required) return { counted: acknowledged, cause: null }
  return {
    counted: Math.max(0, required - 1),
    cause: 'the replicas did not agree in time, as can happen under contention or during a membership change',
  }
}
