// Every queued frame is written whole, in order and once, however large it is and however often the connection is full.

import { Split, whole } from '../../../src/core/bytes.ts'
import { expect, test } from 'vitest'
import { FrameReader, HEAD_BYTES } from '../../../src/dynamo/link/framing.ts'
import { Outbox } from '../../../src/dynamo/link/outbox.ts'
import type { Connection } from '../../../src/support/ports/transport.ts'
import { decodeFrame, encodeFrame, packFrame } from '../../../src/server/node/peer-protocol.ts'
import type { Frame } from '../../../src/support/protocol/messages.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { stored, write } from './two-nodes.ts'

interface Wire extends Connection {
  /** The buffers as they were passed, not copies, so the tests notice if the outbox overwrites one. */
  readonly writes: Uint8Array[]
  full: boolean
}

function wire(): Wire {
  const writes: Uint8Array[] = []
  return {
    writes,
    full: false,
    remote: 'test',
    pendingBytes: 0,
    write(bytes) {
      writes.push(bytes)
      return !this.full
    },
    close() {},
    pause() {},
    resume() {},
    onData() {},
    onDrain() {},
    onClose() {},
  }
}

function framesIn(writes: readonly Uint8Array[]): Frame[] {
  const reader = new FrameReader()
  const frames: Frame[] = []
  for (const bytes of writes) {
    reader.push(bytes)
    while (reader.advance()) frames.push(decodeFrame(reader.body))
  }
  expect(reader.bufferedBytes).toBe(0)
  return frames
}

const asked = (id: number, bytes: number, key = `key-${id}`): Frame => ({
  type: 'request',
  id,
  budgetMs: 5000,
  time: 1e15,
  trace: null,
  request: write({ key, keyState: keyStateOf(bytes, id) }),
})

/** Some large key states are split across two buffers. */
function keyStateOf(bytes: number, fill: number): Uint8Array | Split {
  const all = new Uint8Array(bytes).fill(fill)
  return bytes > 60_000 && fill % 2 === 0 ? new Split(Buffer.from(all.subarray(0, 7)), all.subarray(7)) : all
}

test('delivers frames of all sizes and types while the connection fills and drains', () => {
  const random = new SeededRandom('outbox')
  const connection = wire()
  let flush = (): void => {}
  const outbox = new Outbox(connection, (run) => {
    flush = run
  })
  const sent: Frame[] = []
  for (let id = 1; id <= 600; id++) {
    const frame: Frame = random.pick([
      asked(id, random.pick([0, 100, 140, 5000, 70_000, 400_000])),
      asked(id, 10, 'ключ'),
      { type: 'reply', id, time: 1, reply: stored(id) },
      { type: 'heartbeat', sentAt: 1, echo: null, wall: 1, time: 1, membersDigest: '', settingsDigest: '', synced: 0 },
    ])
    const length = outbox.send(packFrame(frame), 1 << 20)
    sent.push(frame)
    expect(length).toBe(encodeFrame(frame).length)
    if (random.chance(0.2)) {
      connection.full = random.chance(0.3)
      flush()
    }
    if (random.chance(0.1)) {
      connection.full = false
      outbox.drained()
    }
  }
  connection.full = false
  outbox.drained()
  expect(outbox.pendingBytes).toBe(0)
  const heard = framesIn(connection.writes)
  expect(heard.length).toBe(sent.length)
  expect(heard.map(summary).sort()).toEqual(sent.map(summary).sort())
  // Whole frames keep their order among themselves, and so do frames that are sent in parts.
  const inParts = (frame: Frame): boolean => encodeFrame(frame).length > 64 << 10
  for (const wanted of [true, false])
    expect(heard.filter((frame) => inParts(frame) === wanted).map(summary)).toEqual(
      sent.filter((frame) => inParts(frame) === wanted).map(summary),
    )
})

test('a small frame overtakes a large one', () => {
  const connection = wire()
  const outbox = new Outbox(connection, () => {}, 10_000)
  connection.full = true
  outbox.send(packFrame(asked(1, 1 << 20)), 2 << 20)
  outbox.flush()
  const begun = connection.writes.reduce((sum, { length }) => sum + length, 0)
  expect(begun).toBeLessThan(11_000)
  outbox.send(packFrame(asked(2, 100)), 2 << 20)
  outbox.drained()
  outbox.drained()
  connection.full = false
  outbox.drained()
  expect(framesIn(connection.writes).map((frame) => (frame.type === 'request' ? frame.id : 0))).toEqual([2, 1])
  expect(outbox.pendingBytes).toBe(0)
})

function summary(frame: Frame): string {
  if (frame.type !== 'request' || frame.request.type !== 'write') return JSON.stringify(frame)
  const { key, keyState } = frame.request
  const bytes = whole(keyState)
  return `${frame.id} ${key} ${bytes.length} ${new Set(bytes).size} ${bytes[0]}`
}

test('small frames cannot starve a large one', () => {
  const connection = wire()
  const outbox = new Outbox(connection, () => {}, 10_000)
  outbox.send(packFrame(asked(1, 100_000)), 2 << 20)
  connection.full = true
  // Each drain brings new small frames, so the large one advances only through its guaranteed share.
  for (let drains = 0; outbox.unwrittenBytes > 0; drains++) {
    expect(drains).toBeLessThan(60)
    for (let i = 0; i < 10; i++) outbox.send(packFrame(asked(i + 2, 2000)), 2 << 20)
    outbox.drained()
  }
  expect(framesIn(connection.writes).some((frame) => frame.type === 'request' && frame.id === 1)).toBe(true)
})

test('a frame queued after flushAll is sent last, even behind a large frame on a full connection', () => {
  const connection = wire()
  connection.full = true
  const outbox = new Outbox(connection, () => {}, 10_000)
  outbox.send(packFrame(asked(1, 100_000)), 2 << 20)
  outbox.send(packFrame(asked(2, 100)), 2 << 20)
  outbox.flush()
  outbox.flushAll()
  outbox.send(packFrame({ type: 'goodbye', reason: 'closing', detail: '' }), 2 << 20)
  outbox.flushAll()
  expect(framesIn(connection.writes).map(({ type }) => type)).toEqual(['request', 'request', 'goodbye'])
  expect(outbox.unwrittenBytes).toBe(0)
})

test('a frame that is too large is not queued and leaves no trace', () => {
  const connection = wire()
  const outbox = new Outbox(connection, () => {})
  for (const key of ['key', 'ключ']) {
    outbox.send(packFrame(asked(1, 10, key)), 1000)
    const before = outbox.pendingBytes
    expect(outbox.send(packFrame(asked(2, 2000, key)), 1000)).toBeGreaterThan(2000)
    expect(outbox.pendingBytes).toBe(before)
  }
  outbox.flush()
  expect(framesIn(connection.writes).map((frame) => frame.type === 'request' && frame.id)).toEqual([1, 1])
})

test('while the connection is full nothing more is written, and all of it counts as pending', () => {
  const connection = wire()
  const outbox = new Outbox(connection, () => {})
  connection.full = true
  outbox.send(packFrame(asked(1, 10)), 1 << 20)
  outbox.flush()
  const lengths = [2, 3, 4].map((id) => HEAD_BYTES + outbox.send(packFrame(asked(id, 40_000)), 1 << 20))
  outbox.flush()
  expect(connection.writes.length).toBe(1)
  expect(outbox.pendingBytes).toBe(lengths.reduce((sum, length) => sum + length, 0))
  connection.full = false
  outbox.drained()
  expect(framesIn(connection.writes).map((frame) => frame.type === 'request' && frame.id)).toEqual([1, 2, 3, 4])
})
