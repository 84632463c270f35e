// The rules of a transaction. Each of its operations passes the checks of the single request of the same name, and gets
// that request's result.

import {
  isReading,
  type KeyOperation,
  type OperationOutcome,
  type TransactionTooLarge,
  type TransactOptions,
  type TransactOutcome,
} from '../coordinator/operations.ts'
import { checkKey, checkNames, checkReady } from './checks.ts'
import { TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX } from './limits.ts'
import type { MethodDeps, MethodRules, METHODS } from './methods.ts'
import {
  type OperationResult,
  type Rejected,
  rejected,
  type TransactionOperation,
  type TransactRequest,
  type TransactResult,
} from './requests.ts'

type Single = Exclude<TransactionOperation['op'], 'check'>

const NO_KEYS = rejected('bad-option', 'a transaction needs at least one operation')

/** The options that all operations have in common are left to the caller. */
export function transactOptions(
  request: TransactRequest,
  deps: MethodDeps,
  methods: typeof METHODS,
): TransactOptions | TransactionTooLarge | Rejected {
  const { principal, bucket, ops: requested = [], program, arrivedBeforeDrain } = request
  const { valueBytesMax } = deps.limits
  const mayWrite = program !== undefined || !requested.every(isReading)
  const keys = [...new Set(request.keys ?? requested.map(({ key }) => key))].sort()
  const bytes = requested.reduce((sum, one) => sum + (one.op === 'put' ? one.content.bytes.length : 0), 0)
  const refusal =
    (mayWrite ? deps.access.authorize(principal, 'write', { operation: 'transaction', bucket }) : null) ??
    checkNames(bucket) ??
    checkReady(deps.node, arrivedBeforeDrain) ??
    checkSize('has', requested.length, TRANSACTION_OPS_MAX, 'operations') ??
    checkSize('uses', keys.length, TRANSACTION_KEYS_MAX, 'keys') ??
    checkSize('writes', bytes, valueBytesMax, 'bytes') ??
    request.keys?.map(checkKey).find((rejection) => rejection !== null)
  if (refusal) return refusal
  const ops: KeyOperation[] = []
  for (const [index, one] of requested.entries()) {
    const single = { ...one, principal, bucket, arrivedBeforeDrain }
    const options = rulesOf(one, methods).optionsOf(single, deps)
    if ('type' in options) return { ...(options as Rejected), index }
    ops.push({ ...options, op: one.op, precondition: one.precondition })
  }
  const [key] = keys
  return key === undefined
    ? NO_KEYS
    : { bucket, key, keys, ops, valueBytesMax, timeoutMs: 0, ...(program && { program }) }
}

export function transactResult(
  outcome: TransactOutcome,
  { principal, bucket, ops = [] }: TransactRequest,
  deps: MethodDeps,
  methods: typeof METHODS,
): TransactResult {
  const resultAt = (one: OperationOutcome, at: number): OperationResult => {
    const operation = ops[at] as TransactionOperation
    if (one.type === 'checked') return one
    return rulesOf(operation, methods).resultOf(one, { ...operation, principal, bucket }, deps)
  }
  if (outcome.type === 'committed') return { ...outcome, results: outcome.results?.map(resultAt) ?? null }
  return outcome.type === 'aborted' ? { ...outcome, failure: resultAt(outcome.failure, outcome.index) } : outcome
}

function rulesOf({ op }: TransactionOperation, methods: typeof METHODS): MethodRules<Single> {
  return methods[op === 'check' ? 'get' : op] as MethodRules<Single>
}

function checkSize(verb: string, count: number, max: number, unit: string): TransactionTooLarge | null {
  if (count <= max) return null
  return { type: 'transaction-too-large', detail: `a transaction ${verb} at most ${max} ${unit} (got ${count})` }
}
