// The fast path for `read` and `write` requests and replies, which make up nearly all traffic. It skips the
// intermediate array of fields, and produces the same bytes and frames as `codec.ts` at a fraction of the cost.
// Invariant: anything unusual (other types, non-ASCII text, malformed bytes) falls back to `codec.ts`, which alone
// decides what is well-formed. The bounds here equal those of `message-table.ts`; `test/protocol` compares the two
// paths.

import { Split } from '../core/bytes.ts'
import type { ReplyFrame, RequestFrame, Frame, ReadRequest, Reply, Request, WriteRequest } from './messages.ts'
import { STORED_NAME_BYTES_MAX, KEY_BYTES_MAX, LABEL_BYTES_MAX, NAME_BYTES_MAX, TRACE_BYTES_MAX } from './fields.ts'
import { PackReader } from './pack-reader.ts'
import type { PackWriter } from './pack-writer.ts'
import { INTENTS, OUTCOMES } from './message-table.ts'

export const REQUEST = 3
export const REPLY = 4
/** A request and its reply share a code. */
const WRITE = 1
const READ = 2

const READ_REQUEST_SLOTS = 14
const WRITE_REQUEST_SLOTS = 15
const READ_REPLY_SLOTS = 8
const WRITE_REPLY_SLOTS = 11

/** An upper bound on the size of all slots, not counting the contents of text and binary fields. */
const FIXED_BYTES_MAX = 128

/** An upper bound on the bytes that `writeCommonFrame` needs for the frame; 0 if it is not a common frame. */
export function commonFrameBytesMax(frame: Frame): number {
  if (frame.type === 'request') {
    const { request, trace } = frame
    if (request.type === 'read')
      return requestBytesMax(request, trace) + sizeOf(request.expectDigest) + sizeOf(request.mustInclude)
    if (request.type === 'write')
      return requestBytesMax(request, trace) + sizeOf(request.hintFor) + sizeOf(request.keyState)
  } else if (frame.type === 'reply') {
    const { reply } = frame
    if (reply.type === 'read')
      return FIXED_BYTES_MAX + reply.digest.length + sizeOf(reply.keyState) + sizeOf(reply.missing)
    if (reply.type === 'write') return FIXED_BYTES_MAX + sizeOf(reply.context) + sizeOf(reply.refusedDots)
  }
  return 0
}

function requestBytesMax({ bucket, key, membersDigest }: ReadRequest | WriteRequest, trace: string | null): number {
  return FIXED_BYTES_MAX + bucket.length + key.length + membersDigest.length + sizeOf(trace)
}

/** The tail of a `Split` needs no space, because it is referenced instead of copied. */
function sizeOf(field: string | Uint8Array | Split | null): number {
  return field === null ? 0 : field instanceof Split ? field.head.length : field.length
}

/**
 * Returns true if the frame was written, possibly without its tail (`PackWriter.tail`). Otherwise the caller must
 * discard the output and use `encodeFrame`.
 */
export function writeCommonFrame(to: PackWriter, frame: Frame): boolean {
  to.plain = true
  to.tail = null
  if (frame.type === 'request') writeRequest(to, frame, frame.request)
  else if (frame.type === 'reply') writeReply(to, frame, frame.reply)
  else return false
  return to.plain
}

function writeRequest(to: PackWriter, frame: RequestFrame, request: Request): void {
  if ((request.type !== 'read' && request.type !== 'write') || 'mergedAway' in request) {
    to.plain = false
    return
  }
  to.array(request.type === 'read' ? READ_REQUEST_SLOTS : WRITE_REQUEST_SLOTS)
  to.integer(REQUEST)
  to.integer(frame.id)
  to.amount(frame.budgetMs)
  to.amount(frame.time)
  to.textOrNull(frame.trace)
  to.integer(request.type === 'read' ? READ : WRITE)
  to.text(request.bucket, 1)
  to.text(request.key, 1)
  to.integer(request.partition)
  if (request.type === 'read') {
    to.textOrNull(request.expectDigest)
    to.binaryOrNull(request.mustInclude)
    to.boolean(request.fallback)
  } else {
    to.integer(INTENTS.indexOf(request.intent))
    to.binary(request.keyState)
    to.textOrNull(request.hintFor)
    to.boolean(request.durable)
  }
  to.text(request.membersDigest)
  to.amount(request.settingsVersion)
}

