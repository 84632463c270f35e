// Answers a peer's batch of requests for atomic keys (protocol/batch-messages.ts). They share one reply.
//
// Invariant: a key whose result is null was left unchanged.

import { MalformedBytes } from '../../core/bytes.ts'
import { type AtomicReply, type AtomicRequest, isReadOnlyPrepare } from './model/messages.ts'
import { BATCH_KEYS_MAX, BATCH_REPLY_BYTES_MAX } from '../../support/protocol/batch-messages.ts'
import type { Reply, ReplyOf } from '../../support/protocol/messages.ts'
import type { PeerRequests } from '../../support/protocol/peer-requests.ts'
import type { Acceptor } from './acceptor.ts'

type BatchReply = ReplyOf['atomic-batch']

const SHARES_REPLY = { sharesReply: true } as const

export function registerAtomicBatchHandler(requests: PeerRequests, acceptor: Acceptor): void {
  requests.registerDirect('atomic-batch', (from, { requests: all }, budgetMs, time) => {
    if (all.length > BATCH_KEYS_MAX) throw new MalformedBytes('a batch is too long')
    if (all.every((request) => request.type === 'accept')) {
      const results = acceptor.acceptAll(all, budgetMs)
      return results instanceof Promise ? results.then(replyOf) : replyOf(results)
    }
    const context = { budgetMs, time }
    const started = all.map((request): Promise<Reply> => {
      try {
        // The request was decoded for this call alone, so it need not be copied.
        if (request.type === 'command') Object.assign(request, SHARES_REPLY)
        return Promise.resolve(requests.handle(from, request, context))
      } catch (error) {
        // Throwing would leave the promises of the earlier requests without a handler.
        return Promise.reject(error)
      }
    })
    return Promise.all(started).then((replies) => replyOf(resultsOf(all, replies)))
  })
}

function replyOf(results: BatchReply['results']): BatchReply {
  return { type: 'atomic-batch', results }
}

function resultsOf(requests: readonly AtomicRequest[], replies: readonly Reply[]): BatchReply['results'] {
  let bytes = 0
  return replies.map((reply, at) => {
    const request = requests[at]
    if (request?.type === 'prepare' && reply.type === 'prepare' && reply.register) {
      bytes += reply.register.length
      // A read that does not fit into the shared reply gets no result, as if it had been refused. A prepare has already
      // been promised, but it is always safe to report it as not granted.
      if (bytes > BATCH_REPLY_BYTES_MAX)
        return isReadOnlyPrepare(request) ? null : { ...reply, isGranted: false, register: null }
    }
    return reply.type === 'refused' ? null : (reply as AtomicReply)
  })
}
