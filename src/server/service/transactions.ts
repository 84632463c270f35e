// The rules of a transaction. Each of its operations passes the checks of the single request of the same name, and gets
// that request's result.

import type { KeyOptions } from '../../dynamo/coordinator/operations.ts'
import {
  type KeyOperation,
  mayWrite,
  type OperationOutcome,
  type TransactionTooLarge,
  type TransactOptions,
  type TransactOutcome,
} from '../../extensions/atomic/model/operations.ts'
import type { NodeApi } from '../node/node.ts'
import type { AccessControl } from './access-control.ts'
import { checkKey, checkNames, checkReady } from './checks.ts'
import { countingDeletions } from './deleted-keys.ts'
import { withValidExpiry } from './late-copies.ts'
import { type ServiceLimits, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX } from './limits.ts'
import {
  type BucketRequest,
  type OperationResult,
  type Rejected,
  rejected,
  type TransactionOperation,
  type TransactRequest,
  type TransactResult,
} from './requests.ts'

interface Deps {
  readonly node: Pick<NodeApi, 'clusterId' | 'readiness' | 'nowMs'>
  readonly limits: ServiceLimits
  readonly access: AccessControl
}

/** An operation as a request of its own. */
export type SingleRequest = TransactionOperation & BucketRequest

const NO_KEYS = rejected('bad-option', 'a transaction needs at least one operation')

/**
 * Validates a transaction and builds its options. The caller adds those that every request has, such as the timeout.
 */
export function transactOptions(
  request: TransactRequest,
  deps: Deps,
  optionsOf: (single: SingleRequest) => KeyOptions | OperationResult,
): TransactOptions | TransactionTooLarge | Rejected {
  const { principal, bucket, ops: requested = [], program, onlyOverwrites, commitMs, arrivedBeforeDrain } = request
  const { valueBytesMax } = deps.limits
  const { isReadOnly, unlockedKeys, hasFallback, argumentBytes } = request
  const keys = [...new Set(request.keys ?? requested.map(({ key }) => key))].sort()
  const isWrite = mayWrite({ ops: requested, program, isReadOnly })
  const bytes = requested.reduce((sum, one) => sum + (one.op === 'put' ? one.content.bytes.length : 0), 0)
  const refusal =
    (isWrite ? deps.access.authorize(principal, 'write', { operation: 'transaction', bucket }) : null) ??
    checkNames(bucket) ??
    checkReady(deps.node, arrivedBeforeDrain) ??
    checkSize('has', requested.length, TRANSACTION_OPS_MAX, 'operations') ??
    checkSize('uses', keys.length, TRANSACTION_KEYS_MAX, 'keys') ??
    checkSize('writes', bytes, valueBytesMax, 'bytes') ??
    request.keys?.map(checkKey).find((rejection) => rejection !== null)
  if (refusal) return refusal
  // A retry must learn the outcome of the first attempt, even if an expiry has passed since then.
  const isRetry = request.idempotencyKey !== undefined && (request.retryAgeMs ?? 0) > 0
  const ops: KeyOperation[] = []
  for (const [index, one] of requested.entries()) {
    const single = {
      ...(isRetry ? withValidExpiry(one, deps.node.nowMs()) : one),
      principal,
      bucket,
      arrivedBeforeDrain,
    }
    const options = optionsOf(single)
    if ('type' in options) return { ...(options as Rejected), index }
    ops.push({ ...options, op: one.op, precondition: one.precondition })
  }
  const key = keys.find((one) => !unlockedKeys?.has(one)) ?? keys[0]
  const ofProgram = program && {
    program: countingDeletions(program),
    onlyOverwrites,
    isReadOnly,
    unlockedKeys,
    hasFallback,
    argumentBytes,
  }
  return key === undefined ? NO_KEYS : { bucket, key, keys, ops, valueBytesMax, commitMs, timeoutMs: 0, ...ofProgram }
}

export function transactResult(
  outcome: TransactOutcome,
  { principal, bucket, ops = [] }: TransactRequest,
  resultOf: (
    outcome: Exclude<OperationOutcome, { readonly type: 'checked' }>,
    single: SingleRequest,
  ) => OperationResult,
): TransactResult {
  const resultAt = (one: OperationOutcome, at: number): OperationResult => {
    const operation = ops[at] as TransactionOperation
    return one.type === 'checked' ? one : resultOf(one, { ...operation, principal, bucket })
  }
  if (outcome.type === 'committed') return { ...outcome, results: outcome.results?.map(resultAt) ?? null }
  return outcome.type === 'aborted' ? { ...outcome, failure: resultAt(outcome.failure, outcome.index) } : outcome
}

function checkSize(verb: string, count: number, max: number, unit: string): TransactionTooLarge | null {
  if (count <= max) return null
  return { type: 'transaction-too-large', detail: `a transaction ${verb} at most ${max} ${unit} (got ${count})` }
}
