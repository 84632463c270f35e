// The plan of an ordinary seed: the base plan, to which some seeds add values on disk, strain, followers and retries.

import { withFollowers } from '../followers/plan.ts'
import { withRetries } from './retry-plan.ts'
import { basePlanOf, type SeedPlan } from './seed-plan.ts'
import { withStrain } from './strain-plan.ts'
import { withValuesOnDisk } from './value-plan.ts'

export function planOf(seed: number): SeedPlan {
  return withRetries(withFollowers(withStrain(withValuesOnDisk(basePlanOf(seed)))))
}