function writeReply(to: PackWriter, frame: ReplyFrame, reply: Reply): void {
  if (reply.type !== 'read' && reply.type !== 'write') {
    to.plain = false
    return
  }
  const predatesMove = reply.type === 'read' && reply.predatesMove
  to.array(reply.type === 'read' ? READ_REPLY_SLOTS + Number(predatesMove) : WRITE_REPLY_SLOTS)
  to.integer(REPLY)
  to.integer(frame.id)
  to.amount(frame.time)
  if (reply.type === 'read') {
    to.integer(READ)
    to.text(reply.digest)
    to.binaryOrNull(reply.keyState)
    to.binaryOrNull(reply.missing)
  } else {
    to.integer(WRITE)
    to.integer(OUTCOMES.indexOf(reply.outcome))
    to.boolean(reply.durable)
    to.boolean(reply.heldLive)
    to.integer(reply.siblings)
    to.binaryOrNull(reply.context)
    to.binaryOrNull(reply.refusedDots)
  }
  to.boolean(reply.bootstrapping)
  if (predatesMove) to.boolean(true)
}

const reader = new PackReader()
// Strings of the previous request. The next one usually repeats them, and reusing them saves an allocation.
let lastBucket = ''
let lastMembersDigest = ''

/**
 * Reads the frame in `bytes[start, end)`; its binary fields are views on `bytes`. Returns null if `codec.ts` must
 * decode it instead.
 */
export function readCommonFrame(bytes: Buffer, start: number, end: number): RequestFrame | ReplyFrame | null {
  const items = (bytes[start] as number) ^ 0x90
  const code = bytes[start + 1]
  if (code !== REQUEST && code !== REPLY) return null
  reader.begin(bytes, start + 2, end)
  const frame = code === REQUEST ? readRequest(items) : readReply(items)
  if (frame === null || !reader.finished) return null
  if (frame.type === 'request' && (frame.request.type === 'read' || frame.request.type === 'write')) {
    // Remember only strings from valid frames, because a matching guess is not validated again.
    lastBucket = frame.request.bucket
    lastMembersDigest = frame.request.membersDigest
  }
  return frame
}

function readRequest(slots: number): RequestFrame | null {
  if (slots !== READ_REQUEST_SLOTS && slots !== WRITE_REQUEST_SLOTS) return null
  const id = reader.integer()
  const budgetMs = reader.amount()
  const time = reader.amount()
  const trace = reader.textOrNull(TRACE_BYTES_MAX)
  if (reader.integer() !== (slots === READ_REQUEST_SLOTS ? READ : WRITE)) return null
  const request = slots === READ_REQUEST_SLOTS ? readRead() : readWrite()
  return { type: 'request', id, budgetMs, time, trace, request }
}

function readRead(): ReadRequest {
  return {
    type: 'read',
    bucket: reader.text(STORED_NAME_BYTES_MAX, 1, lastBucket),
    key: reader.text(KEY_BYTES_MAX, 1),
    partition: reader.integer(),
    expectDigest: reader.textOrNull(LABEL_BYTES_MAX),
    mustInclude: reader.binaryOrNull(),
    fallback: reader.boolean(),
    membersDigest: reader.text(LABEL_BYTES_MAX, 0, lastMembersDigest),
    settingsVersion: reader.amount(),
  }
}

function readWrite(): WriteRequest {
  return {
    type: 'write',
    bucket: reader.text(STORED_NAME_BYTES_MAX, 1, lastBucket),
    key: reader.text(KEY_BYTES_MAX, 1),
    partition: reader.integer(),
    intent: INTENTS[reader.integer(INTENTS.length - 1)] ?? 'client',
    keyState: reader.binary(),
    hintFor: reader.textOrNull(NAME_BYTES_MAX),
    durable: reader.boolean(),
    membersDigest: reader.text(LABEL_BYTES_MAX, 0, lastMembersDigest),
    settingsVersion: reader.amount(),
  }
}

function readReply(slots: number): ReplyFrame | null {
  const predatesMove = slots === READ_REPLY_SLOTS + 1
  const isRead = predatesMove || slots === READ_REPLY_SLOTS
  if (!isRead && slots !== WRITE_REPLY_SLOTS) return null
  const id = reader.integer()
  const time = reader.amount()
  if (reader.integer() !== (isRead ? READ : WRITE)) return null
  const reply: Reply = isRead
    ? {
        type: 'read',
        digest: reader.text(LABEL_BYTES_MAX),
        keyState: reader.binaryOrNull(),
        missing: reader.binaryOrNull(),
        bootstrapping: reader.boolean(),
        predatesMove,
      }
    : {
        type: 'write',
        outcome: OUTCOMES[reader.integer(OUTCOMES.length - 1)] ?? 'stored',
        durable: reader.boolean(),
        heldLive: reader.boolean(),
        siblings: reader.integer(),
        context: reader.binaryOrNull(),
        refusedDots: reader.binaryOrNull(),
        bootstrapping: reader.boolean(),
      }
  return predatesMove && !reader.boolean() ? null : { type: 'reply', id, time, reply }
}
