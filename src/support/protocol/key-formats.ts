// The wire formats of reads and writes, alone (`key-messages.ts`) and in batches (`batch-messages.ts`).

import {
  type BatchedRead,
  type BatchedWrite,
  type ReadBatchReply,
  type ReadBatchRequest,
  type Traced,
  USUAL_WRITES,
  type WriteBatchReply,
  type WriteBatchRequest,
} from './batch-messages.ts'
import {
  amount,
  arrayOf,
  binary,
  binaryOrNull,
  boolean,
  bucket,
  checked,
  enumValue,
  exactly,
  type Fields,
  integer,
  key,
  label,
  membersDigest,
  listAt,
  NAME_BYTES_MAX,
  text,
  textOrNull,
  TRACE_BYTES_MAX,
  tupleAt,
} from './fields.ts'
import type { Bootstrapping, ReadReply, ReadRequest, WriteReply, WriteRequest } from './key-messages.ts'
import { AMOUNT, type Field, type Formats, listOf, nullable } from './layout.ts'
import { TURN_REQUEST } from './turn-messages.ts'

// Enumerations travel as their position in these lists: append only.
const INTENTS: readonly WriteRequest['intent'][] = ['client', 'repair', 'handoff']
const OUTCOMES: readonly WriteReply['outcome'][] = ['stored', 'already', 'hinted']
const RESYNCING = 2

const TURN_REQUESTS = listOf(nullable(TURN_REQUEST))
const TURNS = listOf(nullable(AMOUNT))

export const BOOTSTRAPPING: Required<Pick<Field<Bootstrapping>, 'parse' | 'pack'>> = {
  parse: (fields, at) => (fields[at] === RESYNCING ? 'resyncing' : boolean(fields, at)),
  pack: (state) => (state === 'resyncing' ? RESYNCING : state),
}

/** Appends a bucket and a key, and checks them. */
export function packName(bucketName: string, keyName: string, to: unknown[]): void {
  bucket(to, to.push(bucketName) - 1)
  key(to, to.push(keyName) - 1)
}

/** Checks the settings version, which is negative while a bucket is not finalized. */
function packConfigVersion(membersDigest: string, settingsVersion: number, to: unknown[]): void {
  amount(to, to.push(membersDigest, settingsVersion) - 1)
}

export const WRITE: Formats<WriteRequest, WriteReply> = {
  request: {
    pack(write, to) {
      packName(write.bucket, write.key, to)
      to.push(write.partition, INTENTS.indexOf(write.intent), write.keyState, write.hintFor, write.durable)
      packConfigVersion(write.membersDigest, write.settingsVersion, to)
      if (write.turn !== undefined) to.push(write.mergedAway ?? null, write.relaxesLimits === true, write.turn)
      else if (write.relaxesLimits) to.push(write.mergedAway ?? null, true)
      else if (write.mergedAway) to.push(write.mergedAway)
    },
    parse(fields, at) {
      const write: WriteRequest = {
        type: 'write',
        bucket: bucket(fields, at),
        key: key(fields, at + 1),
        partition: integer(fields, at + 2),
        intent: enumValue(fields, at + 3, INTENTS),
        keyState: binary(fields, at + 4),
        hintFor: textOrNull(fields, at + 5, NAME_BYTES_MAX),
        durable: boolean(fields, at + 6),
        membersDigest: membersDigest(fields, at + 7),
        settingsVersion: amount(fields, at + 8),
      }
      if (fields.length === at + 9) return write
      if (fields.length === at + 10) return { ...write, mergedAway: binary(fields, at + 9) }
      const hasTurn = fields.length !== at + 11
      if (hasTurn) exactly(fields, at + 12)
      const mergedAway = binaryOrNull(fields, at + 9)
      return {
        ...write,
        ...(mergedAway && { mergedAway }),
        ...(boolean(fields, at + 10) && { relaxesLimits: true }),
        ...(hasTurn && { turn: amount(fields, at + 11) }),
      }
    },
  },
  reply: {
    pack: packWritten,
    parse(fields, at) {
      exactly(fields, at + 7)
      return {
        type: 'write',
        outcome: enumValue(fields, at, OUTCOMES),
        durable: boolean(fields, at + 1),
        hadLiveValue: boolean(fields, at + 2),
        siblings: integer(fields, at + 3),
        context: binaryOrNull(fields, at + 4),
        refusedDots: binaryOrNull(fields, at + 5),
        bootstrapping: BOOTSTRAPPING.parse(fields, at + 6),
      }
    },
  },
}

function packWritten(written: BatchedWrite, to: unknown[]): unknown[] {
  to.push(OUTCOMES.indexOf(written.outcome), written.durable, written.hadLiveValue, written.siblings)
  to.push(written.context, written.refusedDots, BOOTSTRAPPING.pack(written.bootstrapping))
  return to
}

