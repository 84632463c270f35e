// GET /v1/kv/{bucket}/{key}/watch: waits until a key differs from what the client has, or streams its states.

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { WatchedState, Rejected, WatchResult } from '../../service/requests.ts'
import type { KeyWatcher } from '../../service/watchers.ts'
import type { AppParts } from '../app-parts.ts'
import { EventStream, eventText, wantsEvents } from '../responses/event-stream.ts'
import { withFixedQuorum } from '../errors/missed-quorums.ts'
import { problemOfFailure, refusalOfRejected, throwIfRejected } from '../errors/failures.ts'
import { callerOf, exemptFromPacing, whenGone } from '../connections/incoming-request.ts'
import { itemJson } from '../responses/items.ts'
import {
  type KeyOutcome,
  type KeyResponse,
  sendRead,
  unchangedResponse,
  watchResponse,
} from '../responses/key-responses.ts'
import { type HttpKeyRequest, type KeyRoute, WATCH_ROUTE } from '../requests/key-target.ts'
import { WATCH_WAIT_MS } from '../limits.ts'
import { OPTIONS } from '../options.ts'
import { type Refusal, refusalOf } from '../errors/problems.ts'
import { refuseWatcher } from '../guards/rate.ts'
import { bucketInPath, refuseOtherN } from '../guards/replication-factor.ts'
import { NO_VALUE, readAfter, readOption, readWaitMs } from '../requests/request-headers.ts'
import { WATCH_SCHEMA } from './key-docs.ts'

export interface WatchRouteDeps extends Pick<AppParts, 'node' | 'service' | 'streams'> {
  /** Called in place of the `onSend` hooks, for a response that does not pass through them. */
  readonly onSent: (request: FastifyRequest, status: number) => void
}

/** How results reach one client: as the response to a long poll, or as a stream. */
interface Responder {
  readonly onResult: (result: WatchResult) => void
  readonly onEnd: (why: Rejected) => void
  readonly onGone: () => void
}

interface Exchange extends WatchRouteDeps, Pick<KeyWatcher, 'count'> {
  readonly request: HttpKeyRequest
  readonly reply: FastifyReply
  /** The event id of the state that the client has. */
  readonly after: string | undefined
  readonly close: () => void
  /** Makes the next result come from a read that begins now. */
  readonly readAgain: () => void
}

export function watchRoute(app: FastifyInstance, deps: WatchRouteDeps): void {
  const options = { schema: WATCH_SCHEMA, config: { permission: 'read' }, exposeHeadRoute: false } as const
  app.get<KeyRoute>(WATCH_ROUTE, options, (request, reply) => {
    const { principal, headers, query, raw } = request
    const { bucket, key } = request.params
    exemptFromPacing(raw)
    // A bad name, or a node that is not ready, is reported before a bad header.
    throwIfRejected(deps.service.validate(bucket, key))
    refuseOtherN(deps.node, request, bucketInPath)
    readOption(OPTIONS.resolve, headers, query)
    const after = readAfter(headers, query.after)
    const waitMs = readWaitMs(query.wait, 'bad-query') ?? WATCH_WAIT_MS
    const expectConflict = readOption(OPTIONS.expectConflict, headers)
    const isBrief = waitMs === 0 && !wantsEvents(request)
    const opened = deps.service.watchers.watch(
      { principal, caller: callerOf(raw), bucket, key, expectConflict, isBrief },
      (result) => responder.onResult(result),
      (why) => responder.onEnd(why),
    )
    if (opened.type !== 'open') return refuseWatcher(deps.service, request, opened)
    const exchange = { ...deps, ...opened, request, reply, after }
    const responder = wantsEvents(request) ? streaming(exchange) : polling(exchange, waitMs)
    whenGone(raw, reply.raw, responder.onGone)
    return undefined
  })
}

function idOf(state: WatchedState): string {
  return state.type === 'found' ? state.etag : NO_VALUE
}

function isState(result: WatchResult): result is WatchedState {
  return result.type === 'found' || result.type === 'not-found'
}

