// The plan of a seed that damages more disks than the cluster can repair. Its other faults destroy nothing.

import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { atomicPlanOf } from '../atomic/plan.ts'
import { RECYCLED } from '../../../src/simulator/checkers/buckets/bucket-deletion.ts'
import type { FaultKind, SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

const FAULTS: readonly FaultKind[] = ['kill', 'power-cut', 'restart-all', 'pause', 'isolate', 'one-way', 'slow-disk']

export function damagePlanOf(seed: number): SeedPlan {
  const random = new SeededRandom(`damage plan ${seed}`)
  const buckets = (['siblings', 'lww', 'atomic', 'set'] as const).map((conflict) => ({
    // The checkers of ordinary keys leave these names out.
    name: `${RECYCLED}-damaged-${conflict}`,
    settings: { ...DEFAULT_BUCKET, conflict, n: random.pick([1, 2, 3, 3]) },
    keys: [],
  }))
  return {
    ...atomicPlanOf(seed),
    nodes: random.pick([2, 3, 3, 4]),
    partitions: 8,
    memory: false,
    buckets,
    faults: random.shuffle(FAULTS).slice(0, 3),
    meanFaultIntervalMs: random.pick([500, 2000, 10_000]),
    lossesMax: 0,
    removesDeadHosts: false,
  }
}
