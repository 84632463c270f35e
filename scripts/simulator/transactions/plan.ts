// The plan of a seed with transactions. It has the cluster and the faults of the atomic seed with the same number.

import { atomicPlanOf } from '../atomic/plan.ts'
import { withFollowers } from '../../../src/simulator/followers/plan.ts'
import type { SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { withStrain } from '../../../src/simulator/plans/strain-plan.ts'

/** A transaction takes up to seven rounds, and each leaves a request open at a peer that has died silently. */
const IN_FLIGHT_MAX = 1000
/** A saved record takes about 500 bytes. */
const TINY_BUDGETS_BYTES = [2000, 8000, 20_000]

export function transactionPlanOf(seed: number): SeedPlan {
  const plan = { ...withFollowers(withStrain(atomicPlanOf(seed))), inFlightMax: IN_FLIGHT_MAX }
  const random = new SeededRandom(`snapshot budget ${seed}`)
  return random.chance(0.2) ? { ...plan, snapshotBytesMax: random.pick(TINY_BUDGETS_BYTES) } : plan
}

export function waitsForUnusedSnapshots({ seed }: SeedPlan): boolean {
  return seed % 16 === 3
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
