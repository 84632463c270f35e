// The operations that a batch can hold. To add one, add an entry to `OPERATIONS`, and its fields to `OPERATION_FIELDS`.

import type { IncomingHttpHeaders } from 'node:http'
import type { KvService } from '../../service/kv-service.ts'
import type { GetResult, KeyRequest, RequestOf, ResultOf } from '../../service/requests.ts'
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
  type ParsedRequest,
  readConditions,
  readDelete,
  readField,
  readKeyRequest,
  readPut,
  readTouch,
  readValue,
  readWriteWithTtl,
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
  RESULT_TOO_LARGE,
  touchResult,
  updateResult,
} from './results.ts'

/** A read that several operations share (`shared-reads.ts`). */
export type SharedRead = () => Promise<GetResult>

/** Replaces options of a write for one run (`retries.ts`). */
export type Overrides = Pick<ParsedRequest, 'precondition' | 'expectConflict'>

export interface Operation {
  readonly request: KeyRequest
  /** Runs the operation. It must not refer to the decoded fields, so that they can be freed. */
  readonly run: (service: KvService, scope: BatchScope, shared?: SharedRead, overrides?: Overrides) => Promise<Result>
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
      const asked = { request, conditions: readConditions(fields, defaults) }
      const resolves = (readField(OPTIONS.resolve, fields['resolve']) ?? defaults.resolve) !== undefined
      const leaseMs = readField(OPTIONS.lease, fields['lease']) ?? defaults.leaseMs
      if (leaseMs !== undefined) {
        // A lease read in a batch does not wait for another holder, because that would delay the whole batch.
        const leased = { ...request, leaseMs }
        return {
          request: leased,
          run: async (service, scope) => {
            if (scope.space.isExhausted) return problemResult(RESULT_TOO_LARGE)
            return leaseReadResult(scope, asked, await service.leaseRead(leased))
          },
        }
      }
      return {
        request,
        run: async (_service, scope, shared) =>
          scope.space.isExhausted
            ? problemResult(RESULT_TOO_LARGE)
            : getResult(scope, asked, resolves, await (shared?.() ?? scope.calls.call('get', request))),
      }
    },
  },
  write('put', readPut, putResult),
  write('delete', readDelete, deleteResult),
  write('touch', readTouch, touchResult),
  write('increment', readIncrement, incrementResult),
  { name: 'update', isWrite: true, parse: parseUpdate },
]

function write<M extends 'put' | 'delete' | 'touch' | 'increment'>(
  name: M,
  read: (fields: Fields, defaults: Defaults, conditions: IncomingHttpHeaders) => RequestOf<M>,
  format: (scope: BatchScope, asked: Asked, outcome: ResultOf<M>) => Result,
): OperationKind {
  const parse = (fields: Fields, defaults: Defaults): Operation => {
    const conditions = readConditions(fields, defaults)
    const request = read(fields, defaults, conditions)
    return {
      request,
      run: async (_service, scope, _shared, overrides) =>
        format(
          scope,
          { request, conditions },
          await scope.calls.call(name, overrides ? { ...request, ...overrides } : request),
        ),
    }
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
    run: async (service, scope, _shared, overrides) => {
      const sent = overrides ? { ...request, ...overrides } : request
      const outcome = await ('body' in sent ? runUpdate(service, scope.decoder, sent) : service.call('update', sent))
      return updateResult(scope, { request, conditions }, outcome)
    },
  }
}

export interface ValidEntry {
  readonly kind: OperationKind
  readonly operation: Operation
  /** Whether the operation has no idempotency key of its own. */
  readonly inheritsKey: boolean
}

/** `kind` is null if the entry names no known operation. */
export type Entry =
  | ValidEntry
  | { readonly kind: OperationKind | null; readonly operation: null; readonly refusal: Result }

/** Throws a `Refusal` if the batch as a whole is malformed. A malformed operation only becomes a refused entry. */
export function parseBatch(body: unknown, defaults: Defaults): readonly Entry[] {
  const ops = operationsOf(body)
  if (ops.length > BATCH_OPERATIONS_MAX) {
    const detail = `a batch has at most ${BATCH_OPERATIONS_MAX} operations (got ${ops.length}); split it`
    throw new Refusal('batch-too-large', detail)
  }
  return ops.map((fields) => parseEntry(fields, defaults))
}

const BATCH_FIELD_NAMES: ReadonlySet<string> = new Set(['ops'])

export function operationsOf(body: unknown): readonly unknown[] {
  if (!isFields(body)) throw new Refusal('bad-body', 'the body must be an object such as {"ops": [{"op": "get", …}]}')
  const { ops } = body
  if (!Array.isArray(ops)) throw badField('ops', 'an array of operations', ops)
  refuseUnknown(body, BATCH_FIELD_NAMES)
  return ops
}

function parseEntry(fields: unknown, defaults: Defaults): Entry {
  let kind: OperationKind | null = null
  try {
    if (!isFields(fields)) throw new Refusal('bad-body', `an operation must be an object (got ${quoted(fields)})`)
    const { op } = fields
    kind = OPERATIONS.find(({ name }) => name === op) ?? null
    if (kind === null) throw badField('op', `one of: ${OPERATIONS.map(({ name }) => name).join(', ')}`, op)
    refuseUnknown(fields, FIELD_NAMES)
    return { kind, operation: kind.parse(fields, defaults), inheritsKey: (fields['idempotencyKey'] ?? null) === null }
  } catch (error) {
    // An error's stack and the excerpts in its message would keep the decoded batch alive, so the result is a copy.
    if (error instanceof Refusal) return { kind, operation: null, refusal: structuredClone(problemResult(error)) }
    throw error
  }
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
