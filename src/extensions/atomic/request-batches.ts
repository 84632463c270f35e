// Sends the requests of atomic buckets to other members, in batches (`coordinator/replicas/replica-batches.ts`).

import { NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { tracesOf } from '../../dynamo/coordinator/replicas/batch-requests.ts'
import { FAILED, NOT_SENT, SETTINGS_NOT_FINAL } from '../../dynamo/coordinator/replicas/replica-answers.ts'
import type { ReplicaBatches } from '../../dynamo/coordinator/replicas/replica-batches.ts'
import type { Replicas } from '../../dynamo/coordinator/replicas/replicas.ts'
import type { Queued } from '../../dynamo/coordinator/replicas/single-requests.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { ReplyOf } from '../../support/protocol/messages.ts'
import type { AtomicReply, AtomicRequest } from './model/messages.ts'

export interface AtomicPayload {
  readonly request: AtomicRequest
  readonly trace: string | null
}

const TOO_LARGE_FOR_BATCH = Infinity

export class RequestBatches {
  readonly #batches: ReplicaBatches<AtomicPayload, AtomicReply>

  constructor(replicas: Replicas, clock: Clock) {
    this.#batches = replicas.batchesOf<AtomicPayload, AtomicReply>({
      sendAlone: (member, queued) => {
        const { request, trace } = queued.payload
        const budgetMs = queued.deadlineAt - clock.monotonic()
        if (budgetMs > 0) replicas.call(member, request, { budgetMs, trace }, (answer) => queued.done(answer, member))
        else queued.done(NOT_SENT, member)
      },
      sendAll: (member, payloads, budgetMs, done) => {
        const requests = payloads.map(({ request }) => request)
        const batch = { type: 'atomic-batch', requests, extension: { traces: tracesOf(payloads) } } as const
        replicas.call(member, batch, { budgetMs }, (reply) => {
          if (reply.type !== 'atomic-batch') return done(reply)
          done(reply.results.map((one, at) => (one === null || one.type === requests[at]?.type ? one : FAILED)))
        })
      },
    })
  }

  /**
   * Sends a request, without a retry. It shares a frame with those of the same `group`, and the reply waits for all of
   * them. With a `group` of null it travels alone.
   */
  queue<R extends AtomicRequest>(
    member: string,
    group: string | null,
    bytes: number,
    queued: Queued<AtomicPayload & { readonly request: R }, ReplyOf[R['type']]>,
  ): void {
    if (queued.payload.request.settingsVersion === NOT_FINALIZED) queued.done(SETTINGS_NOT_FINAL, member)
    else if (group === null) this.#batches.add(member, '', TOO_LARGE_FOR_BATCH, queued)
    else this.#batches.add(member, group, bytes, queued)
  }
}
