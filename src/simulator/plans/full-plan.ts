// The plan of an ordinary seed: the base plan, to which some seeds add quotas, values on disk, strain, followers and
// retries.

import { withFollowers } from '../followers/plan.ts'
import { SMALL_QUOTA_BYTES, withQuotas } from './quota-plan.ts'
import { basePlanOf, type SeedPlan, UNSENT_KINDS } from './seed-plan.ts'
import { withStrain } from './strain-plan.ts'
import { withValuesOnDisk } from './value-plan.ts'

export function planOf(seed: number): SeedPlan {
  return withRetries(withFollowers(withStrain(withValuesOnDisk(withQuotas(basePlanOf(seed), SMALL_QUOTA_BYTES)))))
}

/**
 * Every fourth seed ends with retried writes (`retries/run.ts`). A third of those seeds also interrupt the writes of the
 * ordinary clients, among the other faults.
 */
function withRetries(plan: SeedPlan): SeedPlan {
  if (plan.seed % 4 !== 2) return plan
  const unsent = plan.seed % 12 === 10 ? [...UNSENT_KINDS, ...UNSENT_KINDS] : []
  return { ...plan, retriesWrites: true, faults: [...plan.faults, ...unsent] }
}
