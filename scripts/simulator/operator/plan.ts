// The plan of a seed with a careless operator. Its faults destroy no disk and change no member, because the operator
// does both. It loses disks in half of the seeds.

import { atomicPlanOf } from '../atomic/plan.ts'
import type { FaultKind, SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

const FAULTS: readonly FaultKind[] = [
  'kill',
  'power-cut',
  'graceful-stop',
  'restart-all',
  'pause',
  'isolate',
  'split',
  'one-way',
  'slow-link',
  'lossy-network',
  'slow-disk',
]

export function operatorPlanOf(seed: number): SeedPlan {
  const random = new SeededRandom(`operator plan ${seed}`)
  return {
    ...atomicPlanOf(seed),
    nodes: random.pick([3, 3, 4, 5]),
    memory: false,
    buckets: [],
    faults: random.shuffle(FAULTS).slice(0, 4),
    meanFaultIntervalMs: random.pick([1000, 3000, 10_000]),
    lossesMax: random.pick([0, 1]),
    removesDeadHosts: true,
    // With fewer partitions, the order of primaries is rarely skewed enough for a switch.
    partitions: random.pick([8, 32, 32]),
  }
}
