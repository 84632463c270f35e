// Encodes and decodes frame bodies as MessagePack positional arrays, `[frame code, …]`. `link/framing.ts` adds the
// length and checksum.
// Invariants: for any input, decoding returns a well-formed frame or throws QuorateError('protocol'), at a cost bounded
// by the input's size. No value that a client chooses makes a frame that encodes but does not decode. The values that a
// node computes are trusted here, and the simulator checks them (`simulator/machines/wire-check.ts`).

import { Packr, RESET_BUFFER_MODE, Unpackr } from 'msgpackr'
import { Split } from '../../core/bytes.ts'
import { QuorateError } from '../../errors.ts'
import { unpack } from '../message-pack.ts'
import {
  type Frame,
  GOODBYE_FRAME,
  type GoodbyeFrame,
  HEARTBEAT_FRAME,
  type HeartbeatFrame,
  type HelloFrame,
  PROOF_FRAME,
  type ProofFrame,
  type Reply,
  type Request,
} from './messages.ts'
import { assertBounded, ELEMENTS_MAX } from './bounds.ts'
import { formatOf } from './compile.ts'
import {
  amount,
  binary,
  exactly,
  integer,
  text,
  textOrNull,
  LABEL_BYTES_MAX,
  NAME_BYTES_MAX,
  TRACE_BYTES_MAX,
  reject,
} from './fields.ts'
import type { Fields } from './fields.ts'
import { ENDED_RUNS } from './history-messages.ts'
import { type MessageCodec, messageCodecOf, type MessageTable } from './message-table.ts'

const HELLO = 1
const PROOF = 2
const REQUEST = 3
const REPLY = 4
const HEARTBEAT = 5
const GOODBYE = 6

const FRAME_TYPES: readonly (Frame['type'] | undefined)[] = [
  undefined,
  'hello',
  'proof',
  'request',
  'reply',
  'heartbeat',
  'goodbye',
]

const PROOFS = formatOf<ProofFrame>(PROOF_FRAME, 'proof')
const HEARTBEATS = formatOf<HeartbeatFrame>(HEARTBEAT_FRAME, 'heartbeat')
const GOODBYES = formatOf<GoodbyeFrame>(GOODBYE_FRAME, 'goodbye')

const packr = new Packr({ useRecords: false })
const unpackr = new Unpackr({ useRecords: false })

export interface FrameCodec extends MessageCodecs {
  /**
   * Returns the frame's body. A single buffer is valid only until msgpackr packs anything else, so copy it at once. A body
   * with a `Split` comes in pieces that stay valid and must not be changed, because they reference the large value.
   *
   * Throws `protocol` for a client's value that `decodeFrame` would reject, because the receiver would close the link and
   * fail all other requests on it.
   */
  readonly packFrame: (frame: Frame) => Buffer | Uint8Array[]
  /** Like `packFrame`, in one buffer that stays valid. */
  readonly encodeFrame: (frame: Frame) => Buffer
  /** Binary fields of the result are views on `bytes`. Throws `protocol`, nothing else. */
  readonly decodeFrame: (bytes: Uint8Array) => Frame
}

interface MessageCodecs {
  readonly requests: MessageCodec<Request>
  readonly replies: MessageCodec<Reply>
}

/** The codec of the frames that carry the messages of `table`. */
export function frameCodecOf(table: MessageTable): FrameCodec {
  const messages: MessageCodecs = {
    requests: messageCodecOf(table, 'request'),
    replies: messageCodecOf(table, 'reply'),
  }
  return {
    ...messages,
    packFrame: (frame) => packFields(frameFields(messages, frame)),
    encodeFrame: (frame) => encodeFields(frameFields(messages, frame)),
    decodeFrame: (bytes) => parseFrame(messages, unpackFields(bytes)),
  }
}

export function encodeHello(hello: HelloFrame): Buffer {
  return encodeFields(helloFields(hello))
}

function packFields(fields: Fields): Buffer | Uint8Array[] {
  if (hasSplit(fields)) return packAround(fields)
  const bytes = packr.pack(fields, RESET_BUFFER_MODE)
  // Each item takes at least a byte, so a smaller frame cannot have too many.
  if (bytes.length > ELEMENTS_MAX) assertBounded(bytes)
  return bytes
}

function encodeFields(fields: Fields): Buffer {
  return Buffer.concat([packFields(fields)].flat())
}

/** Whether there is a `Split` at any depth. */
function hasSplit(fields: Fields): boolean {
  for (let at = 0; at < fields.length; at++) {
    const field = fields[at]
    if (typeof field !== 'object') continue
    if (Array.isArray(field) ? hasSplit(field) : field instanceof Split) return true
  }
  return false
}

/** MessagePack's tags. */
const BIN_32 = 0xc6
const ARRAY_16 = 0xdc
const ARRAY_32 = 0xdd

/** Packs everything but the tails of the `Split`s, which become pieces of their own. */
function packAround(fields: Fields): Uint8Array[] {
  if (countElements(fields) > ELEMENTS_MAX)
    throw new QuorateError('protocol', 'malformed frame: array exceeds its bounds')
  const pieces: Uint8Array[] = []
  let small: Uint8Array[] = []
  const add = (field: unknown): void => {
    if (field instanceof Split) {
      pieces.push(Buffer.concat([...small, headerOf(BIN_32, field.length, 4), field.head]), field.tail)
      small = []
    } else if (Array.isArray(field) && hasSplit(field)) {
      small.push(field.length > 0xffff ? headerOf(ARRAY_32, field.length, 4) : headerOf(ARRAY_16, field.length, 2))
      for (const element of field) add(element)
    } else small.push(packr.pack(field))
  }
  add(fields)
  return [...pieces, Buffer.concat(small)]
}

