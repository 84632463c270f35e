// Names the tenant for which a client's scripts run, and charges their run time to its rate.

import type { Shared } from './commands/command.ts'
import type { Target } from './key-operation.ts'
import type { Payer } from './program-codec.ts'

/** Undefined for a token without a rate, whose scripts are not timed. */
export function payerOf(target: Target, { service }: Shared): Payer | undefined {
  const tenant = service.access.tenantOf(target.principal)
  return tenant === undefined ? undefined : { tenant, charge: (runMs) => service.countScript(target, runMs) }
}
