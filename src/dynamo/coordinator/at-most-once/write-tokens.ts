// Chooses the token of a PUT or DELETE in a `siblings` or `lww` bucket, and the form in which an attempt carries it.
// `conditional-terms.ts` has the further cases of a conditional write.

import type { CausalContext } from '../../../core/causality/context-token.ts'
import { earlierUseExpiry } from '../../../core/at-most-once/earlier-attempts.ts'
import { writeTokenOf } from '../../../core/at-most-once/token-bytes.ts'
import {
  type AttemptToken,
  lastingTokenOf,
  type ProvisionalToken,
  provisionalTokenOf,
  type WriteToken,
} from '../../../core/at-most-once/tokens.ts'
import { shown } from '../answers.ts'
import type { DeleteOptions, Precondition, PutOptions } from '../operations.ts'
import type { KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { isFencedRetry, tokenOfFence } from './fence.ts'
import { idempotencyTokenOf } from './idempotency.ts'

export type WriteOptions = PutOptions | DeleteOptions

/** A PUT or DELETE that reads its key first. */
export interface TokenedWrite {
  readonly options: WriteOptions
  /** The token by which the write finds its earlier attempts. Null if it can have none. */
  readonly token: WriteToken | null
}

/** The token by which the PUT finds its earlier attempts. Null if it can have none. */
export function retryTokenOf(plan: KeyPlan, options: PutOptions): WriteToken | null {
  const { bucket, key, content, idempotencyKey } = options
  if (idempotencyKey === undefined) return isFencedRetry(options) ? tokenOfFence(plan, options) : null
  const { id, fingerprint } = idempotencyTokenOf(bucket, key, idempotencyKey, content)
  return writeTokenOf(id, fingerprint)
}

/** The token of a write that can have no earlier attempt. Only a fenced PUT needs one, for the sake of its retries. */
export function firstTokenOf(plan: KeyPlan, options: WriteOptions): ProvisionalToken | null {
  const token = isFencedRetry(options) || !('content' in options) ? null : tokenOfFence(plan, options)
  return token && provisionalTokenOf(token, false)
}

/** The token of a new attempt that supersedes `context`. It records what the read found, however few replicas answered. */
export function attemptTokenOf(
  plan: KeyPlan,
  { options, token }: TokenedWrite,
  context: CausalContext,
  read: ReadResult | null,
  hasTurn: boolean,
): AttemptToken | null {
  if (token === null) return firstTokenOf(plan, options)
  const replaces = read !== null && shown(read).length > 0
  switch (token.kind) {
    case 'keyed': {
      // The same idempotency key may have named another write more than a day ago.
      const earlierUse = read === null ? 0 : earlierUseExpiry(read.keyState, token.id)
      return lastingTokenOf(token, Math.max(context.timestamp, earlierUse), replaces)
    }
    case 'fenced':
      return lastingTokenOf(token, context.timestamp, replaces)
    case 'brief': {
      const isFirstAttempt = options.retryAgeMs === undefined
      // Without a turn no replica remembers a first attempt, so only an ETag that it has ended can stop its retry.
      const mayLeaveNoTrace = isFirstAttempt && (hasTurn || namesEtags(options.precondition))
      return mayLeaveNoTrace ? provisionalTokenOf(token, replaces) : lastingTokenOf(token, context.timestamp, replaces)
    }
  }
}

/** Whether the condition can never hold again once its write has been applied. */
export function namesEtags(precondition: Precondition | undefined): boolean {
  return precondition?.type === 'match' && precondition.etags !== '*'
}
