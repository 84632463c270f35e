// The messages that carry many plain reads, client writes or atomic requests to a primary replica. Each list has one entry
// per key, in the same order.
//
// A batch reply has no refusals. If the replica cannot answer a key as part of the batch, its entry is null: nothing was
// done with that key, and the coordinator sends it again as a single request.

import type { PartitionId } from '../../core/ring/partition.ts'
import type {
  AcceptReply,
  AcceptRequest,
  CommandReply,
  CommandRequest,
  PrepareReply,
  PrepareRequest,
} from './atomic-messages.ts'
import type { ReadReply, WriteReply } from './key-messages.ts'
import type { TurnRequest } from './turn-messages.ts'

export const BATCH_KEYS_MAX = 256
/** Once a reply has this size, no more key states or registers are added to it. */
export const BATCH_REPLY_BYTES_MAX: number = 1 << 20

export interface Traced {
  /** The sampled traces of the requests in the batch. */
  readonly traces: readonly string[]
}

export interface ReadExtension extends Traced {
  /**
   * For each key, a counter as a varint and, unless that is 0, an actor. A replica that holds only the version with this
   * dot and no token tombstones answers `true`. That costs much less than a digest.
   */
  readonly expectDots: Uint8Array
  /** Set for an atomic bucket. A key's result is then null unless the replica holds a vote or nothing at all. */
  readonly isPaxosRead: boolean
}

interface BatchAddress {
  readonly bucket: string
  readonly membersDigest: string
  readonly settingsVersion: number
  readonly keys: readonly string[]
  readonly partitions: readonly PartitionId[]
}

export interface ReadBatchRequest extends BatchAddress {
  readonly type: 'read-batch'
  /** See `ReadRequest.expectDigest`. */
  readonly expectDigests: readonly (string | null)[]
  readonly extension?: ReadExtension | undefined
  /** See `ReadRequest.turn`. None of them waits. Absent if no read has one. */
  readonly turns?: readonly (TurnRequest | null)[]
}

export interface WriteBatchRequest extends BatchAddress {
  readonly type: 'write-batch'
  readonly durable: boolean
  /** Encoded `KeyState`s. */
  readonly keyStates: readonly Uint8Array[]
  readonly extension?: Traced | undefined
  /** See `WriteRequest.turn`. Absent if no write has one. */
  readonly turns?: readonly (number | null)[]
}

/** The answer of a replica that is not bootstrapping, for a partition that is not moving. */
export interface BatchedRead extends Pick<ReadReply, 'digest'> {
  readonly keyState: Uint8Array | null
}

export interface ReadBatchReply {
  readonly type: 'read-batch'
  /** `true` means that the key has the expected digest or dot. `digest` is meaningful only for a missing key. */
  readonly results: readonly (BatchedRead | true | null)[]
}

export type BatchedWrite = Omit<WriteReply, 'type'>

/**
 * The most common replies, to a new write that left no sibling, refused dot or context. They are sent as an index into
 * this list.
 */
export const USUAL_WRITES: readonly BatchedWrite[] = [0, 1, 2, 3].map((index) => ({
  outcome: 'stored',
  durable: index >= 2,
  hadLiveValue: index % 2 === 1,
  siblings: 1,
  context: null,
  refusedDots: null,
  bootstrapping: false,
}))

export interface WriteBatchReply {
  readonly type: 'write-batch'
  readonly results: readonly (BatchedWrite | number | null)[]
}

export type AtomicRequest = PrepareRequest | AcceptRequest | CommandRequest
export type AtomicReply = PrepareReply | AcceptReply | CommandReply

/** Requests of one type. The reply is sent when all have been answered. */
export interface AtomicBatchRequest {
  readonly type: 'atomic-batch'
  readonly requests: readonly AtomicRequest[]
  readonly extension: Traced
}

export interface AtomicBatchReply {
  readonly type: 'atomic-batch'
  readonly results: readonly (AtomicReply | null)[]
}

export type BatchType = 'read-batch' | 'write-batch' | 'atomic-batch'
