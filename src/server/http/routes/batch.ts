// POST /v1/batch: decodes a batch, runs each operation through `KvService` and sends the results in order. Once the
// operations have started the response is 200, and every failure belongs to one result.

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { noteDeletes, noteForAudit } from '../audit.ts'
import { answer, type Receiver, withItem } from '../../../core/receiver.ts'
import { HANDED_DOWN_ROWS } from '../../../support/key-options.ts'
import type { LatencyRecorder } from '../../../support/telemetry/latency.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { KeyRequest } from '../../service/requests.ts'
import { type Defaults, type ParsedRequest, readDefaultConditions } from '../batch/fields.ts'
import { type Encoded, type Format, requestFormat, responseFormat } from '../batch/formats.ts'
import { BATCH_BYTES_MAX, BATCH_OPERATION_BYTES, BATCH_START_MS_MAX, TIMED_BATCH_MAX } from '../batch/limits.ts'
import {
  chainsOf,
  type Entry,
  type Operation,
  type Overrides,
  parseBatch,
  type ValidEntry,
} from '../batch/operations.ts'
import { callForItems } from '../batch/item-call.ts'
import { ResponseSpace } from '../batch/response-space.ts'
import { problemResult, type Result, RESULT_TOO_LARGE, withClock } from '../batch/results.ts'
import { type Attempt, retriableWrites } from '../batch/retries.ts'
import type { LowPriorityBatches } from '../batch/low-priority.ts'
import type { BatchScheduler, Ends } from '../batch/scheduler.ts'
import { type SharedRead, sharedReads } from '../batch/shared-reads.ts'
import { entriesWithinRate } from '../batch/within-rate.ts'
import type { BodyBudget } from '../requests/body-budget.ts'
import { EMPTY_BODY, readBody } from '../requests/body.ts'
import { type Decoder, heapBytesOf } from '../requests/decoder.ts'
import { bodyBudgetExhausted, throwIfRejected } from '../errors/failures.ts'
import { arrivedBeforeDrain, callerOf } from '../connections/incoming-request.ts'
import { sendKeyResponse } from '../responses/key-responses.ts'
import { hasRenamedKey } from '../requests/idempotency-alias.ts'
import { OPTIONS } from '../options.ts'
import { OVER_QUOTA_COUNTS_AS, type Problem, Refusal } from '../errors/problems.ts'
import { deleteQueryCheck } from '../guards/narrowing.ts'
import { refuseOtherN } from '../guards/replication-factor.ts'
import {
  ageRetry,
  type OptionQuery,
  readCommonOptions,
  readExpiry,
  readMeta,
  readOption,
} from '../requests/request-headers.ts'
import type { RequestSchema } from '../errors/schema-mismatch.ts'
import { compileValidator } from '../requests/validation.ts'
import { BATCH_SCHEMA } from './batch-docs.ts'

export const BATCH_ROUTE = '/v1/batch'

export interface BatchRouteDeps {
  readonly node: NodeApi
  readonly service: KvService
  readonly limits: Defaults['limits']
  readonly bodies: BodyBudget
  readonly decoder: Decoder
  /** The budget for the values in responses that are not sent yet. */
  readonly responses: BodyBudget
  readonly scheduler: BatchScheduler
  readonly lowPriority: LowPriorityBatches
  /** Maps an error that an operation threw to its problem, and logs a bug. */
  readonly problemOf: (error: unknown, request: FastifyRequest) => Problem
  readonly onResult: (operation: string, status: number) => void
  /** Takes the seconds of each operation. Its wait to start is left out, because that grows with the batch's size. */
  readonly latency: Pick<LatencyRecorder, 'observe'>
  /** Called in place of the `onSend` hooks, which do not run for a response with results. */
  readonly onSent: (request: FastifyRequest, route: string, status: number) => void
}

interface BatchRoute {
  Querystring: OptionQuery
}

