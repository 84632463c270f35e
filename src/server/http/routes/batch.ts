// POST /v1/batch: decodes a batch, runs each operation through `KvService` and sends the results in order. Once the
// operations have started the response is 200, and every failure belongs to one result.

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { noteDeletes, noteForAudit } from '../audit.ts'
import { HANDED_DOWN_ROWS } from '../../../support/key-options.ts'
import type { LatencyRecorder } from '../../../support/telemetry/latency.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KvService } from '../../service/kv-service.ts'
import { type Defaults, type ParsedRequest, readDefaultConditions } from '../batch/fields.ts'
import { type Format, requestFormat, responseFormat } from '../batch/formats.ts'
import { BATCH_BYTES_MAX, BATCH_OPERATION_BYTES, BATCH_START_MS_MAX, TIMED_BATCH_MAX } from '../batch/limits.ts'
import { type Entry, type Overrides, parseBatch, type SharedRead, type ValidEntry } from '../batch/operations.ts'
import { PlainCalls } from '../batch/plain-calls.ts'
import { ResponseSpace } from '../batch/response-space.ts'
import { problemResult, type Result, RESULT_TOO_LARGE, withClock } from '../batch/results.ts'
import { type Attempt, retriableWrites } from '../batch/retries.ts'
import type { LowPriorityBatches } from '../batch/low-priority.ts'
import type { BatchScheduler } from '../batch/scheduler.ts'
import { sharedReads } from '../batch/shared-reads.ts'
import type { BodyBudget } from '../requests/body-budget.ts'
import { EMPTY_BODY, readBody } from '../requests/body.ts'
import { type Decoder, heapBytesOf } from '../requests/decoder.ts'
import { bodyBudgetExhausted, throwIfRejected } from '../errors/failures.ts'
import { arrivedBeforeDrain, callerOf } from '../connections/incoming-request.ts'
import { sendKeyResponse } from '../responses/key-responses.ts'
import { hasRenamedKey } from '../requests/idempotency-alias.ts'
import { OPTIONS } from '../options.ts'
import { type Problem, Refusal } from '../errors/problems.ts'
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
  /** Takes the seconds of each operation. The wait for its turn is left out, because that grows with the batch's size. */
  readonly latency: Pick<LatencyRecorder, 'observe'>
  /** Called in place of the `onSend` hooks, which do not run for a response with results. */
  readonly onSent: (request: FastifyRequest, route: string, status: number) => void
}

