// The plan of a seed that administers buckets. It has the faults of an atomic seed, and some of all others that need no
// clients. There are few partitions, so that two members are often not needed for any quorum.

import { atomicPlanOf } from '../atomic/plan.ts'
import { type FaultKind, losesDisks, type SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

const LINKS: readonly FaultKind[] = [
  'corrupted-bytes',
  'refused-connections',
  'fragments',
  'impaired-links',
  'hostile-peer',
]
const DISKS: readonly FaultKind[] = ['full-disk', 'clone']
const LOSSES: readonly FaultKind[] = ['misdirected-write', 'failed-read', 'old-disk', 'remove']

export function bucketPlanOf(seed: number): SeedPlan {
  const random = new SeededRandom(`bucket plan ${seed}`)
  const plan = atomicPlanOf(seed)
  const further = [...LINKS, ...(plan.memory ? [] : DISKS), ...(losesDisks(plan) ? LOSSES : [])]
  const nodes = random.pick([3, 3, 4, 5, 6, 6])
  return {
    ...plan,
    nodes,
    partitions: nodes === 6 ? 2 : 4,
    buckets: plan.buckets.map((bucket) => ({ ...bucket, settings: { ...bucket.settings, n: 3 } })),
    faults: [...plan.faults, ...random.shuffle(further).slice(0, 3)],
    meanFaultIntervalMs: random.pick([400, 1000, 3000]),
  }
}