/** Entries that have the same operation, and different keys. */
type Group = [ValidEntry, ...ValidEntry[]]
type OnResult = (entry: ValidEntry, result: Result) => void

const checkDeleteQuery = deleteQueryCheck(BATCH_SCHEMA)

const NOT_STARTED: Problem = {
  code: 'overloaded',
  detail: `the operations before this one took more than ${BATCH_START_MS_MAX / 1000} s, so it was not carried out; send it again`,
  headers: { 'retry-after': '1' },
}

export function batchRoute(app: FastifyInstance, deps: BatchRouteDeps): void {
  const { node, service, limits, bodies, decoder, responses, scheduler, lowPriority, problemOf, onResult, onSent } =
    deps
  takeBatchBody(app, bodies, BATCH_BYTES_MAX, batchTooLarge)

  const execute = async (
    request: FastifyRequest,
    reply: FastifyReply,
    entries: readonly Entry[],
    format: Format,
    arrivedAt: number,
    bytes: number,
  ): Promise<Buffer> => {
    const space = new ResponseSpace(format, responses.openFor(reply.raw))
    const scope = { node, service, decoder, space }
    const startBy = arrivedAt + BATCH_START_MS_MAX
    const caller = callerOf(request.raw)
    const hasLowPriority = caller?.hasLowPriority === true
    const isTimed = !hasLowPriority && entries.length <= TIMED_BATCH_MAX.operations && bytes <= TIMED_BATCH_MAX.bytes
    const results = entries.map((): Encoded => '')
    const deleted = new Map<string, number>()
    const finish = ({ index, kind, operation }: Entry, result: Result): void => {
      if (kind?.name === 'delete' && operation !== null && Number(result['superseded']) > 0) {
        const { bucket } = operation.request
        deleted.set(bucket, (deleted.get(bucket) ?? 0) + 1)
      }
      if (result.status >= 400 && kind?.isWrite !== false) result['outcome'] ??= 'not-applied'
      const encoded = format.encodeListed(result)
      const holdsValues = kind?.isWrite === false && (result.status === 200 || result.status === 300)
      const refusal = holdsValues && !space.take(Buffer.byteLength(encoded)) ? problemResult(RESULT_TOO_LARGE) : null
      results[index] = refusal ? format.encodeListed(refusal) : encoded
      if (result['code'] !== 'rate-limited')
        onResult(
          kind?.name ?? 'unknown',
          result['code'] === 'bucket-full' ? OVER_QUOTA_COUNTS_AS : (refusal ?? result).status,
        )
    }
    /** Runs entries that have the same operation, in one call. */
    const call = (group: Group, end: OnResult, overrides?: Overrides, read?: SharedRead): void => {
      const [{ kind, operation }] = group
      const startedAt = performance.now()
      const isLate = startedAt > startBy || reply.raw.destroyed
      if (isLate || (!kind.isWrite && space.isExhausted))
        return group.forEach((entry) => end(entry, problemResult(isLate ? NOT_STARTED : RESULT_TOO_LARGE)))
      if (overrides === undefined) ageRetry(operation.request, startedAt - arrivedAt + (caller?.pausedMs ?? 0))
      const endTimed: OnResult = (entry, result) => {
        if (isTimed) deps.latency.observe((performance.now() - startedAt) / 1000)
        end(entry, result)
      }
      const onError = (entry: ValidEntry, error: unknown): void => {
        const result = problemResult(problemOf(error, request))
        if (kind.isWrite && result.status >= 500) result['outcome'] ??= 'unknown'
        endTimed(entry, result)
      }
      const onOutcome = (entry: ValidEntry, outcome: unknown): void => {
        const result = operation.format(scope, { request: entry.item, conditions: operation.conditions }, outcome)
        if (!operation.request.explain) return endTimed(entry, result)
        withClock(result, scope, entry.item)
          .then((explained) => endTimed(entry, explained))
          .catch((error: unknown) => onError(entry, error))
      }
      const send = (receiver: Receiver<unknown>): void =>
        read ? answer(receiver, read()) : operation.start(scope, requestOf(group, overrides), receiver)
      callForItems(group, send, onOutcome, onError)
    }
    const attempt: Attempt = (entry, overrides) =>
      new Promise((resolve) => call([entry], (_entry, result) => resolve(result), overrides))

    for (const entry of entries) if (entry.operation === null) finish(entry, entry.refusal)
    const chains = chainsOf(entries)
    const retriable = new Map<ValidEntry, Attempt>()
    for (const chain of request.raw.headers['idempotency-key'] === undefined ? [] : chains) {
      const writes = chain.filter(isWriteWithKey)
      const bucket = writes[1]?.operation.request.bucket
      if (bucket === undefined) continue
      const conflict = service.validate(bucket, undefined, true) ? null : node.getBucket(bucket).settings.conflict
      const inOrder = retriableWrites(writes, conflict, attempt)
      for (const write of writes) retriable.set(write, inOrder)
    }
    const shared = sharedReads(service, chains)
    const start = (due: readonly ValidEntry[], { done, fail }: Ends<ValidEntry>): void => {
      // As with pipelined requests, what is still waiting when the connection breaks is not carried out.
      if (reply.raw.destroyed) return due.forEach(done)
      const end: OnResult = (entry, result) => {
        finish(entry, result)
        done(entry)
      }
      const groups = new Map<Operation, Group>()
      for (const entry of due) {
        const inOrder = retriable.get(entry)
        const read = shared.get(entry)
        if (inOrder !== undefined)
          inOrder(entry)
            .then((result) => end(entry, result))
            .catch((error: unknown) => fail(entry, error))
        else if (read !== undefined) {
          // Taken out of the map, so that the value is freed after the last read that shares it.
          shared.delete(entry)
          call([entry], end, undefined, read)
        } else if (!groups.get(entry.operation)?.push(entry)) groups.set(entry.operation, [entry])
      }
      for (const group of groups.values()) call(group, end)
    }
    const hasRate = request.principal.pass !== undefined
    const runChains = (some: readonly ValidEntry[][]): Promise<void> =>
      scheduler.run({ chains: some, start, hasRate, bytesRead: () => space.bytesRead })
    await (hasLowPriority ? lowPriority.run(chains, runChains) : runChains(chains))
    const buckets = bucketsOf(entries)
    noteForAudit(request, { bucket: buckets.length === 1 ? buckets[0] : undefined })
    noteDeletes(request, deleted)
    return format.encodeResponse(results)
  }

  app.post<BatchRoute>(
    BATCH_ROUTE,
    {
      schema: BATCH_SCHEMA,
      // The service authorizes each operation.
      config: { permission: 'authenticated' },
    },
    async (request, reply) => {
      const { headers } = request.raw
      throwIfRejected(service.checkReady(arrivedBeforeDrain(request.raw)))
      const ofRequest = requestFormat(headers['content-type'])
      const arrivedAt = performance.now()
      const bytes = Buffer.isBuffer(request.body) ? request.body.length : 0
      const decode = (isWanted?: (body: unknown) => boolean): Promise<readonly Entry[]> =>
        decoder.run(bytes, callerOf(request.raw), () => {
          const defaults = readDefaults(request, limits)
          const body = takeDecoded(request, ofRequest)
          if (isWanted === undefined) return parseBatch(body, defaults)
          // `isWanted` may give the request another pass, which the defaults carry.
          return isWanted(body) ? parseBatch(body, readDefaults(request, limits)) : []
        })
      const rate = service.access.rateOf(request.principal)
      const entries = await (rate === undefined ? decode() : entriesWithinRate(deps, rate, reply, decode))
      if (entries.some(({ kind }) => kind?.name === 'delete')) checkDeleteQuery(request)
      // The refusal reveals a bucket's N, which needs read access.
      refuseOtherN(node, request, ({ principal }) =>
        bucketsOf(entries).filter((bucket) => service.access.allows(principal, 'read', bucket)),
      )
      if (request.reserveBody?.(entries.length * BATCH_OPERATION_BYTES) === false) throw bodyBudgetExhausted()
      const format = responseFormat(headers.accept, ofRequest)
      let heapBytes = entries.length * BATCH_OPERATION_BYTES
      for (const entry of entries) if (entry.operation !== null) heapBytes += heapBytesOf(entry.item)
      const body = await decoder.holding(heapBytes, () => execute(request, reply, entries, format, arrivedAt, bytes))
      sendKeyResponse(reply, {
        status: 200,
        headers: ['cache-control', 'no-store', 'content-type', format.mediaType],
        body,
      })
      onSent(request, BATCH_ROUTE, 200)
    },
  )
}

