// A transaction in the format of a batch: reads its operations, and formats its outcome. Unlike in a batch, an
// operation that is malformed or fails refuses the whole request, and the problem has that operation's position as
// `index`.

import type { IncomingHttpHeaders } from 'node:http'
import type { Failure } from '../../../dynamo/coordinator/operations.ts'
import type { Aborted, Checked } from '../../../extensions/atomic/model/operations.ts'
import { TRANSACTION_OPS_MAX } from '../../service/limits.ts'
import type { OperationResult, TransactionOperation, TransactResult } from '../../service/requests.ts'
import { problemOfFailure, problemOfMiss, refusalOfRejected } from '../errors/failures.ts'
import { type Problem, Refusal, refusalOf } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'
import { type Defaults, FIELD_NAMES, readConditions, readDelete, readPut, readTouch, readWrite } from './fields.ts'
import { badField, type Fields, isFields } from '../requests/body-fields.ts'
import { operationsOf, readIncrement, refuseUnknown } from './operations.ts'
import {
  type Asked,
  deleteResult,
  getResult,
  incrementResult,
  putResult,
  type Result,
  type ResultScope,
  touchResult,
  withReceipt,
} from './results.ts'

export interface TransactionEntry extends Asked {
  readonly request: Asked['request'] & TransactionOperation
}

interface Kind {
  readonly read: (fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders) => Asked['request']
  /** Formats the operation's outcome. The type of `outcome` depends on the kind of operation. */
  readonly format: (scope: ResultScope, asked: Asked, outcome: never) => Result
}

const KINDS: Readonly<Record<TransactionOperation['op'], Kind>> = {
  get: { read: readWrite, format: (scope, asked, outcome) => getResult(scope, asked, false, outcome) },
  put: { read: readPut, format: putResult },
  delete: { read: readDelete, format: deleteResult },
  touch: { read: readTouch, format: touchResult },
  increment: { read: readIncrement, format: incrementResult },
  check: { read: readWrite, format: checkResult },
}

export const TRANSACTION_OPERATIONS: readonly string[] = Object.keys(KINDS)

const NO_LEASES = 'a transaction cannot use leases'
const NO_UPDATES = 'a transaction cannot update sets or maps'

/** The fields of a batch that an operation of a transaction cannot have, each with the reason. */
export const BATCH_ONLY_FIELDS: Readonly<Record<string, string>> = {
  bucket: 'a transaction stays in the bucket that its path names',
  idempotencyKey: 'the header Idempotency-Key covers the whole transaction',
  retryAge: 'the header Quorate-Retry-Age covers the whole transaction',
  timeout: 'the header Quorate-Timeout covers the whole transaction',
  explain: 'the query parameter explain covers the whole transaction',
  expectConflict: 'a transaction always needs an atomic bucket',
  combines: 'a transaction lists each of its writes',
  hedgeGeneration: 'a transaction cannot be hedged',
  fence: 'a transaction cannot be hedged',
  lease: NO_LEASES,
  leaseToken: NO_LEASES,
  add: NO_UPDATES,
  set: NO_UPDATES,
  remove: NO_UPDATES,
}

const OWN_FIELD_NAMES: ReadonlySet<string> = new Set([...FIELD_NAMES].filter((name) => !(name in BATCH_ONLY_FIELDS)))

/** Throws a `Refusal`. */
export function parseTransaction(body: unknown, bucket: string, defaults: Defaults): TransactionEntry[] {
  if ((defaults.leaseMs ?? defaults.leaseToken) !== undefined)
    throw new Refusal('bad-header', `${NO_LEASES}; leave out Quorate-Lease and Quorate-Lease-Token`)
  const ops = operationsOf(body)
  if (ops.length > TRANSACTION_OPS_MAX) {
    const detail = `a transaction has at most ${TRANSACTION_OPS_MAX} operations (got ${ops.length})`
    throw new Refusal('transaction-too-large', detail)
  }
  // The options of the whole transaction are checked once, so that their errors name no operation.
  const { principal, context } = defaults.request
  const inherited = { ...defaults, request: { principal, context }, idempotencyKey: undefined, retryAgeMs: undefined }
  return ops.map((fields, index) => {
    try {
      return parseEntry(fields, bucket, inherited)
    } catch (error) {
      throw error instanceof Refusal ? refusalOf(atIndex(error, index)) : error
    }
  })
}

function parseEntry(given: unknown, bucket: string, defaults: Defaults): TransactionEntry {
  if (!isFields(given)) throw new Refusal('bad-body', `an operation must be an object (got ${quoted(given)})`)
  const op = TRANSACTION_OPERATIONS.find((name) => name === given['op']) as TransactionOperation['op'] | undefined
  if (op === undefined) throw badField('op', `one of: ${TRANSACTION_OPERATIONS.join(', ')}`, given['op'])
  for (const name in BATCH_ONLY_FIELDS) {
    if ((given[name] ?? null) === null) continue
    const detail = `leave out ${name}, because ${BATCH_ONLY_FIELDS[name]}`
    throw new Refusal('unknown-property', detail, { fields: { properties: [name] } })
  }
  refuseUnknown(given, FIELD_NAMES, OWN_FIELD_NAMES)
  const conditions = readConditions(given, defaults)
  const noneMatch = conditions['if-none-match']
  if (noneMatch !== undefined && noneMatch.trim() !== '*')
    throw badField('ifNoneMatch', '* in a transaction', noneMatch)
  if (op === 'check' && (noneMatch ?? conditions['if-match']) === undefined)
    throw new Refusal('bad-body', 'a check needs a condition: ifMatch, or ifNoneMatch with the value "*"')
  const request = Object.assign(KINDS[op].read({ ...given, bucket }, defaults, conditions), { op })
  return { request: request as TransactionEntry['request'], conditions }
}

export function operationResult(scope: ResultScope, entry: TransactionEntry, outcome: OperationResult): Result {
  return KINDS[entry.request.op].format(scope, entry, outcome as never)
}

function checkResult(scope: ResultScope, asked: Asked, outcome: Checked): Result {
  return withReceipt(
    { status: 204, ...(outcome.etag !== null && { etag: `"${outcome.etag}"` }) },
    scope,
    asked,
    outcome,
  )
}

export function problemOfTransaction(
  outcome: Exclude<TransactResult, { readonly type: 'committed' }>,
  entries: readonly TransactionEntry[],
): Problem {
  switch (outcome.type) {
    case 'rejected':
      return outcome.index === undefined
        ? refusalOfRejected(outcome)
        : atIndex(refusalOfRejected(outcome), outcome.index)
    case 'transaction-too-large':
      return { code: outcome.type, detail: outcome.detail }
    case 'aborted':
      return atIndex(problemOfAbort(outcome, entries[outcome.index]?.conditions ?? {}), outcome.index)
    default:
      return problemOfFailure(outcome, {})
  }
}

function problemOfAbort({ failure, isReplayed }: Aborted<OperationResult>, conditions: IncomingHttpHeaders): Problem {
  const problem =
    failure.type === 'not-found' ? problemOfMiss() : problemOfFailure(failure as Failure, { headers: conditions })
  const { code, detail, headers } = problem
  if (!isReplayed) return { code, detail, fields: { etag: headers?.['etag'] } }
  const earlier = 'it failed in an earlier request with this Idempotency-Key; use a new one to try again'
  return { code, detail: earlier, fields: { replayed: true } }
}

function atIndex({ code, detail, fields, headers = {} }: Problem, index: number): Problem {
  return {
    code,
    detail: `operation ${index}: ${detail}`,
    fields: { ...fields, index, outcome: 'not-applied' },
    headers,
  }
}
