// GET /v1/kv/{bucket}: one page of a bucket's keys, with or without their values.

import type { FastifyInstance, FastifyReply } from 'fastify'
import { Type } from 'typebox'
import type { Shape } from '../../../support/schemas/parts.ts'
import { PAGE_OF_LINES_KEYS_MAX, PAGE_OF_LINES_TYPE } from '../../../support/export-record.ts'
import { KEY_BYTES_MAX, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, OPERATION_TIMEOUT_MS } from '../../service/limits.ts'
import type { ListRequest } from '../../service/requests.ts'
import type { AppParts } from '../app-parts.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { namedBucket, NO_ROOM, problemOfListing, refusalOfRejected, throwIfRejected } from '../errors/failures.ts'
import type { Sent } from '../errors/missed-quorums.ts'
import { callerOf } from '../connections/incoming-request.ts'
import { PAGE_BYTES_MAX, SMALL_BODY_BYTES } from '../limits.ts'
import { jsonLine, jsonRoutes } from './json-routes.ts'
import { LINES_CONTENT, pageOfLines } from './listing-lines.ts'
import { type PageRoom, PageRooms } from './listing-rooms.ts'
import { flagsOf, listPage, namesOf, pageWithValues } from './listing-values.ts'
import { OPTIONS, schemasOf } from '../options.ts'
import { type Problem, refusalOf, sendProblem } from '../errors/problems.ts'
import { readFlag, readLevel, readOption, readTrace } from '../requests/request-headers.ts'
import { BucketPath, ListQuery, PageJson } from '../openapi/schemas.ts'

type ListingRouteDeps = Pick<AppParts, 'node' | 'service' | 'responses' | 'scheduler' | 'lowPriority'>

const PAGE_DOC = jsonDoc('One page of keys.', PageJson)

export function listingRoute(app: FastifyInstance, deps: ListingRouteDeps): void {
  const { service, responses, lowPriority } = deps
  const route = jsonRoutes(app, 'keys')
  const rooms = new PageRooms()
  route<{ Params: { readonly bucket: string }; Querystring: Shape<typeof ListQuery> }>('GET', '/v1/kv/:bucket', {
    permission: 'read',
    summary: 'Lists keys',
    operationId: 'listKeys',
    description:
      'Keys come in the order of their hashes, or with `order`, `start`, `end` or `delimiter` in the order of their UTF-8 bytes, which needs the bucket setting `ordered`. Each partition is read at the bucket’s R; fallbacks never count, regardless of `sloppy`. A page may be short while `more` is true. A cursor is valid only with the bucket, prefix, order and delimiter that produced it.',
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
      throwIfRejected(service.validate(bucket))
      const r = readLevel(OPTIONS.r, headers, query)
      // A listing never uses fallbacks, but a malformed option is refused as it is on a key.
      readOption(OPTIONS.sloppy, headers, query)
      const timeoutMs = readOption(OPTIONS.timeoutMs, headers, query)
      const {
        prefix,
        order,
        start,
        end,
        delimiter,
        cursor,
        snapshot,
        fromPartition = 0,
        toPartition = Infinity,
      } = query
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
        delimiter,
        cursor,
        snapshot,
        r,
        timeoutMs,
        trace,
        expectConflict: readOption(OPTIONS.expectConflict, headers),
        cursorPerKey: withValues && !withLines,
        wantsValues: withValues && !withLines,
        ...(withLines && { lines: { from: fromPartition, to: toPartition } }),
        salvage: readFlag('salvage', query.salvage, 'bad-query'),
      }
      const build = async (keysMax: number): Promise<Page> => {
        // The values of any other page are read after its keys, and take their room from the budget for responses.
        const comesWithValues = withLines || snapshot !== undefined
        const bytes = comesWithValues ? PAGE_BYTES_MAX : Math.min(keysMax, LIST_LIMIT_MAX) * KEY_BYTES_MAX
        using room = await rooms.reserve(bytes, (timeoutMs ?? OPERATION_TIMEOUT_MS) / 2)
        if (room === null || reply.raw.destroyed || !responses.fits(withLines ? bytes : 0)) throw NO_ROOM
        return await buildPage(deps, { ...listing, limit: keysMax }, room, reply)
      }
      const page = await (withLines && listing.caller?.hasLowPriority ? lowPriority.page(limit, build) : build(limit))
      if (!Buffer.isBuffer(page)) return sendProblem(reply, page)
      const type = withLines ? PAGE_OF_LINES_TYPE : 'application/json'
      return reply.header('cache-control', 'no-store').header('content-type', type).send(page)
    },
  })
}

/** The body of a page, or why its keys could not be listed. */
type Page = Buffer | Problem

/**
 * Lists and encodes a page. This is apart from the functions that wait for room, because V8 moves their frames to the
 * old generation meanwhile. Whatever such a frame has referred to stays in memory until the next major collection.
 */
async function buildPage(
  { node, service, responses, scheduler }: ListingRouteDeps,
  listing: ListRequest,
  room: PageRoom,
  { request, raw }: FastifyReply,
): Promise<Page> {
  const outcome = await listPage(service, { ...listing, resizeRoom: (bytes) => room.resize(bytes) })
  if (room.isRefused) throw NO_ROOM
  if (outcome.type === 'rejected') throw refusalOfRejected(outcome)
  const sent = request as Sent
  if (outcome.type !== 'page')
    return problemOfListing(outcome, namedBucket(node, listing.bucket), sent, !listing.lines && !listing.salvage)
  const reserve = responses.openFor(raw)
  if (outcome.exported !== undefined) {
    const body = pageOfLines(outcome, outcome.exported)
    if (!reserve(body.length)) throw NO_ROOM
    return body
  }
  if (!listing.cursorPerKey) {
    const { keys, cursor, more } = outcome
    const body = jsonLine({ ...namesOf(keys, listing), cursor, more, ...flagsOf(outcome) })
    if (body.length > SMALL_BODY_BYTES && !reserve(body.length)) throw NO_ROOM
    return body
  }
  const keysBytes = room.bytes
  const expect = (bytes: number): boolean => room.resize(keysBytes + bytes)
  const page = await pageWithValues({ service, scheduler, reserve, expect, sent }, listing, outcome, request.routedAtMs)
  if (!Buffer.isBuffer(page)) throw refusalOf(page)
  return page
}
