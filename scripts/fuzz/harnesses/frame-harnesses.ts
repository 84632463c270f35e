// Harnesses for the peer protocol: byte streams, frames, and the payloads that higher modules decode from frames.

import { crc32 } from 'node:zlib'
import fc from 'fast-check'
import { unpack } from 'msgpackr'
import { decodeGossip, NEWS_BYTES_MAX } from '../../../src/cluster/gossip-bytes.ts'
import { decodeTable, encodeTable } from '../../../src/cluster/tables.ts'
import { whole } from '../../../src/core/bytes.ts'
import { decodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { decodeKeyState } from '../../../src/core/causality/key-state.ts'
import { decodeBucketTable, encodeBucketTable } from '../../../src/core/membership/bucket-settings.ts'
import { QuorateError } from '../../../src/errors.ts'
import { FrameReader, writeLength } from '../../../src/link/framing.ts'
import { decodeFrame, encodeFrame } from '../../../src/protocol/codec.ts'
import { CHECK_BYTES, type Frame, LENGTH_BYTES, PART } from '../../../src/protocol/messages.ts'
import { differing, packPartitions, unpackEntries, unpackPartitions } from '../../../src/repair/sync-digests.ts'
import { frame as anyFrame } from '../../../test/protocol/arbitrary-frames.ts'
import { Rng } from '../rng.ts'
import { about, type Harness, harness, assertProperty } from '../harness.ts'
import { type Draft, InputBuilder } from '../input-builder.ts'
import { dotsHarness, honest, isMalformed, merged, keyStateHarness } from './core-harnesses.ts'
import { dotsGrammar, keyStateGrammar } from './core-drafts.ts'
import { bucketsGrammar, entriesGrammar, gossipGrammar, tableGrammar } from './table-drafts.ts'

/** A protocol error caused by a `RangeError` does not count: a stack overflow means that a limit is missing. */
const isProtocol = (error: unknown): boolean =>
  error instanceof QuorateError && error.code === 'protocol' && !(error.cause instanceof RangeError)

/** Frames whose binary fields hold realistic payloads. */
export const frames: fc.Arbitrary<Frame> = fc
  .tuple(anyFrame, keyStateGrammar, dotsGrammar, tableGrammar, bucketsGrammar, entriesGrammar)
  .map(([given, ...drafts]) => {
    const [keyState, dots, table, settings, entries] = drafts.map((draft) => () => InputBuilder.render(draft, []).bytes)
    return filled(given, { keyState, dots, table, settings, entries } as Payloads)
  })

type Payload = () => Buffer
interface Payloads {
  readonly keyState: Payload
  readonly dots: Payload
  readonly table: Payload
  readonly settings: Payload
  readonly entries: Payload
}

function filled(given: Frame, { keyState, dots, table, settings, entries }: Payloads): Frame {
  if (given.type === 'hello') return { ...given, table: table() }
  if (given.type === 'request') {
    const { request } = given
    switch (request.type) {
      case 'write':
        return {
          ...given,
          request: { ...request, keyState: keyState(), ...(request.mergedAway && { mergedAway: dots() }) },
        }
      case 'read':
        return { ...given, request: { ...request, mustInclude: request.mustInclude && dots() } }
      case 'members':
        return { ...given, request: { ...request, table: table() } }
      case 'settings':
        // The leading zero byte marks the payload as a bucket table.
        return { ...given, request: { ...request, settings: Buffer.concat([Buffer.of(0), settings()]) } }
      case 'compare':
        return { ...given, request: { ...request, entries: request.entries && entries() } }
      case 'exchange':
        return { ...given, request: { ...request, clock: dots() } }
      default:
        return given
    }
  }
  if (given.type !== 'reply') return given
  const { reply } = given
  switch (reply.type) {
    case 'read':
      return { ...given, reply: { ...reply, keyState: reply.keyState && keyState(), missing: reply.missing && dots() } }
    case 'write':
      return { ...given, reply: { ...reply, context: reply.context && dots() } }
    case 'exchange':
      return {
        ...given,
        reply: { ...reply, records: reply.records.map((record) => ({ ...record, keyState: keyState() })) },
      }
    default:
      return given
  }
}

/** Decodes a frame's payloads as the modules above the link do. Throws `MalformedBytes`. */
function readPayload(frame: Frame): void {
  if (frame.type === 'hello') decodeTable(frame.table)
  if (frame.type === 'heartbeat' && frame.gossip) decodeGossip(frame.gossip)
  if (frame.type === 'request') {
    const { request } = frame
    if (request.type === 'write') {
      merged(decodeKeyState(whole(request.keyState)))
      if (request.mergedAway) decodeDotSet(request.mergedAway)
    } else if (request.type === 'read') {
      if (request.mustInclude) decodeDotSet(request.mustInclude)
    } else if (request.type === 'members') decodeTable(request.table)
    else if (request.type === 'settings') decodeBucketTable(request.settings.subarray(1))
    else if (request.type === 'compare') unpackEntries(request.entries ?? Buffer.of(0))
    else if (request.type === 'exchange') decodeDotSet(request.clock)
  }
  if (frame.type === 'reply') {
    const { reply } = frame
    if (reply.type === 'read') {
      if (reply.keyState) merged(decodeKeyState(whole(reply.keyState)))
      if (reply.missing) decodeDotSet(reply.missing)
    } else if (reply.type === 'write') {
      if (reply.context) decodeDotSet(reply.context)
      if (reply.refusedDots) decodeDotSet(reply.refusedDots)
    } else if (reply.type === 'exchange') for (const { keyState } of reply.records) merged(decodeKeyState(keyState))
    else if (reply.type === 'members') decodeTable(reply.table)
    else if (reply.type === 'compare') unpackPartitions(reply.differing ?? Buffer.of(0))
  }
}

interface ReadFrame {
  readonly frame: Frame
  readonly payload: 'read' | 'refused'
}

function readFrame(bytes: Buffer): ReadFrame {
  const frame = decodeFrame(bytes)
  try {
    readPayload(frame)
    return { frame, payload: 'read' }
  } catch (error) {
    if (!isMalformed(error)) throw error
    return { frame, payload: 'refused' }
  }
}

function nameOf(frame: Frame): string {
  return `${frame.type} ${frame.type === 'request' ? frame.request.type : frame.type === 'reply' ? frame.reply.type : ''}`
}

/** Every number in a message is a count or a time, so it must be between 0 and `Number.MAX_SAFE_INTEGER`. */
function isSound(value: unknown): boolean {
  if (typeof value === 'number') return value >= 0 && value <= Number.MAX_SAFE_INTEGER
  if (value === null || typeof value !== 'object' || value instanceof Uint8Array) return true
  return Object.values(value).every(isSound)
}

function checkFrame(frame: Frame): void {
  assertProperty(isSound(frame), 'a frame contains a number that is out of range')
  const again = encodeFrame(frame)
  assertProperty(encodeFrame(decodeFrame(again)).equals(again), 'a frame changes in a round trip')
}

/** Writes a frame item by item, so that any MessagePack item can be malformed. */
const bodyGrammar: fc.Arbitrary<Draft> = frames.map((frame): Draft => {
  const fields: unknown = unpack(encodeFrame(frame))
  return (builder) => builder.pack(fields)
})

const bodyHarness: Harness = harness<ReadFrame>({
  name: 'body',
  weight: 6,
  grammar: bodyGrammar,
  samples: () => fc.sample(frames, { numRuns: 120, seed: 7 }).map((frame) => encodeFrame(frame)),
  isDeclared: isProtocol,
  read: (bytes) => readFrame(bytes),
  check: ({ frame }) => checkFrame(frame),
  kindOf: ({ frame, payload }) => `${nameOf(frame)}, payload ${payload}`,
})

const STREAM_BYTES_MAX = 1 << 20

/**
 * A stream of frames in which any length can be malformed. Some frames are split into parts, with another frame in
 * between.
 */
export const streamGrammar: fc.Arbitrary<Draft> = fc
  .tuple(fc.array(frames, { minLength: 1, maxLength: 4 }), fc.array(fc.nat(0xffff), { minLength: 12, maxLength: 12 }))
  .map(([list, chances]): Draft => {
    const bodies = list.map((frame) => encodeFrame(frame))
    return (builder) => {
      const length = (value: number): void => {
        const bytes = Buffer.alloc(LENGTH_BYTES)
        writeLength(bytes, 0, value)
        builder.raw(bytes)
      }
      const small = (body: Buffer): void => {
        length(CHECK_BYTES + body.length)
        builder.fixed(crc32(body), CHECK_BYTES)
        builder.raw(body)
      }
      for (const [i, body] of bodies.entries()) {
        const chance = chances[i] as number
        if (chance % 3 > 0 || body.length < 3) {
          small(body)
          continue
        }
        const cut = 1 + ((chances[i + 4] as number) % (body.length - 1))
        length(PART + LENGTH_BYTES + CHECK_BYTES + cut)
        length(CHECK_BYTES + body.length)
        builder.fixed(crc32(body), CHECK_BYTES)
        builder.raw(body.subarray(0, cut))
        if (chance % 2 === 0) small(bodies[(chances[i + 8] as number) % bodies.length] as Buffer)
        length(PART + body.length - cut)
        builder.raw(body.subarray(cut))
      }
    }
  })

/**
 * Rewrites every length prefix in valid form, and recomputes the checksum of every frame that is complete and not
 * split.
 */
export function resealedStream(bytes: Buffer): Buffer {
  const stream = Buffer.from(bytes)
  for (let at = 0; at + LENGTH_BYTES <= stream.length;) {
    const claimed = stream.readUInt32LE(at)
    const from = writeLength(stream, at, claimed)
    at = from + (claimed % PART)
    if (claimed < PART && claimed > CHECK_BYTES && at <= stream.length)
      stream.writeUInt32LE(crc32(stream.subarray(from + CHECK_BYTES, at)), from)
  }
  return stream
}

interface Received {
  readonly frames: readonly string[]
  readonly end: string
  readonly buffered: number
}

function receive(reader: FrameReader, chunks: Iterable<Buffer>): Received {
  const seen: string[] = []
  let end = 'waits'
  try {
    for (const chunk of chunks) {
      reader.push(chunk)
      while (reader.advance()) {
        const { frame, payload } = readFrame(reader.body)
        seen.push(`${nameOf(frame)} ${payload} ${reader.body.length}`)
      }
    }
  } catch (error) {
    if (!isProtocol(error)) throw error
    end = (error as QuorateError).message.replace(/\d+/g, '#')
  }
  return { frames: seen, end, buffered: reader.bufferedBytes }
}

/** Splits the input into chunks whose sizes depend only on the input, so that a replay is exact. */
export function chunksOf(bytes: Buffer): Buffer[] {
  const rng = new Rng(bytes.length * 31 + (bytes[bytes.length >> 1] ?? 0))
  const chunks: Buffer[] = []
  const widest = rng.pick([2, 7, 100, 5000])
  for (let at = 0; at < bytes.length;) {
    const to = at + 1 + rng.below(widest)
    chunks.push(bytes.subarray(at, to))
    at = to
  }
  return chunks
}

const streamHarness: Harness = harness<Received>({
  name: 'stream',
  weight: 3,
  grammar: streamGrammar,
  samples: () => honest(streamGrammar, 40),
  reseal: resealedStream,
  reservedBytes: STREAM_BYTES_MAX,
  isDeclared: isProtocol,
  read: (bytes) => receive(new FrameReader(STREAM_BYTES_MAX), [bytes]),
  check: (seen, bytes) => {
    const inPieces = receive(new FrameReader(STREAM_BYTES_MAX), chunksOf(bytes))
    assertProperty(
      inPieces.end === seen.end && inPieces.frames.join() === seen.frames.join(),
      'the decoded frames depend on how the stream was chunked',
    )
    assertProperty(seen.buffered <= bytes.length, 'more bytes are buffered than were received')
  },
  kindOf: ({ frames: seen, end }) => `${seen.length} frames ${seen.at(-1)?.replace(/\d+/, '') ?? ''}, then ${end}`,
})

const tableHarness: Harness = harness<ReturnType<typeof decodeTable>>({
  name: 'table',
  weight: 1,
  grammar: tableGrammar,
  samples: () => honest(tableGrammar, 20),
  isDeclared: isMalformed,
  read: (bytes) => {
    const table = decodeTable(bytes)
    if (table.type === 'formed') table.table.merge(table.table)
    return table
  },
  check: (table, bytes) => assertProperty(encodeTable(table).equals(bytes), 'a member table has two encodings'),
  kindOf: (table) =>
    table.type === 'formed' ? `formed ${table.table.members.length}` : `formation ${table.view.candidates.length}`,
})

const gossipHarness: Harness = harness<ReturnType<typeof decodeGossip>>({
  name: 'gossip',
  weight: 1,
  grammar: gossipGrammar,
  samples: () => honest(gossipGrammar, 20),
  reservedBytes: NEWS_BYTES_MAX,
  isDeclared: isMalformed,
  read: (bytes) => decodeGossip(bytes),
  kindOf: ({ rumors, news }) => `${about(rumors.length)} rumors, ${news ? 'news' : 'no news'}`,
})

const bucketsHarness: Harness = harness<ReturnType<typeof decodeBucketTable>>({
  name: 'buckets',
  weight: 1,
  grammar: bucketsGrammar,
  samples: () => honest(bucketsGrammar, 20),
  isDeclared: isMalformed,
  read: (bytes) => decodeBucketTable(bytes),
  check: (table) => {
    const again = encodeBucketTable(table)
    assertProperty(encodeBucketTable(decodeBucketTable(again)).equals(again), 'bucket settings change in a round trip')
  },
  kindOf: (table) => `settings of ${about(table.size)}`,
})

const entriesHarness: Harness = harness<readonly number[]>({
  name: 'entries',
  weight: 1,
  grammar: entriesGrammar,
  samples: () => honest(entriesGrammar, 20),
  isDeclared: isMalformed,
  // Also build the reply, which lists the partitions that differ.
  read: (bytes) => {
    const partitions = differing(new Map(), unpackEntries(bytes))
    unpackPartitions(packPartitions(partitions))
    return partitions
  },
  kindOf: (partitions) => `differ in ${about(partitions.length)}`,
})

export const FRAME_HARNESSES: readonly Harness[] = [
  bodyHarness,
  streamHarness,
  keyStateHarness,
  dotsHarness,
  tableHarness,
  gossipHarness,
  bucketsHarness,
  entriesHarness,
]
