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
  const wideKeys = wideKeysOf(seed)
  const inFlightMax = IN_FLIGHT_MAX + 4 * (wideKeys ?? 0)
  const plan = {
    ...withFollowers(withStrain(atomicPlanOf(seed))),
    inFlightMax,
    ...(wideKeys !== null && { hasManyKeys: true }),
  }
  const random = new SeededRandom(`snapshot budget ${seed}`)
  return random.chance(0.2) ? { ...plan, snapshotBytesMax: random.pick(TINY_BUDGETS_BYTES) } : plan
}

/**
 * The number of keys in each transaction of a wide crowd, or null if the seed has none. Such a seed is slow, so none is
 * among the first ones, which CI and the search for mutants run.
 */
export function wideKeysOf(seed: number): number | null {
  if (seed < 1000 || seed % 10 !== 0) return null
  const random = new SeededRandom(`wide transactions ${seed}`)
  return random.pick([257, random.integer(258, 1000), 1000, 1000])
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
 * clear. A clear would also reset the counters of a wide crowd.
 */
export function isCleared({ seed, followers, pools }: SeedPlan): boolean {
  return !followers && !pools && wideKeysOf(seed) === null
}
