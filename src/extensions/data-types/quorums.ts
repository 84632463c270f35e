// Keeps counters, sets and maps available on every side of a network partition. If a sloppy request names no R or W, they
// are lowered to the number of reachable replicas, down to one. The receipt shows the level that applied.

import { byPrimaries, type KeyPlan, planFor } from '../../dynamo/coordinator/plan.ts'
import { canWrite, countReachable, type ReachDeps } from '../../dynamo/coordinator/replicas/quorum-reachability.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'

/** Lowers R and W to the reachable replicas. Returns the same plan if that is unnecessary or not allowed. */
export function withinReach(deps: ReachDeps, plan: KeyPlan, view: ClusterView | null): KeyPlan {
  const { options, others } = plan
  if (!plan.sloppy || view === null) return plan
  // Only primaries count towards "not found".
  const readers = Math.max(1, countReachable(deps, byPrimaries(plan), plan.r))
  const writersThere = others ? countReachable(deps, { ...plan, primaries: others.primaries }, plan.w) : plan.w
  const writers = Math.max(1, Math.min(countReachable(deps, plan, plan.w), writersThere))
  const lowersR = options.r === undefined && readers < plan.r
  const lowersW = options.w === undefined && !canWrite(deps, plan) && writers < plan.w
  if (!lowersR && !lowersW) return plan
  const lowered = { ...options }
  if (lowersR) lowered.r = readers
  if (lowersW) lowered.w = writers
  const startedAt = plan.deadlineAt - options.timeoutMs
  const again = planFor(view, lowered, startedAt)
  return 'badQuorum' in again ? plan : { ...again, standbyEpoch: plan.standbyEpoch }
}
