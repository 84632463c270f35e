// The part of an ordinary seed's plan that interrupts writes. Every fourth seed ends with retried writes
// (`retries/run.ts`). A third of those seeds also interrupt the writes of the ordinary clients, among the other faults.

import { type SeedPlan, UNSENT_KINDS } from './seed-plan.ts'

export function withRetries(plan: SeedPlan): SeedPlan {
  if (plan.seed % 4 !== 2) return plan
  const unsent = plan.seed % 12 === 10 ? [...UNSENT_KINDS, ...UNSENT_KINDS] : []
  return { ...plan, retriesWrites: true, faults: [...plan.faults, ...unsent] }
}
