// The four kinds of request that `replica-batches.ts` collects: reads, the votes of atomic buckets, clients' writes,
// and the other requests of atomic buckets. Each kind says how a batch of it is sent, and how one request is sent
// alone.

import type { AtomicReply, AtomicRequest } from '../../../support/protocol/batch-messages.ts'
import { readBatchOf, tracesOf, writeBatchOf } from './batch-requests.ts'
import {
  batchedReadAnswer,
  batchedWriteAnswer,
  FAILED,
  failWith,
  NOT_SENT,
  orFailure,
  type OutgoingWrite,
  type ReadAnswer,
  type ReplicaRead,
  SETTINGS_NOT_FINAL,
  type WriteAnswer,
} from './replica-answers.ts'
import type { BatchKind } from './replica-batches.ts'
import type { Caller, SendingDeps, SingleRequests } from './single-requests.ts'

type ReadKind = BatchKind<ReplicaRead, ReadAnswer>

export function readKind(deps: SendingDeps, caller: Caller, singles: SingleRequests): ReadKind {
  return {
    needs: 'read-batch',
    sendAlone: (member, read) =>
      singles.readFrom(member, read.payload, read.deadlineAt, (answer) => read.done(answer, member)),
    sendAll: readBatchSender(deps, caller, { isPaxosRead: false }),
  }
}

/** Paxos reads, which only a batch can carry. A read that cannot join one is not sent, and leaves the fast path. */
export function voteKind(deps: SendingDeps, caller: Caller): ReadKind {
  return {
    needs: 'batchExtension',
    keysMin: 1,
    sendAlone: (member, read) => read.done(NOT_SENT, member),
    sendAll: readBatchSender(deps, caller, { isPaxosRead: true }),
  }
}

function readBatchSender(
  deps: SendingDeps,
  caller: Caller,
  { isPaxosRead }: { readonly isPaxosRead: boolean },
): ReadKind['sendAll'] {
  return (member, reads, budgetMs, done) => {
    const configVersion = caller.configVersionOf(reads[0]?.name.bucket ?? '')
    if (configVersion === null) return done(SETTINGS_NOT_FINAL)
    const isExtended = deps.featureLevels.supports(member, 'batchExtension')
    const request = readBatchOf(reads, configVersion, isExtended, isPaxosRead)
    caller.call(member, request, { budgetMs }, (reply, time = 0) => {
      if (reply.type !== 'read-batch') return done(reply)
      done(reply.results.map((one, at) => one && batchedReadAnswer(reads[at]?.expect ?? null, one, time)))
    })
  }
}

export function writeKind(
  deps: SendingDeps,
  caller: Caller,
  singles: SingleRequests,
): BatchKind<OutgoingWrite, WriteAnswer> {
  return {
    needs: 'write-batch',
    sendAlone: (member, write) =>
      singles.write(member, write.payload, null, write.deadlineAt, (answer) => write.done(answer, member)),
    sendAll: (member, writes, budgetMs, done) => {
      const configVersion = caller.configVersionOf(writes[0]?.name.bucket ?? '')
      if (configVersion === null) return done(SETTINGS_NOT_FINAL)
      if (member === deps.clusterView().self) {
        const durable = writes.some((write) => write.durable)
        const written = orFailure(() => deps.service.writeAll(member, writes, configVersion, { durable }))
        if (written instanceof Promise) void written.then(done, failWith(done))
        else done(written)
        return
      }
      const isExtended = deps.featureLevels.supports(member, 'batchExtension')
      const request = writeBatchOf(writes, configVersion, isExtended)
      caller.call(member, request, { budgetMs }, (reply) => {
        if (reply.type !== 'write-batch') return done(reply)
        if (reply.results.length !== writes.length) return done(FAILED)
        done(
          reply.results.map((one, at) => (one === null ? null : batchedWriteAnswer(writes[at] as OutgoingWrite, one))),
        )
      })
    },
  }
}

export function atomicKind(
  deps: SendingDeps,
  caller: Caller,
): BatchKind<{ readonly request: AtomicRequest; readonly trace: string | null }, AtomicReply> {
  return {
    needs: 'atomic-batch',
    sendAlone: (member, queued) => {
      const { request, trace } = queued.payload
      const budgetMs = queued.deadlineAt - deps.monotonic()
      if (budgetMs > 0) caller.call(member, request, { budgetMs, trace }, (answer) => queued.done(answer, member))
      else queued.done(NOT_SENT, member)
    },
    sendAll: (member, payloads, budgetMs, done) => {
      const requests = payloads.map(({ request }) => request)
      const batch = { type: 'atomic-batch', requests, extension: { traces: tracesOf(payloads) } } as const
      caller.call(member, batch, { budgetMs }, (reply) => {
        if (reply.type !== 'atomic-batch') return done(reply)
        done(reply.results.map((one, at) => (one === null || one.type === requests[at]?.type ? one : FAILED)))
      })
    },
  }
}