export const READ: Formats<ReadRequest, ReadReply> = {
  request: {
    pack(read, to) {
      packName(read.bucket, read.key, to)
      to.push(read.partition, read.expectDigest, read.mustInclude, read.fallback)
      packConfigVersion(read.membersDigest, read.settingsVersion, to)
      if (read.turn) to.push(read.ownCopyOnly === true, TURN_REQUEST.pack?.(read.turn))
      else if (read.ownCopyOnly) to.push(true)
    },
    parse(fields, at) {
      const read: ReadRequest = {
        type: 'read',
        bucket: bucket(fields, at),
        key: key(fields, at + 1),
        partition: integer(fields, at + 2),
        expectDigest: labelOrNull(fields, at + 3),
        mustInclude: binaryOrNull(fields, at + 4),
        fallback: boolean(fields, at + 5),
        membersDigest: membersDigest(fields, at + 6),
        settingsVersion: amount(fields, at + 7),
      }
      if (fields.length === at + 8) return read
      const hasTurn = fields.length !== at + 9
      if (hasTurn) exactly(fields, at + 10)
      return {
        ...read,
        ...(boolean(fields, at + 8) && { ownCopyOnly: true }),
        ...(hasTurn && { turn: TURN_REQUEST.parse(fields, at + 9) }),
      }
    },
  },
  reply: {
    pack(reply, to) {
      to.push(reply.digest, reply.keyState, reply.missing, BOOTSTRAPPING.pack(reply.bootstrapping))
      if (reply.predatesMove) to.push(true)
    },
    parse(fields, at) {
      const predatesMove = fields[at + 4] === true
      exactly(fields, at + (predatesMove ? 5 : 4))
      return {
        type: 'read',
        digest: label(fields, at),
        keyState: binaryOrNull(fields, at + 1),
        missing: binaryOrNull(fields, at + 2),
        bootstrapping: BOOTSTRAPPING.parse(fields, at + 3),
        predatesMove,
      }
    },
  },
}

export const WRITE_BATCH: Formats<WriteBatchRequest, WriteBatchReply> = {
  request: {
    pack(batch, to) {
      packBatchAddress(batch, to)
      to.push(batch.durable, batch.keyStates)
      if (batch.extension) to.push(packTraced(batch.extension))
      if (batch.extension && batch.turns) to.push(batch.turns)
    },
    parse(fields, at) {
      const isExtended = fields.length !== at + 7
      const hasTurns = fields.length === at + 9
      if (isExtended && !hasTurns) exactly(fields, at + 8)
      const batch: WriteBatchRequest = {
        type: 'write-batch',
        bucket: bucket(fields, at),
        membersDigest: membersDigest(fields, at + 1),
        settingsVersion: amount(fields, at + 2),
        keys: listAt(fields, at + 3, key),
        partitions: listAt(fields, at + 4, integer),
        durable: boolean(fields, at + 5),
        keyStates: listAt(fields, at + 6, binary),
        extension: isExtended ? traced(fields, at + 7) : undefined,
      }
      return hasTurns ? { ...batch, turns: TURNS.parse(fields, at + 8) } : batch
    },
  },
  reply: {
    pack({ results }, to) {
      to.push(results.map((one) => (one === null || typeof one === 'number' ? one : packWritten(one, []))))
    },
    parse(fields, at) {
      exactly(fields, at + 1)
      return { type: 'write-batch', results: listAt(fields, at, batchedWrite) }
    },
  },
}

function batchedWrite(fields: Fields, at: number): BatchedWrite | number | null {
  if (fields[at] === null) return null
  if (typeof fields[at] === 'number') return integer(fields, at, USUAL_WRITES.length - 1)
  const { type: _type, ...written } = WRITE.reply.parse(arrayOf(fields, at), 0)
  return written
}

export const READ_BATCH: Formats<ReadBatchRequest, ReadBatchReply> = {
  request: {
    pack(batch, to) {
      packBatchAddress(batch, to)
      to.push(batch.expectDigests)
      const { extension } = batch
      if (extension) to.push([checked(extension.traces, trace), extension.expectDots, extension.isPaxosRead])
      if (extension && batch.turns) to.push(TURN_REQUESTS.pack?.(batch.turns))
    },
    parse(fields, at) {
      const extension = fields.length === at + 6 ? undefined : tupleAt(fields, at + 6, 3)
      const hasTurns = fields.length === at + 8
      if (extension && !hasTurns) exactly(fields, at + 7)
      const batch: ReadBatchRequest = {
        type: 'read-batch',
        bucket: bucket(fields, at),
        membersDigest: membersDigest(fields, at + 1),
        settingsVersion: amount(fields, at + 2),
        keys: listAt(fields, at + 3, key),
        partitions: listAt(fields, at + 4, integer),
        expectDigests: listAt(fields, at + 5, labelOrNull),
        extension: extension && {
          traces: listAt(extension, 0, trace),
          expectDots: binary(extension, 1),
          isPaxosRead: boolean(extension, 2),
        },
      }
      return hasTurns ? { ...batch, turns: TURN_REQUESTS.parse(fields, at + 7) } : batch
    },
  },
  reply: {
    pack({ results }, to) {
      to.push(results.map((one) => (one === null || one === true ? one : [one.digest, one.keyState])))
    },
    parse(fields, at) {
      exactly(fields, at + 1)
      return { type: 'read-batch', results: listAt(fields, at, batchedRead) }
    },
  },
}

function batchedRead(fields: Fields, at: number): BatchedRead | true | null {
  const result = fields[at]
  if (result === null || result === true) return result
  const read = tupleAt(fields, at, 2)
  return { digest: label(read, 0), keyState: binaryOrNull(read, 1) }
}

function packBatchAddress(batch: ReadBatchRequest | WriteBatchRequest, to: unknown[]): void {
  bucket(to, to.push(batch.bucket) - 1)
  packConfigVersion(batch.membersDigest, batch.settingsVersion, to)
  to.push(checked(batch.keys, key), batch.partitions)
}

export function packTraced({ traces }: Traced): Fields {
  return [checked(traces, trace)]
}

export function traced(fields: Fields, at: number): Traced {
  return { traces: listAt(tupleAt(fields, at, 1), 0, trace) }
}

function trace(fields: Fields, at: number): string {
  return text(fields, at, TRACE_BYTES_MAX)
}

function labelOrNull(fields: Fields, at: number): string | null {
  return fields[at] === null ? null : label(fields, at)
}
