// Where the client places a fence, and how long a retry waits for it.

import { expect, test } from 'vitest'
import { FencedWrite, Fences, fenceText } from '../../../src/clients/client/routing/fences.ts'
import { FENCE_TEXT, parseFence } from '../../../src/core/fence.ts'

const ID = '0123456789abcdef'
const NODE_MS = 1_800_000_000_000
const TIMEOUT_MS = 3000

function fencesAtZero(): Fences {
  const ids = [ID]
  const fences = new Fences(() => ids.pop() ?? 'f'.repeat(16))
  fences.setTime(NODE_MS, 0)
  return fences
}

function sentAtZero(fences: Fences): FencedWrite {
  const write = new FencedWrite(fences)
  write.begin(fences.place(0, TIMEOUT_MS, 0))
  return write
}

const leadOf = (fences: Fences, now: number, bytes = 0): number =>
  fences.place(now, TIMEOUT_MS, bytes).untilMs - NODE_MS - now

test('a node reads the text of a fence', () => {
  const text = fenceText(fencesAtZero().place(0.5, TIMEOUT_MS, 1))
  expect(text).toMatch(FENCE_TEXT)
  expect(parseFence(text)).toEqual({ afterMs: 0, untilMs: NODE_MS + 150, id: ID })
})

test('a fence moves out with slow round trips and large requests, up to the deadline, and comes back', () => {
  const fences = fencesAtZero()
  expect(leadOf(fences, 0, 409_600)).toBe(250)
  fences.noteRoundTrip(0, 400)
  expect([leadOf(fences, 400), leadOf(fences, 60_000)]).toEqual([800, 150])
  fences.noteRoundTrip(0, 2000)
  expect([leadOf(fences, 2000), leadOf(fences, 60_000)]).toEqual([TIMEOUT_MS, 800])
  fences.noteRoundTrip(9999, 10_000)
  expect(leadOf(fences, 10_000)).toBe(150)
})

test('fences follow the most advanced node, until it has not been confirmed for a minute', () => {
  const fences = fencesAtZero()
  fences.setTime(NODE_MS + 400, 0)
  fences.setTime(NODE_MS + 30_000, 30_000)
  expect(leadOf(fences, 30_000)).toBe(550)
  fences.setTime(NODE_MS + 60_000, 60_000)
  expect(leadOf(fences, 60_000)).toBe(150)
})

test('an attempt that came too late gets a later fence, and after three refusals one without an end', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  write.noteRefusal(NODE_MS + 300, 300)
  expect(write.begin(fences.place(300, TIMEOUT_MS, 0))).toMatchObject({ afterMs: 0, untilMs: NODE_MS + 900 })
  for (const now of [310, 320]) write.noteRefusal(NODE_MS + now, now)
  expect(write.isBounded).toBe(false)
  expect(write.begin(fences.place(320, TIMEOUT_MS, 0))).toMatchObject({ afterMs: 1, untilMs: 999_999_999_999_999 })
})

test('each retry follows the fence before it, and waits longer at a node whose clock is behind', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  const retryAt = (now: number) => write.begin(fences.place(now, TIMEOUT_MS, 0))
  expect([write.waitMs(100), write.graceMs(100)]).toEqual([0, 51])
  write.noteDoubt()
  expect([write.waitMs(100), write.waitMs(151)]).toEqual([51, 0])
  expect(retryAt(151)).toEqual({ afterMs: NODE_MS + 150, untilMs: NODE_MS + 301, id: ID })
  write.noteRefusal(NODE_MS - 200, 160)
  expect(write.waitMs(160)).toBe(351)
  expect(retryAt(511)).toEqual({ afterMs: NODE_MS + 150, untilMs: NODE_MS + 661, id: ID })
  write.noteDoubt()
  expect(retryAt(662)).toEqual({ afterMs: NODE_MS + 661, untilMs: NODE_MS + 812, id: ID })
})

test('a fence from a clock that was an hour ahead delays a retry only until a second after the deadline', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  write.noteDoubt()
  write.noteRefusal(NODE_MS - 3_600_000, 200)
  expect(write.waitMs(200)).toBe(3800)
  expect(write.begin(fences.place(4000, TIMEOUT_MS, 0))).toMatchObject({ afterMs: 1, id: ID })
})