/** Whether `id` names this state. It may also be the ETag of a duplicate attempt of the write that made the state. */
function isKnown(state: WatchedState, id: string | undefined): boolean {
  return id === idOf(state) || (id !== undefined && state.type === 'found' && state.aliases?.get(id) === state.etag)
}

/**
 * Answers a long poll. It reads the key again before it sends a 304 at the end of the wait, because the node may have
 * just been cut off from the other replicas and missed a change.
 */
function polling(
  { node, service, streams, request, reply, after, close, readAgain, count, onSent }: Exchange,
  waitMs: number,
): Responder {
  /** The 304 for a client that looks gone. It is prepared early, so that the value, which may be large, is not kept. */
  let unchanged: KeyResponse | null = null
  let isOver = waitMs === 0
  let isAnswered = false
  const answer = (format: () => KeyResponse, outcome: KeyOutcome = { type: 'unchanged' }): void => {
    if (isAnswered) return
    isAnswered = true
    clearTimeout(timer)
    close()
    try {
      onSent(request, sendRead(reply, streams.budget, outcome, format))
    } catch (error) {
      void reply.send(error)
    }
  }
  const stopWaiting = (): void => {
    isOver = true
    const response = unchanged
    if (response !== null) answer(() => response)
  }
  const timer = setTimeout(() => {
    isOver = true
    if (unchanged !== null) readAgain()
  }, waitMs)
  return {
    onResult: (result) => {
      if (isState(result)) count(result)
      if (!isState(result) || !isKnown(result, after))
        return answer(() => watchResponse(node, request, result, service.newBuckets), result)
      unchanged = unchangedResponse(node, request, result)
      if (isOver) stopWaiting()
    },
    onEnd: (why) =>
      answer(() => {
        throw refusalOfRejected(why)
      }),
    onGone: stopWaiting,
  }
}

/** Caches the encoded event of each state, which all watchers of its key share. */
const events = new WeakMap<WatchedState, Buffer>()

/**
 * Answers with a stream of events. The stream starts after the first read, so that a failure can set the HTTP status. A
 * slow reader skips states, and so does one beyond its token's rate.
 */
function streaming({ service, streams, request, reply, after, close, count, onSent }: Exchange): Responder {
  const { bucket, key } = request.params
  let stream: EventStream | null = null
  let lastId = after
  let latest: WatchedState | null = null
  /** Whether the reader has an event id. Without one, its next request would not count as resuming the stream. */
  let hasId = Boolean(request.headers['last-event-id'])
  let isSending = false
  let isGone = false
  const sendLatest = async (open: EventStream): Promise<void> => {
    isSending = true
    while (latest !== null) {
      const rate = service.access.rateOf(request.principal)
      if (rate !== undefined) await rate.waitToEnter({ kind: 'keys', mayIdle: true }, () => open.isOpen)
      const state = latest
      latest = null
      count(state)
      const isNew = !isKnown(state, lastId)
      if (!isNew && !hasId) await open.send(Buffer.from(eventText(idOf(state), null)))
      hasId = true
      if (!isNew) continue
      lastId = idOf(state)
      let event = events.get(state)
      if (event === undefined) events.set(state, (event = Buffer.from(eventText(lastId, itemJson(bucket, key, state)))))
      await open.send(event)
    }
    isSending = false
    if (isGone) open.end()
  }
  const fail = (refusal: Refusal): void => {
    close()
    if (stream === null) void reply.send(refusal)
    else stream.end(refusal)
  }
  return {
    onResult: (result) => {
      if (!isState(result)) return fail(refusalOf(problemOfFailure(withFixedQuorum(result), {})))
      if (stream === null) {
        stream = new EventStream(streams, reply, close)
        onSent(request, 200)
      }
      latest = result
      if (!isSending) void sendLatest(stream)
    },
    onEnd: (why) => fail(refusalOfRejected(why)),
    onGone: () => {
      isGone = true
      stream?.end()
    },
  }
}