/** The buckets of the valid operations. */
function bucketsOf(entries: readonly Entry[]): string[] {
  return [...new Set(entries.map(({ operation }) => operation?.request.bucket))].filter((name) => name !== undefined)
}

function requestOf(group: Group, overrides: Overrides | undefined): KeyRequest {
  const [{ operation, item }] = group
  const request = item === operation.request ? item : withItem(operation.request, item)
  if (group.length > 1) return { ...request, items: group.map((entry) => entry.item) }
  return overrides ? { ...request, ...overrides } : request
}

function isWriteWithKey({ kind, operation }: ValidEntry): boolean {
  const request: ParsedRequest = operation.request
  return kind.isWrite && request.idempotencyKey !== undefined
}

/** Makes the routes of `app` read their bodies as bytes, within the budget. */
export function takeBatchBody(
  app: FastifyInstance,
  bodies: BodyBudget,
  bytesMax: number,
  tooLarge: () => Refusal,
): void {
  app.decorateRequest('reserveBody', null)
  app.addHook('onRequest', function openBodyBudget(request, reply, done) {
    request.reserveBody = bodies.openFor(reply.raw)
    done()
  })
  // The body's schema is only documentation. The route validates each operation itself, so that an error can be
  // attributed to that operation.
  app.setValidatorCompiler<RequestSchema>((route) => (route.httpPart === 'body' ? () => true : compileValidator(route)))
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (request, _payload, done) => {
    readBody(request.raw, bytesMax, request.reserveBody, (refusal, body) => {
      done(refusal?.code === 'value-too-large' ? tooLarge() : refusal, body)
    })
  })
}

