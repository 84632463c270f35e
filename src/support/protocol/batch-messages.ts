// The messages that carry many plain reads or client writes to a primary replica. Each list has one entry
// per key, in the same order.
//
// A batch reply has no refusals. If the replica cannot answer a key as part of the batch, its entry is null: nothing was
// done with that key, and the coordinator sends it again as a single request.

import { integer, TRACE_BYTES_MAX } from './fields.ts'
import { CONFIG_VERSION, READ, WRITE } from './key-messages.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  BUCKET,
  computed,
  constant,
  type Field,
  INTEGER,
  integerUpTo,
  KEY,
  listOf,
  type Message,
  nullable,
  optional,
  textOf,
  tuple,
  union,
  type ValueOf,
} from './layout.ts'
import { TURN_REQUEST } from './turn-messages.ts'

export const BATCH_KEYS_MAX = 256
/** Once a reply has this size, no more key states or registers are added to it. */
export const BATCH_REPLY_BYTES_MAX: number = 1 << 20

/** The sampled traces of the requests in the batch. */
const TRACES = listOf(textOf(TRACE_BYTES_MAX))
export const TRACED = tuple({ traces: TRACES })

const BATCH_ADDRESS = { bucket: BUCKET, ...CONFIG_VERSION, keys: listOf(KEY), partitions: listOf(computed(INTEGER)) }

/** The answer of a replica that is not bootstrapping, for a partition that is not moving. */
const BATCHED_READ = tuple({ digest: READ.reply.digest, keyState: computed(nullable(BINARY)) })
export type BatchedRead = ValueOf<typeof BATCHED_READ>

/** `true` means that the key has the expected digest or dot. `digest` is meaningful only for a missing key. */
const READ_RESULT: Field<BatchedRead | true | null> = {
  shape: union(BATCHED_READ.shape, constant(true, null)),
  parse(fields, at) {
    const result = fields[at]
    return result === null || result === true ? result : BATCHED_READ.parse(fields, at)
  },
  pack: (result) => (result === null || result === true ? result : BATCHED_READ.pack?.(result)),
}

export const READ_BATCH = {
  request: {
    ...BATCH_ADDRESS,
    expectDigests: listOf(READ.request.expectDigest),
    extension: optional(
      tuple({
        traces: TRACES,
        /**
         * For each key, a counter as a varint and, unless that is 0, an actor. A replica that holds only the version
         * with this dot and no token tombstones answers `true`. That costs much less than a digest.
         */
        expectDots: BINARY,
        /** Set for an atomic bucket. A key's result is then null unless the replica holds a vote or nothing at all. */
        isPaxosRead: BOOLEAN,
      }),
    ),
    /** See `ReadRequest.turn`. None of them waits. Absent if no read has one. */
    turns: optional(listOf(nullable(TURN_REQUEST))),
  },
  reply: { results: listOf(READ_RESULT) },
}
export type ReadBatchRequest = Message<'read-batch', typeof READ_BATCH.request>
export type ReadBatchReply = Message<'read-batch', typeof READ_BATCH.reply>

const BATCHED_WRITE = tuple(WRITE.reply)
export type BatchedWrite = ValueOf<typeof BATCHED_WRITE>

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

const WRITE_RESULT: Field<BatchedWrite | number | null> = {
  shape: union(BATCHED_WRITE.shape, integerUpTo(USUAL_WRITES.length - 1).shape, constant(null)),
  parse(fields, at) {
    if (typeof fields[at] === 'number') return integer(fields, at, USUAL_WRITES.length - 1)
    return fields[at] === null ? null : BATCHED_WRITE.parse(fields, at)
  },
  pack: (result) => (result === null || typeof result === 'number' ? result : BATCHED_WRITE.pack?.(result)),
}

export const WRITE_BATCH = {
  request: {
    ...BATCH_ADDRESS,
    durable: BOOLEAN,
    /** Encoded `KeyState`s. */
    keyStates: listOf(computed(BINARY)),
    extension: optional(TRACED),
    /** See `WriteRequest.turn`. Absent if no write has one. */
    turns: optional(listOf(nullable(computed(AMOUNT)))),
  },
  reply: { results: listOf(WRITE_RESULT) },
}
export type WriteBatchRequest = Message<'write-batch', typeof WRITE_BATCH.request>
export type WriteBatchReply = Message<'write-batch', typeof WRITE_BATCH.reply>

export type BatchType = 'read-batch' | 'write-batch' | 'atomic-batch'
