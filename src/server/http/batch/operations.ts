// The operations that a batch can hold. To add one, add an entry to `OPERATIONS`, and its fields to `OPERATION_FIELDS`.
//
// Most batches repeat one get or put with other keys and values. Such entries share one `Operation`, so their options are
// parsed once, and those that start together are the items of one call of the service.
//
// Invariant: an entry has the result that it would have had in a batch of its own.

import type { IncomingHttpHeaders } from 'node:http'
import { answer, type Receiver } from '../../../core/receiver.ts'
import type { KeyRequest, LeaseReadRequest, RequestOf, ResultOf } from '../../service/requests.ts'
import { readAmount } from '../requests/increment.ts'
import { adviceOnQuorums, nearMissOf } from '../errors/misspellings.ts'
import { OPTIONS } from '../options.ts'
import { Refusal } from '../errors/problems.ts'
import { readChanges, runUpdate, tooLong, UPDATE_BYTES_MAX } from '../requests/update.ts'
import { quoted } from '../errors/wording.ts'
import {
  type Defaults,
  FIELD_NAMES,
  hasValue,
  ITEM_FIELDS,
  type ParsedRequest,
  readConditions,
  readDelete,
  readField,
  readItem,
  readKeyRequest,
  readPut,
  readTouch,
  readValue,
  readWriteWithTtl,
  type RequestItem,
} from './fields.ts'
import { badField, type Fields, isFields } from '../requests/body-fields.ts'
import { BATCH_OPERATIONS_MAX } from './limits.ts'
import {
  type Asked,
  type BatchScope,
  deleteResult,
  getResult,
  incrementResult,
  leaseReadResult,
  problemResult,
  putResult,
  type Result,
  touchResult,
  updateResult,
} from './results.ts'

/** Replaces options of a write for one run (`retries.ts`). */
export type Overrides = Pick<ParsedRequest, 'precondition' | 'expectConflict'>

/** It must not refer to the decoded fields, so that they can be freed. */
export interface Operation<Request = KeyRequest, Outcome = unknown> {
  /** The request of the first entry that has this operation. */
  readonly request: Request
  readonly conditions: IncomingHttpHeaders
  /** `sent` is `request`, with the items or the overrides of this run. */
  start(scope: BatchScope, sent: Request, receiver: Receiver<Outcome>): void
  format(scope: BatchScope, asked: Asked, outcome: Outcome): Result
}

export interface OperationKind {
  readonly name: string
  readonly isWrite: boolean
  /** Throws a `Refusal`. */
  readonly parse: (fields: Fields, defaults: Defaults) => Operation
}

export const OPERATIONS: readonly OperationKind[] = [
  {
    name: 'get',
    isWrite: false,
    parse: (fields, defaults) => {
      const request = readKeyRequest(fields, defaults)
      // An inherited `latest` applies only to the batch's writes.
      if (request.context === 'latest' && fields['context'] !== 'latest') request.context = undefined
      const conditions = readConditions(fields, defaults)
      const resolves = (readField(OPTIONS.resolve, fields['resolve']) ?? defaults.resolve) !== undefined
      const leaseMs = readField(OPTIONS.leaseMs, fields['lease']) ?? defaults.leaseMs
      if (leaseMs !== undefined) return leaseRead({ ...request, leaseMs }, conditions)
      return {
        request,
        conditions,
        start: ({ service }, sent, receiver) => service.run('get', sent, receiver),
        format: (scope, asked, outcome: ResultOf<'get'>) => getResult(scope, asked, resolves, outcome),
      }
    },
  },
  write('put', readPut, putResult),
  write('delete', readDelete, deleteResult),
  write('touch', readTouch, touchResult),
  write('increment', readIncrement, incrementResult),
  { name: 'update', isWrite: true, parse: parseUpdate },
]