interface BatchRoute {
  Querystring: OptionQuery
}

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
    const scope = { node, calls: new PlainCalls(service), decoder, space }
    const startBy = arrivedAt + BATCH_START_MS_MAX
    const hasLowPriority = callerOf(request.raw)?.hasLowPriority === true
    const isTimed = !hasLowPriority && entries.length <= TIMED_BATCH_MAX.operations && bytes <= TIMED_BATCH_MAX.bytes
    const results = entries.map(() => EMPTY_BODY)
    const deleted = new Map<string, number>()
    const finish = (index: number, { kind, operation }: Entry, result: Result): void => {
      if (kind?.name === 'delete' && operation !== null && Number(result['superseded']) > 0) {
        const { bucket } = operation.request
        deleted.set(bucket, (deleted.get(bucket) ?? 0) + 1)
      }
      if (result.status >= 400 && kind?.isWrite !== false) result['outcome'] ??= 'not-applied'
      const encoded = format.encodeResult(result)
      const holdsValues = kind?.isWrite === false && (result.status === 200 || result.status === 300)
      if (holdsValues && !space.take(encoded.length)) {
        const tooLarge = problemResult(RESULT_TOO_LARGE)
        results[index] = format.encodeResult(tooLarge)
        onResult(kind.name, tooLarge.status)
      } else {
        results[index] = encoded
        onResult(kind?.name ?? 'unknown', result.status)
      }
    }
    const attempt = async (
      { kind, operation }: ValidEntry,
      overrides?: Overrides,
      read?: SharedRead,
    ): Promise<Result> => {
      const startedAt = performance.now()
      if (startedAt > startBy || reply.raw.destroyed) return problemResult(NOT_STARTED)
      if (overrides === undefined)
        ageRetry(operation.request, startedAt - arrivedAt + (callerOf(request.raw)?.pausedMs ?? 0))
      try {
        const result = await operation.run(service, scope, read, overrides)
        return operation.request.explain ? await withClock(result, scope, operation.request) : result
      } catch (error) {
        const result = problemResult(problemOf(error, request))
        if (kind.isWrite && result.status >= 500) result['outcome'] ??= 'unknown'
        return result
      } finally {
        if (isTimed) deps.latency.observe((performance.now() - startedAt) / 1000)
      }
    }
    const retriable = new Map<ValidEntry, Attempt>()
    const run = async (index: number): Promise<void> => {
      const entry = entries[index]
      // As with pipelined requests, what is still waiting when the connection breaks is not carried out.
      if (entry === undefined || entry.operation === null || reply.raw.destroyed) return
      // Taken out of the map, so that the value is freed after the last read that shares it.
      const read = shared.get(index)
      shared.delete(index)
      finish(index, entry, await (retriable.get(entry)?.(entry) ?? attempt(entry, undefined, read)))
    }
    const chains = new Map<string, number[]>()
    entries.forEach((entry, index) => {
      if (entry.operation === null) return finish(index, entry, entry.refusal)
      const { bucket, key } = entry.operation.request
      const name = `${bucket.length}:${bucket}${key}`
      const chain = chains.get(name)
      if (chain === undefined) chains.set(name, [index])
      else chain.push(index)
    })
    for (const chain of request.raw.headers['idempotency-key'] === undefined ? [] : chains.values()) {
      const writes = chain.map((index) => entries[index]).filter(isWriteWithKey)
      const bucket = writes[1]?.operation.request.bucket
      if (bucket === undefined) continue
      const conflict = service.validate(bucket, undefined, true) ? null : node.getBucket(bucket).settings.conflict
      const inOrder = retriableWrites(writes, conflict, attempt)
      for (const write of writes) retriable.set(write, inOrder)
    }
    const shared = sharedReads(service, entries, chains.values())
    const runChains = (some: readonly number[][]): Promise<void> =>
      scheduler.run({ chains: some, run, bytesRead: () => space.bytesRead })
    if (hasLowPriority) await lowPriority.run([...chains.values()], runChains)
    else await runChains([...chains.values()])
    noteForAudit(request, { bucket: onlyBucketOf(entries) })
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
      const entries = await decoder.run(bytes, callerOf(request.raw), () => {
        const defaults = readDefaults(request, limits)
        return parseBatch(takeDecoded(request, ofRequest), defaults)
      })
      if (entries.some(({ kind }) => kind?.name === 'delete')) checkDeleteQuery(request)
      // The refusal reveals a bucket's N, which needs read access.
      refuseOtherN(node, request, ({ principal }) =>
        entries
          .flatMap(({ operation }) => operation?.request.bucket ?? [])
          .filter((bucket) => service.access.allows(principal, 'read', bucket)),
      )
      if (request.reserveBody?.(entries.length * BATCH_OPERATION_BYTES) === false) throw bodyBudgetExhausted()
      const format = responseFormat(headers.accept, ofRequest)
      let heapBytes = entries.length * BATCH_OPERATION_BYTES
      for (const { operation } of entries) if (operation !== null) heapBytes += heapBytesOf(operation.request)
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

/** The bucket of all valid operations, or undefined if they have several. */
function onlyBucketOf(entries: readonly Entry[]): string | undefined {
  const bucket = entries.find(({ operation }) => operation !== null)?.operation?.request.bucket
  return entries.every(({ operation }) => operation === null || operation.request.bucket === bucket)
    ? bucket
    : undefined
}

function isWriteWithKey(entry: Entry | undefined): entry is ValidEntry {
  if (entry === undefined || entry.operation === null || !entry.kind.isWrite) return false
  const request: ParsedRequest = entry.operation.request
  return request.idempotencyKey !== undefined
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
    retryAgeMs: readOption(OPTIONS.retryAge, headers),
    meta: readMeta(headers),
    leaseMs: readOption(OPTIONS.lease, headers),
    leaseToken: readOption(OPTIONS.leaseToken, headers),
    resolve: readOption(OPTIONS.resolve, headers, query),
    conditions: readDefaultConditions(headers),
    limits,
  }
}

function batchTooLarge(): Refusal {
  return new Refusal('batch-too-large', `a batch has at most ${BATCH_BYTES_MAX} bytes; split it`)
}
