// The messages that carry many plain reads, or many clients' writes, of one bucket to a primary replica. Feature level 1.
// Each list has one entry per key, in the same order.
//
// A batch has no refusals. Where the replica cannot answer a key with the others, its entry is null: nothing was done
// with that key, and the coordinator sends it again in a `read` or `write` of its own.

import type { PartitionId } from '../core/ring/partition.ts'
import type { ReadReply, Reply, Request, WriteReply } from './messages.ts'

export const BATCH_LEVEL = 1
export const BATCH_KEYS_MAX = 256

interface Batch {
  readonly bucket: string
  readonly membersDigest: string
  readonly settingsVersion: number
  readonly keys: readonly string[]
  readonly partitions: readonly PartitionId[]
}

export interface ReadBatchRequest extends Batch {
  readonly type: 'read-batch'
  /** See `ReadRequest.expectDigest`. */
  readonly expectDigests: readonly (string | null)[]
}

export interface WriteBatchRequest extends Batch {
  readonly type: 'write-batch'
  readonly durable: boolean
  /** Encoded `KeyState`s. */
  readonly keyStates: readonly Uint8Array[]
}

/** The answer of a complete replica, for a partition that is not moving. */
export interface BatchedRead extends Pick<ReadReply, 'digest'> {
  readonly keyState: Uint8Array | null
}

export interface ReadBatchReply {
  readonly type: 'read-batch'
  /** True: the digest is the expected one. */
  readonly results: readonly (BatchedRead | true | null)[]
}

export type BatchedWrite = Omit<WriteReply, 'type'>

export interface WriteBatchReply {
  readonly type: 'write-batch'
  readonly results: readonly (BatchedWrite | null)[]
}

/** The number of requests or replies that a message stands for in limits and metrics. */
export function weightOf(message: Request | Reply): number {
  if (message.type !== 'read-batch' && message.type !== 'write-batch') return 1
  return Math.max(1, 'keys' in message ? message.keys.length : message.results.length)
}