/** A lease read in a batch does not wait for another holder, because that would delay the whole batch. */
function leaseRead(request: LeaseReadRequest, conditions: IncomingHttpHeaders): Operation<LeaseReadRequest> {
  return {
    request,
    conditions,
    start: ({ service }, sent, receiver) => answer(receiver, service.leaseRead(sent)),
    format: leaseReadResult,
  }
}

function write<M extends 'put' | 'delete' | 'touch' | 'increment'>(
  name: M,
  read: (fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders) => RequestOf<M>,
  format: (scope: BatchScope, asked: Asked, outcome: ResultOf<M>) => Result,
): OperationKind {
  const start: Operation['start'] = ({ service }, sent, receiver) => service.run(name, sent, receiver)
  const parse = (fields: Fields, defaults: Defaults): Operation => {
    const conditions = readConditions(fields, defaults)
    return { request: read(fields, defaults, conditions), conditions, start, format }
  }
  return { name, isWrite: true, parse }
}

export function readIncrement(
  fields: Fields,
  defaults: Defaults,
  conditions: IncomingHttpHeaders,
): RequestOf<'increment'> {
  return Object.assign(readWriteWithTtl(fields, defaults, conditions), { by: readAmount(fields['by'] ?? undefined) })
}

/**
 * Reads an update. If its changes come as a JSON body in a string, that body is parsed only when the update runs,
 * because the batch's limits do not bound the items inside strings.
 */
function parseUpdate(fields: Fields, defaults: Defaults): Operation {
  const conditions = readConditions(fields, defaults)
  const hasBody = hasValue(fields)
  if (hasBody && (fields['add'] ?? fields['set'] ?? fields['remove'] ?? null) !== null)
    throw new Refusal('bad-body', 'an update takes either add, set and remove, or its JSON body as text, not both')
  const bytesMax = Math.min(UPDATE_BYTES_MAX, defaults.request.relaxesLimits ? Infinity : defaults.limits.valueBytesMax)
  const changes = hasBody ? { body: readValue(fields) } : readChanges(fields, bytesMax)
  if ('body' in changes && changes.body.length > bytesMax) throw tooLong(bytesMax)
  const request = Object.assign(readWriteWithTtl(fields, defaults, conditions), changes)
  return {
    request,
    conditions,
    start: ({ service, decoder }, sent: typeof request, receiver) =>
      'body' in sent ? answer(receiver, runUpdate(service, decoder, sent)) : service.run('update', sent, receiver),
    format: updateResult,
  }
}

export interface ValidEntry {
  /** Its position in the batch. */
  readonly index: number
  readonly kind: OperationKind
  readonly operation: Operation
  /** What the entry does not share with others. For the first entry of an operation, this is the whole request. */
  readonly item: RequestItem
  /** Whether the operation has no idempotency key of its own. */
  readonly inheritsKey: boolean
}

/** `kind` is null if the entry names no known operation. */
export type Entry =
  | ValidEntry
  | { readonly index: number; readonly kind: OperationKind | null; readonly operation: null; readonly refusal: Result }

/** Throws a `Refusal` if the batch as a whole is malformed. A malformed operation only becomes a refused entry. */
export function parseBatch(body: unknown, defaults: Defaults): readonly Entry[] {
  const ops = operationsOf(body)
  if (ops.length > BATCH_OPERATIONS_MAX) {
    const detail = `a batch has at most ${BATCH_OPERATIONS_MAX} operations (got ${ops.length}); split it`
    throw new Refusal('batch-too-large', detail)
  }
  const models: Models = new Map()
  return ops.map((fields, index) => parseEntry(fields, index, defaults, models))
}

const BATCH_FIELD_NAMES: ReadonlySet<string> = new Set(['ops'])

export function operationsOf(body: unknown): readonly unknown[] {
  if (!isFields(body)) throw new Refusal('bad-body', 'the body must be an object such as {"ops": [{"op": "get", …}]}')
  const { ops } = body
  if (!Array.isArray(ops)) throw badField('ops', 'an array of operations', ops)
  refuseUnknown(body, BATCH_FIELD_NAMES)
  return ops
}

