// GET /v1/kv/{bucket}: one page of a bucket's keys, with or without their values.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { Shape } from '../../../support/schemas/parts.ts'
import { PAGE_OF_LINES_KEYS_MAX, PAGE_OF_LINES_TYPE } from '../../../support/export-record.ts'
import { Semaphore } from '../../../support/semaphore.ts'
import { KEY_BYTES_MAX, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, OPERATION_TIMEOUT_MS } from '../../service/limits.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { BatchScheduler } from '../batch/scheduler.ts'
import type { LowPriorityBatches } from '../batch/low-priority.ts'
import type { BodyBudget } from '../requests/body-budget.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { NO_ROOM, problemOfListing, refusalOfRejected, throwIfRejected } from '../errors/failures.ts'
import { callerOf } from '../connections/incoming-request.ts'
import { BUILDING_BYTES_MAX, PAGE_BYTES_MAX, SMALL_BODY_BYTES } from '../limits.ts'
import { jsonLine, jsonRoutes } from './json-routes.ts'
import { LINES_CONTENT, pageOfLines } from './listing-lines.ts'
import { flagsOf, pageWithValues } from './listing-values.ts'
import { OPTIONS, schemasOf } from '../options.ts'
import { refusalOf, sendProblem } from '../errors/problems.ts'
import { readFlag, readLevel, readOption, readTrace } from '../requests/request-headers.ts'
import { BucketPath, ListQuery, PageJson } from '../openapi/schemas.ts'

export interface ListingRouteDeps {
  readonly service: KvService
  /** The budget for the values in responses that are not sent yet. */
  readonly responses: BodyBudget
  readonly scheduler: BatchScheduler
  readonly lowPriority: LowPriorityBatches
}

const TIMERS = {
  after(delayMs: number, callback: () => void) {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
}

const PAGE_DOC = jsonDoc('One page of keys.', PageJson)

export function listingRoute(
  app: FastifyInstance,
  { service, responses, scheduler, lowPriority }: ListingRouteDeps,
): void {
  const route = jsonRoutes(app, 'keys')
  const building = new Semaphore(BUILDING_BYTES_MAX)
  route<{ Params: { readonly bucket: string }; Querystring: Shape<typeof ListQuery> }>('GET', '/v1/kv/:bucket', {
    permission: 'read',
    summary: 'Lists keys',
    operationId: 'listKeys',
    description:
      'Keys come in the order of their hashes, or with `order`, `start` or `end` in the order of their UTF-8 bytes, which needs the bucket setting `ordered`. Each partition is read at the bucket’s R; fallbacks never count, regardless of `sloppy`. A page may be short while `more` is true. A cursor is valid only with the bucket, prefix and order that produced it.',
    params: BucketPath,
    querystring: ListQuery,
    headers: Type.Object(schemasOf('list', 'header')),
    answer: { ...PAGE_DOC, content: { ...PAGE_DOC.content, ...LINES_CONTENT } },
    problems: [
      'bad-key',
      'bad-quorum',
      'bad-cursor',
      'not-ordered',
      'context-too-large',
      'wrong-bucket-mode',
      'key-too-long',
      'quorum-not-met',
      'value-lost',
      'bad-snapshot',
      'snapshot-expired',
      'members-unreachable',
    ],
    handler: async (request, reply) => {
      const { principal, headers, params, query } = request
      const { bucket } = params
      // A bad name, or a node that is not ready, is reported before a bad header.
      throwIfRejected(service.admit(bucket))
      const r = readLevel(OPTIONS.r, headers, query)
      // A listing never uses fallbacks, but a malformed option is refused as it is on a key.
      readOption(OPTIONS.sloppy, headers, query)
      const timeoutMs = readOption(OPTIONS.timeout, headers, query)
      const { prefix, order, start, end, cursor, snapshot, fromPartition = 0, toPartition = Infinity } = query
      const withLines = readFlag('lines', query.lines, 'bad-query')
      const limit = query.limit ?? (withLines ? PAGE_OF_LINES_KEYS_MAX : LIST_LIMIT_DEFAULT)
      const hasValuesByDefault = snapshot !== undefined && query.values === undefined
      const withValues = hasValuesByDefault || readFlag('values', query.values, 'bad-query')
      const trace = readTrace(headers)
      const listing = {
        principal,
        caller: callerOf(request.raw),
        bucket,
        prefix,
        order,
        start,
        end,
        limit,
        cursor,
        snapshot,
        r,
        timeoutMs,
        trace,
        expectConflict: readOption(OPTIONS.expectConflict, headers),
        cursorPerKey: withValues && !withLines,
        ...(withLines && { lines: { from: fromPartition, to: toPartition } }),
        salvage: readFlag('salvage', query.salvage, 'bad-query'),
      }
      // The page's size is known only afterwards, so it first waits for room for the size that it may reach.
      const bytes = withLines || withValues ? PAGE_BYTES_MAX : Math.min(limit, LIST_LIMIT_MAX) * KEY_BYTES_MAX
      using room = await building.reserveWithin(bytes, (timeoutMs ?? OPERATION_TIMEOUT_MS) / 2, TIMERS)
      if (room === null || reply.raw.destroyed || !responses.fits(withLines ? bytes : 0)) throw NO_ROOM
      const outcome = await (withLines && listing.caller?.hasLowPriority
        ? lowPriority.page(limit, (keys) => service.call('list', { ...listing, limit: keys }))
        : service.call('list', listing))
      if (outcome.type === 'rejected') throw refusalOfRejected(outcome)
      if (outcome.type !== 'page')
        return sendProblem(reply, problemOfListing(outcome, bucket, !withLines && !listing.salvage))
      if (outcome.exported !== undefined) {
        const body = pageOfLines(outcome, outcome.exported)
        if (!responses.openFor(reply.raw)(body.length)) throw NO_ROOM
        return reply.header('cache-control', 'no-store').header('content-type', PAGE_OF_LINES_TYPE).send(body)
      }
      if (!withValues) {
        const body = jsonLine({ keys: outcome.keys, cursor: outcome.cursor, more: outcome.more, ...flagsOf(outcome) })
        if (body.length > SMALL_BODY_BYTES && !responses.openFor(reply.raw)(body.length)) throw NO_ROOM
        return reply.header('cache-control', 'no-store').header('content-type', 'application/json').send(body)
      }
      const deps = { service, scheduler, reserve: responses.openFor(reply.raw) }
      const page = await pageWithValues(deps, listing, outcome, request.routedAtMs)
      if (!Buffer.isBuffer(page)) throw refusalOf(page)
      return reply.header('cache-control', 'no-store').header('content-type', 'application/json').send(page)
    },
  })
}
