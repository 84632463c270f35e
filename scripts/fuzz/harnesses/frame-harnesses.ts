// Harnesses for the peer protocol: byte streams, frames, and the payloads that higher modules decode from frames.

import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { unpack } from 'msgpackr'
import { decodeGossip, NEWS_BYTES_MAX } from '../../../src/dynamo/cluster/gossip/gossip-bytes.ts'
import { decodeTable, encodeTable } from '../../../src/dynamo/cluster/members/table-encoding.ts'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import { decodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { decodeKeyState } from '../../../src/core/causality/key-state.ts'
import { decodeBucketTable, encodeBucketTable } from '../../../src/core/membership/bucket-entries.ts'
import { QuorateError } from '../../../src/errors.ts'
import { FrameReader, writeLength } from '../../../src/dynamo/link/framing.ts'
import { decodeFrame, encodeFrame } from '../../../src/server/node/peer-protocol.ts'
import { CHECK_BYTES, type Frame, LENGTH_BYTES, PART } from '../../../src/support/protocol/messages.ts'
import { differing, packPartitions, unpackEntries, unpackPartitions } from '../../../src/dynamo/repair/sync-digests.ts'
import { frame as anyFrame } from '../arbitrary-frames.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { about, type Harness, harness, assertProperty } from '../harness.ts'
import { type Draft, InputBuilder } from '../input-builder.ts'
import { dotsHarness, merged, keyStateHarness } from './core-harnesses.ts'
import { dotsGrammar, keyStateGrammar } from './core-drafts.ts'
import { bucketsGrammar, entriesGrammar, gossipGrammar, tableGrammar } from './table-drafts.ts'

/** A protocol error caused by a `RangeError` does not count: a stack overflow means that a limit is missing. */
const isProtocol = (error: unknown): boolean =>
  error instanceof QuorateError && error.code === 'protocol' && !(error.cause instanceof RangeError)

interface Payload {
  readonly grammar?: fc.Arbitrary<Draft>
  /** Decodes the payload as the modules above the link do. Throws `MalformedBytes`. */
  readonly read: (bytes: Uint8Array) => unknown
}

const dots: Payload = { grammar: dotsGrammar, read: decodeDotSet }
const settingsGrammar = bucketsGrammar.map((draft): Draft => (builder) => {
  // The leading zero byte marks the payload as a bucket table.
  builder.u8(0)
  draft(builder)
})

/** The payloads of frames, by the name of the binary field that holds them. */
const PAYLOADS: Readonly<Record<string, Payload>> = {
  keyState: { grammar: keyStateGrammar, read: (bytes) => merged(decodeKeyState(bytes)) },
  table: { grammar: tableGrammar, read: decodeTable },
  settings: { grammar: settingsGrammar, read: (bytes) => decodeBucketTable(bytes.subarray(1)) },
  entries: { grammar: entriesGrammar, read: unpackEntries },
  gossip: { grammar: gossipGrammar, read: decodeGossip },
  differing: { read: unpackPartitions },
  clock: dots,
  context: dots,
  mergedAway: dots,
  missing: dots,
  mustInclude: dots,
  refusedDots: dots,
}

/** Frames whose binary fields hold realistic payloads. */
const frames = anyFrame.chain((frame) => withPayloads(frame)) as fc.Arbitrary<Frame>

function withPayloads(value: unknown, field = ''): fc.Arbitrary<unknown> {
  if (value instanceof Uint8Array)
    return PAYLOADS[field]?.grammar?.map((draft) => InputBuilder.render(draft, []).bytes) ?? fc.constant(value)
  if (value === null || typeof value !== 'object' || value instanceof Map) return fc.constant(value)
  if (Array.isArray(value)) return fc.tuple(...value.map((item) => withPayloads(item)))
  return fc.record(Object.fromEntries(Object.entries(value).map(([name, item]) => [name, withPayloads(item, name)])))
}

function readPayloads(value: unknown, field = ''): void {
  if (value instanceof Uint8Array) PAYLOADS[field]?.read(value)
  else if (value !== null && typeof value === 'object')
    for (const [name, item] of Object.entries(value)) readPayloads(item, name)
}

interface ReadFrame {
  readonly frame: Frame
  readonly payload: 'read' | 'refused'
}

function readFrame(bytes: Buffer): ReadFrame {
  const frame = decodeFrame(bytes)
  try {
    readPayloads(frame)
    return { frame, payload: 'read' }
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error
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
  samples: async () => (await fc.sample(frames, { numRuns: 120, seed: 7 })).map((frame) => encodeFrame(frame)),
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
  const rng = new SeededRandom(bytes.length * 31 + (bytes[bytes.length >> 1] ?? 0))
  const chunks: Buffer[] = []
  const widest = rng.pick([2, 7, 100, 5000])
  for (let at = 0; at < bytes.length;) {
    const to = at + 1 + rng.integer(0, widest)
    chunks.push(bytes.subarray(at, to))
    at = to
  }
  return chunks
}

const streamHarness: Harness = harness<Received>({
  name: 'stream',
  weight: 3,
  grammar: streamGrammar,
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
  grammar: tableGrammar,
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
  grammar: gossipGrammar,
  reservedBytes: NEWS_BYTES_MAX,
  read: (bytes) => decodeGossip(bytes),
  kindOf: ({ rumors, news }) => `${about(rumors.length)} rumors, ${news ? 'news' : 'no news'}`,
})

const bucketsHarness: Harness = harness<ReturnType<typeof decodeBucketTable>>({
  name: 'buckets',
  grammar: bucketsGrammar,
  read: (bytes) => decodeBucketTable(bytes),
  check: (table) => {
    const again = encodeBucketTable(table)
    assertProperty(encodeBucketTable(decodeBucketTable(again)).equals(again), 'bucket settings change in a round trip')
  },
  kindOf: (table) => `settings of ${about(table.size)}`,
})

const entriesHarness: Harness = harness<readonly number[]>({
  name: 'entries',
  grammar: entriesGrammar,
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
