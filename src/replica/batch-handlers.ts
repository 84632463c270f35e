// Answers the batches of reads and writes that coordinators send (protocol/batch-messages.ts).
//
// Invariants: a key whose result is null was left unchanged. No key waits for another, except that the writes of a
// batch share one fsync.

import { MalformedBytes, Split } from '../core/bytes.ts'
import { decodeKeyState, splitKeyState } from '../core/causality/key-state.ts'
import {
  BATCH_KEYS_MAX,
  type ReadBatchReply,
  type ReadBatchRequest,
  type WriteBatchReply,
  type WriteBatchRequest,
} from '../protocol/batch-messages.ts'
import type { PeerRequests } from '../protocol/peer-requests.ts'
import { acknowledgementOf, digestOfRead } from './replies.ts'
import type { KeyName } from './replica.ts'
import type { ReplicaService } from './replica-service.ts'
import type { Written } from './written.ts'

/** A reply takes no further key state beyond this. */
const REPLY_BYTES_MAX = 1 << 20

export function registerBatchHandlers(
  requests: PeerRequests,
  service: ReplicaService,
  knowsResync: (member: string) => boolean,
): void {
  requests.registerDirect('read-batch', (_from, request) => {
    let bytes = 0
    const results = namesOf(request, request.expectDigests).map((name, at): ReadBatchReply['results'][number] => {
      const read = service.peek(name, request)
      if (read === null || read.bootstrapping || read.predatesMove) return null
      const digest = digestOfRead(read)
      if (digest === request.expectDigests[at]) return true
      const keyState = read.keyState && splitKeyState(read.keyState)
      if (keyState instanceof Split || bytes > REPLY_BYTES_MAX) return null
      bytes += keyState?.length ?? 0
      return { digest, keyState }
    })
    return { type: 'read-batch', results }
  })

  requests.registerDirect('write-batch', (from, request, budgetMs) => {
    // Everything is decoded first, so that malformed bytes are refused before any key has changed.
    const writes = namesOf(request, request.keyStates).map((name, at) => ({
      name,
      keyState: decodeKeyState(request.keyStates[at] as Uint8Array),
    }))
    const written = service.writeAll(from.name, writes, request, { durable: request.durable, budgetMs })
    const knows = (): boolean => knowsResync(from.name)
    return written instanceof Promise
      ? written.then((all) => writeBatchReply(all, knows))
      : writeBatchReply(written, knows)
  })
}

function writeBatchReply(written: readonly (Written | null)[], knowsResync: () => boolean): WriteBatchReply {
  return { type: 'write-batch', results: written.map((one) => one && acknowledgementOf(one, knowsResync)) }
}

function namesOf(
  { bucket, keys, partitions }: ReadBatchRequest | WriteBatchRequest,
  third: readonly unknown[],
): KeyName[] {
  if (keys.length > BATCH_KEYS_MAX || partitions.length !== keys.length || third.length !== keys.length)
    throw new MalformedBytes('the lists of a batch are too long, or differ in length')
  return keys.map((key, at) => ({ partition: partitions[at] as number, bucket, key }))
}
