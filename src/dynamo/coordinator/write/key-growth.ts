// Finds what a PUT adds to its key, which a bucket that has reached its quota limits.

import type { CausalContext } from '../../../core/causality/context-token.ts'
import { contentBytesOf } from '../../../core/causality/expiry.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { Growth } from '../../../core/quota.ts'
import type { PutOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'

/** Compares the PUT with the live versions that it replaces. A further sibling is growth even if it is empty. */
export function growthByPut(plan: KeyPlan, put: PutOptions, live: readonly Version[], { seen }: CausalContext): Growth {
  const replacesAll = policyOf(plan.settings).ordersByTimestamp
  const isOwnAttempt = ({ token }: Version): boolean => token !== null && token.id === put.fence?.id
  const replaced = live.filter((version) => replacesAll || seen.has(version.dot) || isOwnAttempt(version))
  const replacedBytes = replaced.reduce((sum, version) => sum + contentBytesOf(version), 0)
  const bytes = contentBytesOf(put) - replacedBytes
  return { isNewKey: live.length === 0, bytes: replaced.length === 0 ? Math.max(1, bytes) : bytes }
}
