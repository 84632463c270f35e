// POST /v1/transactions/{bucket}: decodes a transaction, runs it through `KvService` and sends its results or its one
// problem. A transaction that has committed is always a 200, even if the response has no room for a value that it read.

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { hasDeletedValue } from '../../service/deleted-keys.ts'
import { noteDeletes } from '../audit.ts'
import { checkNames } from '../../service/checks.ts'
import type { OperationResult, TransactResult } from '../../service/requests.ts'
import type { Defaults } from '../batch/fields.ts'
import { type Format, requestFormat, responseFormat } from '../batch/formats.ts'
import { BATCH_ITEMS_MAX, BATCH_OPERATION_BYTES, transactionBytesMax } from '../batch/limits.ts'
import { ResponseSpace } from '../batch/response-space.ts'
import { problemResult, RESULT_TOO_LARGE } from '../batch/results.ts'
import { operationResult, parseTransaction, problemOfTransaction, type TransactionEntry } from '../batch/transaction.ts'
import { heapBytesOf } from '../requests/decoder.ts'
import { bodyBudgetExhausted, throwIfRejected } from '../errors/failures.ts'
import { arrivedBeforeDrain, callerOf } from '../connections/incoming-request.ts'
import { sendKeyResponse } from '../responses/key-responses.ts'
import { Refusal, refusalOf } from '../errors/problems.ts'
import { deleteQueryCheck } from '../guards/narrowing.ts'
import { heldRefusal, passesWithBody } from '../guards/rate.ts'
import { bucketInPath, refuseOtherN } from '../guards/replication-factor.ts'
import { explainOf, formatReceipt } from '../responses/receipt.ts'
import { ageRetry, type OptionQuery } from '../requests/request-headers.ts'
import { TRANSACTION_SCHEMA } from './batch-docs.ts'
import { type BatchRouteDeps, readDefaults, takeBatchBody, takeDecoded } from './batch.ts'

export const TRANSACTIONS_PATH = '/v1/transactions/'
export const TRANSACTION_ROUTE: string = `${TRANSACTIONS_PATH}:bucket`

const checkDeleteQuery = deleteQueryCheck(TRANSACTION_SCHEMA)

type TransactionRouteDeps = Omit<BatchRouteDeps, 'scheduler' | 'lowPriority' | 'problemOf' | 'onResult' | 'latency'>

interface TransactionRoute {
  Params: { readonly bucket: string }
  Querystring: OptionQuery
}

export function transactionRoute(app: FastifyInstance, deps: TransactionRouteDeps): void {
  const { node, service, limits, bodies, decoder, responses, onSent } = deps
  const bytesMax = transactionBytesMax(limits.valueBytesMax)
  const tooLarge = (): Refusal =>
    new Refusal(
      'transaction-too-large',
      `the body of a transaction has at most ${bytesMax} bytes, and at most ${BATCH_ITEMS_MAX} array elements and object members`,
    )
  takeBatchBody(app, bodies, bytesMax, tooLarge)

  const takeEntries = (request: FastifyRequest<TransactionRoute>, format: Format, defaults: Defaults) => {
    try {
      return parseTransaction(takeDecoded(request, format), request.params.bucket, defaults)
    } catch (error) {
      throw error instanceof Refusal && error.code === 'batch-too-large' ? tooLarge() : error
    }
  }

  const run = (
    { principal, params: { bucket } }: FastifyRequest<TransactionRoute>,
    entries: readonly TransactionEntry[],
    defaults: Defaults,
    waitedMs: number,
  ) => {
    const { request, idempotencyKey, retryAgeMs } = defaults
    const ops = entries.map((entry) => entry.request)
    const transaction = { ...request, principal, bucket, ops, idempotencyKey, retryAgeMs }
    ageRetry(transaction, waitedMs)
    const heapBytes = ops.reduce((sum, one) => sum + BATCH_OPERATION_BYTES + heapBytesOf(one), 0)
    return decoder.holding(heapBytes, () => service.call('transact', transaction))
  }

  const encode = (
    reply: FastifyReply,
    format: Format,
    entries: readonly TransactionEntry[],
    outcomes: readonly OperationResult[],
  ): Buffer => {
    const space = new ResponseSpace(format, responses.openFor(reply.raw))
    const results = outcomes.map((outcome, index) => {
      const encoded = format.encodeResult(
        operationResult({ node, service, space }, entries[index] as TransactionEntry, outcome),
      )
      const fits = outcome.type !== 'found' || space.take(encoded.length)
      return fits ? encoded : format.encodeResult(problemResult(RESULT_TOO_LARGE))
    })
    return format.encodeResponse(results)
  }

  /** The receipt and the explanation are those of the smallest key, where the transaction is decided. */
  const diagnosticsOf = (
    bucket: string,
    entries: readonly TransactionEntry[],
    outcome: TransactResult | null,
  ): Record<string, string> => {
    if (outcome === null || !('receipt' in outcome)) return {}
    const [key = ''] = entries.map(({ request }) => request.key).sort()
    const explain = explainOf(node, { bucket, key }, outcome)
    return {
      'quorate-receipt': formatReceipt(outcome.receipt),
      ...(explain !== null && { 'quorate-explain': explain }),
    }
  }

  app.post<TransactionRoute>(
    TRANSACTION_ROUTE,
    // The service requires `write` if an operation writes.
    { schema: TRANSACTION_SCHEMA, config: { permission: 'read' } },
    async (request, reply) => {
      const { raw, params } = request
      const { bucket } = params
      throwIfRejected(checkNames(bucket) ?? service.checkReady(arrivedBeforeDrain(raw)))
      refuseOtherN(node, request, bucketInPath)
      const ofRequest = requestFormat(raw.headers['content-type'])
      const arrivedAt = performance.now()
      const defaults = readDefaults(request, limits)
      const bytes = Buffer.isBuffer(request.body) ? request.body.length : 0
      const entries = await decoder.run(bytes, callerOf(raw), () => takeEntries(request, ofRequest, defaults))
      const rate = service.access.rateOf(request.principal)
      if (rate !== undefined) {
        const call = { kind: 'keys', keys: entries.length, bytes } as const
        if (!passesWithBody(rate, request, call)) throw await heldRefusal(deps, rate, request, call)
      }
      if (entries.some((entry) => entry.request.op === 'delete')) checkDeleteQuery(request)
      if (request.reserveBody?.(entries.length * BATCH_OPERATION_BYTES) === false) throw bodyBudgetExhausted()
      const waitedMs = performance.now() - arrivedAt + (callerOf(raw)?.pausedMs ?? 0)
      const outcome = entries.length === 0 ? null : await run(request, entries, defaults, waitedMs)
      const diagnostics = diagnosticsOf(bucket, entries, outcome)
      if (outcome !== null && outcome.type !== 'committed') {
        reply.headers(diagnostics)
        throw refusalOf(problemOfTransaction(outcome, entries))
      }
      const format = responseFormat(raw.headers.accept, ofRequest)
      const results = outcome === null ? [] : outcome.results
      noteDeletes(request, new Map([[bucket, results?.filter(hasDeletedValue).length ?? 0]]))
      sendKeyResponse(reply, {
        status: 200,
        headers: ['cache-control', 'no-store', 'content-type', format.mediaType, ...Object.entries(diagnostics).flat()],
        body: results === null ? format.encodeResult({ replayed: true }) : encode(reply, format, entries, results),
      })
      onSent(request, TRANSACTION_ROUTE, 200)
    },
  )
}
