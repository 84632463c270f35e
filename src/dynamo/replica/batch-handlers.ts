// Answers the batches of reads and writes that coordinators send (protocol/batch-messages.ts).
//
// Invariants: a key whose result is null was left unchanged. No key waits for another, except that a batch shares one
// fsync or its loads from disk.

import { ByteReader, MalformedBytes, Split } from '../../core/bytes.ts'
import { decodeKeyState, splitKeyState } from '../../core/causality/key-state.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import {
  BATCH_KEYS_MAX,
  BATCH_REPLY_BYTES_MAX,
  type ReadBatchReply,
  type ReadBatchRequest,
  type WriteBatchReply,
  type WriteBatchRequest,
} from '../../support/protocol/batch-messages.ts'
import type { PeerRequests } from '../../support/protocol/peer-requests.ts'
import { acknowledgementOf, digestOfRead } from './replies.ts'
import type { LocalRead } from './replica.ts'
import type { ReplicaService } from './replica-service.ts'
import type { Written } from './written.ts'

type ReadResult = ReadBatchReply['results'][number]

export function registerBatchHandlers(
  requests: PeerRequests,
  service: ReplicaService,
  knowsResync: (member: string) => boolean,
): void {
  requests.registerDirect('read-batch', (_from, request) => {
    const dots = request.extension && new ByteReader(request.extension.expectDots)
    const ofVotes = request.extension?.ofVotes === true
    const how = { ofVotes, withSeen: true, copies: false, loadBytesLeft: BATCH_REPLY_BYTES_MAX }
    const reader = service.reader(request.bucket, request, how)
    let bytes = 0
    const resultOf = (read: LocalRead | true | null, expected: string | null): ReadResult => {
      if (read === null || read === true) return read
      const digest = expected === null && read.keyState ? '' : digestOfRead(read)
      if (digest === expected) return true
      const keyState = read.keyState && splitKeyState(read.keyState)
      if (keyState instanceof Split || bytes > BATCH_REPLY_BYTES_MAX) return null
      bytes += keyState?.length ?? 0
      return { digest, keyState }
    }
    const results = namesOf(request, request.expectDigests).map((name, at) => {
      const counter = dots?.varint()
      const dot = dots && counter ? { actor: dots.actor(), counter } : null
      const expected = request.expectDigests[at] ?? null
      const read = reader && reader(name, dot ?? expected)
      return read instanceof Promise ? read.then((loaded) => resultOf(loaded, expected)) : resultOf(read, expected)
    })
    if (!results.some((one) => one instanceof Promise)) return { type: 'read-batch', results: results as ReadResult[] }
    return Promise.all(results.map((one) => Promise.resolve(one))).then((all) => ({ type: 'read-batch', results: all }))
  })

  requests.registerDirect('write-batch', (from, request, budgetMs) => {
    // Everything is decoded first, so that malformed bytes are refused before any key has changed.
    const writes = namesOf(request, request.keyStates).map((name, at) => ({
      name,
      keyState: decodeKeyState(request.keyStates[at] as Uint8Array),
    }))
    const written = service.writeAll(from.name, writes, request, { durable: request.durable, budgetMs })
    const knows = (): boolean => knowsResync(from.name)
    const resultOf = (one: Written | null): WriteBatchReply['results'][number] =>
      one &&
      (request.extension && isUsual(one)
        ? 2 * Number(one.durable) + Number(one.hadLiveValue)
        : acknowledgementOf(one, knows))
    const replyOf = (all: readonly (Written | null)[]): WriteBatchReply => ({
      type: 'write-batch',
      results: all.map(resultOf),
    })
    return written instanceof Promise ? written.then(replyOf) : replyOf(written)
  })
}

/** See `USUAL_WRITES`. */
function isUsual({ stored, siblings, context, refused, bootstrapping, resyncing }: Written): boolean {
  return stored && siblings === 1 && context === null && refused.length === 0 && !bootstrapping && !resyncing
}

function namesOf(
  { bucket, keys, partitions }: ReadBatchRequest | WriteBatchRequest,
  third: readonly unknown[],
): KeyName[] {
  if (keys.length > BATCH_KEYS_MAX || partitions.length !== keys.length || third.length !== keys.length)
    throw new MalformedBytes('the lists of a batch are too long, or differ in length')
  return keys.map((key, at) => ({ partition: partitions[at] as number, bucket, key }))
}