/** Removes the body from the request, so that it can be freed while the operations run. */
export function takeDecoded(request: FastifyRequest, format: Format): unknown {
  const body = Buffer.isBuffer(request.body) ? request.body : EMPTY_BODY
  request.body = null
  return body.length === 0 ? undefined : format.decode(body)
}

export function readDefaults(request: FastifyRequest<BatchRoute>, limits: Defaults['limits']): Defaults {
  const { query } = request
  const { headers } = request.raw
  const common = readCommonOptions(request)
  return {
    request: common,
    handedDown: HANDED_DOWN_ROWS.map(({ name }) => name).filter((name) => name in common),
    expiry: readExpiry(request),
    idempotencyKey: readOption(OPTIONS.idempotencyKey, headers),
    isKeyRenamed: hasRenamedKey(headers),
    retryAgeMs: readOption(OPTIONS.retryAgeMs, headers),
    meta: readMeta(headers),
    leaseMs: readOption(OPTIONS.leaseMs, headers),
    leaseToken: readOption(OPTIONS.leaseToken, headers),
    resolve: readOption(OPTIONS.resolve, headers, query),
    conditions: readDefaultConditions(headers),
    limits,
  }
}

function batchTooLarge(): Refusal {
  return new Refusal('batch-too-large', `a batch has at most ${BATCH_BYTES_MAX} bytes; split it`)
}
