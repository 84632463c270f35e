// The plan of a seed with a counter, a set and a map bucket. It has the faults of an atomic seed, except for clock faults,
// which could end the idempotency window. Actor epochs are short, so that shares are folded during the run.

import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { atomicPlanOf } from '../atomic/plan.ts'
import { DATA_TYPES, type SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'

export function dataTypePlanOf(seed: number): SeedPlan {
  const plan = atomicPlanOf(seed)
  const n = plan.buckets[0]?.settings.n ?? DEFAULT_BUCKET.n
  const losesDisks = plan.memory || plan.faults.some((fault) => fault === 'wipe' || fault === 'replace')
  return {
    ...plan,
    nodes: plan.nodes + (seed % 2),
    partitions: 4,
    buckets: DATA_TYPES.map((name) => ({ name, settings: { ...DEFAULT_BUCKET, n, conflict: name }, keys: [] })),
    faults: plan.faults.filter((fault) => !fault.includes('clock')),
    lossesMax: losesDisks ? plan.lossesMax : 0,
    meanFaultDurationMs: 3 * plan.meanFaultDurationMs,
    endedActorsMax: -100,
    timings: { ...plan.timings, epochMsMin: 100 },
  }
}
