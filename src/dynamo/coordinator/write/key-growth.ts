// Decides whether a PUT enlarges its key, which a bucket that has reached its quota refuses.

import type { CausalContext } from '../../../core/causality/context-token.ts'
import { contentBytesOf } from '../../../core/causality/expiry.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { Version } from '../../../core/causality/version.ts'
import type { PutOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'

/** Whether the PUT adds a key or a sibling, or is larger than the live versions that it replaces. */
export function enlargesKey(
  plan: KeyPlan,
  put: PutOptions,
  live: readonly Version[],
  { seen }: CausalContext,
): boolean {
  const replacesAll = policyOf(plan.settings).ordersByTimestamp
  const isOwnAttempt = ({ token }: Version): boolean => token !== null && token.id === put.fence?.id
  const replaced = live.filter((version) => replacesAll || seen.has(version.dot) || isOwnAttempt(version))
  const replacedBytes = replaced.reduce((sum, version) => sum + contentBytesOf(version), 0)
  return replaced.length === 0 || contentBytesOf(put) > replacedBytes
}
