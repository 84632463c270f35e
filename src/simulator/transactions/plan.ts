// The plan of a seed with transactions. It has the cluster and the faults of the atomic seed with the same number.

import { atomicPlanOf } from '../atomic/plan.ts'
import { withFollowers } from '../followers/plan.ts'
import type { SeedPlan } from '../seed-plan.ts'
import { SeededRandom } from '../seeded-random.ts'
import { withStrain } from '../strain-plan.ts'

/** A transaction takes up to seven rounds, and each leaves a request open at a peer that has died silently. */
const IN_FLIGHT_MAX = 1000

export function transactionPlanOf(seed: number): SeedPlan {
  return { ...withFollowers(withStrain(atomicPlanOf(seed))), inFlightMax: IN_FLIGHT_MAX }
}

/** The share of the transactions' commands that meet a random ambush. */
export function ambushRateOf(seed: number): number {
  return new SeededRandom(`ambushed commands ${seed}`).pick([0, 0.05, 0.15, 0.15, 0.3])
}

/**
 * Whether the bucket is cleared. Followers do not expect that, and a write that waits for admission could cross the
 * clear.
 */
export function isCleared({ followers, pools }: SeedPlan): boolean {
  return !followers && !pools
}