function headerOf(tag: number, length: number, lengthBytes: number): Buffer {
  const header = Buffer.allocUnsafe(1 + lengthBytes)
  header[0] = tag
  header.writeUIntBE(length, 1, lengthBytes)
  return header
}

function countElements(fields: Fields): number {
  return fields.reduce<number>((sum, field) => sum + 1 + (Array.isArray(field) ? countElements(field) : 0), 0)
}

function unpackFields(bytes: Uint8Array): Fields {
  assertBounded(bytes)
  let fields: unknown
  try {
    fields = unpack(unpackr, bytes)
  } catch (error) {
    throw new QuorateError('protocol', 'malformed frame: not MessagePack', { cause: error })
  }
  if (!Array.isArray(fields)) throw new QuorateError('protocol', 'malformed frame: not an array')
  return fields
}

/** The type of an encoded frame, judged by its first bytes alone; undefined if they match no frame type. */
export function frameTypeOf(bytes: Uint8Array): Frame['type'] | undefined {
  const tag = bytes[0]
  if (tag === undefined) return undefined
  if (tag >= 0x90 && tag < 0xa0) return FRAME_TYPES[bytes[1] ?? 0]
  if (tag === 0xdc) return FRAME_TYPES[bytes[3] ?? 0]
  return undefined
}

function frameFields({ requests, replies }: MessageCodecs, frame: Frame): Fields {
  switch (frame.type) {
    case 'request': {
      const head = [REQUEST, frame.id, frame.budgetMs, frame.time, frame.trace]
      amount(head, 2)
      amount(head, 3)
      textOrNull(head, 4, TRACE_BYTES_MAX)
      return requests.pack(head, frame.request)
    }
    case 'reply':
      return replies.pack([REPLY, frame.id, frame.time], frame.reply)
    case 'heartbeat':
      return HEARTBEATS.pack(frame, [HEARTBEAT])
    case 'hello':
      return helloFields(frame)
    case 'proof':
      return PROOFS.pack(frame, [PROOF])
    case 'goodbye':
      return GOODBYES.pack(frame, [GOODBYE])
  }
}

function parseFrame({ requests, replies }: MessageCodecs, fields: Fields): Frame {
  switch (integer(fields, 0)) {
    case REQUEST:
      return {
        type: 'request',
        id: integer(fields, 1),
        budgetMs: amount(fields, 2),
        time: amount(fields, 3),
        trace: textOrNull(fields, 4, TRACE_BYTES_MAX),
        request: requests.parse(fields, 5),
      }
    case REPLY:
      return { type: 'reply', id: integer(fields, 1), time: amount(fields, 2), reply: replies.parse(fields, 3) }
    case HEARTBEAT:
      return HEARTBEATS.parse(fields, 1)
    case HELLO:
      return parseHello(fields)
    case PROOF:
      return PROOFS.parse(fields, 1)
    case GOODBYE:
      return GOODBYES.parse(fields, 1)
    default:
      return reject(0, 'a known frame')
  }
}

/** The bits of a hello's flags. Unknown bits are ignored. */
const ENCRYPTS_LINKS = 1
const CLIENT_TLS = 2

function helloFields(frame: HelloFrame): Fields {
  const hello = [
    HELLO,
    frame.version,
    frame.name,
    frame.to,
    frame.storage,
    frame.peerAddress,
    frame.clientAddress,
    frame.clusterId,
    frame.clusterName,
    frame.nonce,
    frame.table,
    frame.software ?? null,
    frame.recovered ?? null,
    frame.featureLevel ?? 0,
    (frame.encryptsLinks ? ENCRYPTS_LINKS : 0) | (frame.clientTls ? CLIENT_TLS : 0),
    ...(frame.endedRuns ? [ENDED_RUNS.pack?.(frame.endedRuns)] : []),
  ]
  // Its names and addresses come from the operator.
  parseHello(hello)
  return hello
}

// A hello has no layout, because a later version may append to it, so that both sides can still agree on the lower
// version.
function parseHello(fields: Fields): HelloFrame {
  if (fields.length < 11) exactly(fields, 11)
  const nonce = binary(fields, 9)
  if (nonce.length < 16 || nonce.length > 64) reject(9, 'a nonce')
  const flags = fields.length > 14 ? integer(fields, 14, 0xffff) : 0
  return {
    type: 'hello',
    version: integer(fields, 1, 0xffff),
    name: text(fields, 2, NAME_BYTES_MAX, 1),
    to: textOrNull(fields, 3, NAME_BYTES_MAX),
    storage: text(fields, 4, LABEL_BYTES_MAX, 1),
    peerAddress: text(fields, 5, LABEL_BYTES_MAX),
    clientAddress: text(fields, 6, LABEL_BYTES_MAX),
    clusterId: textOrNull(fields, 7, LABEL_BYTES_MAX),
    clusterName: text(fields, 8, LABEL_BYTES_MAX),
    nonce,
    table: binary(fields, 10),
    software: fields.length > 11 ? textOrNull(fields, 11, LABEL_BYTES_MAX) : null,
    recovered: fields.length > 12 && fields[12] !== null ? amount(fields, 12) : null,
    featureLevel: fields.length > 13 ? integer(fields, 13, 0xffff) : 0,
    ...((flags & ENCRYPTS_LINKS) !== 0 && { encryptsLinks: true }),
    ...((flags & CLIENT_TLS) !== 0 && { clientTls: true }),
    ...(fields.length > 15 && { endedRuns: ENDED_RUNS.parse(fields, 15) }),
  }
}
