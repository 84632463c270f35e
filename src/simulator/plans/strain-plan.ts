// The part of a seed's plan that makes resources scarce. Each condition is in about a fifth of the seeds of every
// workload: disks that fill, a member that is slow but alive, few machines for the members, and tight admission control.

import type { Pools } from '../../server/service/admission.ts'
import type { FaultKind, SeedPlan } from './seed-plan.ts'
import { SeededRandom } from '../machines/seeded-random.ts'

/** So small that a few clients fill the shared pool, use the flows' reserves and wait in their queues. */
const TIGHT_POOLS: Pools = { shared: { operations: 3, bytes: 50_000 }, flow: { operations: 2, bytes: 10_000 } }
const MACHINES_MIN = 3

/** Uses its own random stream, so that the rest of the plan stays the same. */
export function withStrain(plan: SeedPlan): SeedPlan {
  const random = new SeededRandom(`resources ${plan.seed}`)
  const faults: FaultKind[] = [...plan.faults]
  if (random.chance(0.2)) faults.push('slow-member', 'slow-member')
  if (random.chance(0.25) && !plan.memory) faults.push('filling-disks', 'filling-disks')
  // A machine's further members join the cluster, which takes anti-entropy.
  const isShared = random.chance(0.35) && plan.nodes > MACHINES_MIN && !plan.memory && plan.repairOptions.antiEntropy
  if (isShared) faults.push('machine-crash', 'machine-crash', 'machine-isolation')
  // G17 counts from a write's admission, which its checker cannot see.
  const isTight = random.chance(0.25) && !faults.includes('bucket-deletion')
  return {
    ...plan,
    faults,
    ...(isShared && { machines: random.integer(MACHINES_MIN, Math.max(MACHINES_MIN, plan.nodes >> 1) + 1) }),
    ...(isTight && { pools: TIGHT_POOLS }),
  }
}