/** By kind, the latest operation that later entries may share. */
type Models = Map<OperationKind, { readonly fields: Fields; readonly count: number; readonly operation: Operation }>

function parseEntry(fields: unknown, index: number, defaults: Defaults, models: Models): Entry {
  let kind: OperationKind | null = null
  try {
    if (!isFields(fields)) throw new Refusal('bad-body', `an operation must be an object (got ${quoted(fields)})`)
    const { op } = fields
    kind = OPERATIONS.find(({ name }) => name === op) ?? null
    if (kind === null) throw badField('op', `one of: ${OPERATIONS.map(({ name }) => name).join(', ')}`, op)
    const inheritsKey = (fields['idempotencyKey'] ?? null) === null
    const model = models.get(kind)
    const isAlike = model !== undefined && countEqualOptions(fields, model.fields) === model.count
    const item = isAlike && readItem(fields, defaults, model.operation.request)
    if (item) return { index, kind, operation: model.operation, item, inheritsKey }
    refuseUnknown(fields, FIELD_NAMES)
    const operation = kind.parse(fields, defaults)
    const count = suitsOtherKeys(kind, operation.request) ? countEqualOptions(fields, fields) : null
    if (count !== null) models.set(kind, { fields, count, operation })
    return { index, kind, operation, item: operation.request, inheritsKey }
  } catch (error) {
    // An error's stack and the excerpts in its message would keep the decoded batch alive, so the result is a copy.
    if (error instanceof Refusal)
      return { index, kind, operation: null, refusal: structuredClone(problemResult(error)) }
    throw error
  }
}

/** Counts the fields that are no part of an item. Returns null if `model` lacks one of them, or has another value. */
function countEqualOptions(fields: Fields, model: Fields): number | null {
  let count = 0
  for (const name in fields) {
    if (ITEM_FIELDS.has(name)) continue
    if (fields[name] === undefined || fields[name] !== model[name]) return null
    count++
  }
  return count
}

/** Whether a call may have this request with several items. A token or an entity tag belongs to one key. */
function suitsOtherKeys({ name }: OperationKind, request: ParsedRequest): boolean {
  const { context, precondition, idempotencyKey, leaseToken, contentEncoding } = request
  if ((name !== 'get' && name !== 'put') || 'leaseMs' in request) return false
  if ((idempotencyKey ?? leaseToken ?? contentEncoding) !== undefined || precondition?.type === 'match') return false
  return context === undefined || context === 'latest'
}

const NAME_CHARS_MAX = 80

/** Throws a `Refusal` for a field that is not in `known`. The error suggests only the names in `offered`. */
export function refuseUnknown(fields: Fields, known: ReadonlySet<string>, offered: ReadonlySet<string> = known): void {
  for (const name in fields) {
    if (known.has(name)) continue
    const nearest = nearMissOf(name, [...offered])
    const hint = nearest === undefined ? `the properties are: ${[...offered].join(', ')}` : `did you mean ${nearest}?`
    const properties = [name.slice(0, NAME_CHARS_MAX)]
    const advice = adviceOnQuorums(name, fields[name], known.has('r') ? 'operation' : 'request') ?? hint
    throw new Refusal('unknown-property', `unknown property ${quoted(name)}; ${advice}`, {
      fields: { properties },
    })
  }
}

/** The valid entries of each key, in order. */
export function chainsOf(entries: readonly Entry[]): ValidEntry[][] {
  const chains: ValidEntry[][] = []
  const buckets = new Map<string, Map<string, ValidEntry[]>>()
  for (const entry of entries) {
    if (entry.operation === null) continue
    const { bucket, key } = entry.item
    const chain = buckets.getOrInsertComputed(bucket, () => new Map()).getOrInsert(key, [])
    if (chain.push(entry) === 1) chains.push(chain)
  }
  return chains
}
