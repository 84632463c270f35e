// Where the client places a fence, and how long a retry waits for it.

import { expect, test } from 'vitest'
import { failureOf } from '../../../src/clients/client/operations.ts'
import { FencedWrite, Fences, fenceText } from '../../../src/clients/client/retries/fences.ts'
import { learn } from '../../../src/clients/client/retries/write-guard.ts'
import { FENCE_TEXT, parseFence } from '../../../src/core/at-most-once/fence.ts'

const ID = '0123456789abcdef'
const NODE_MS = 1_800_000_000_000
const TIMEOUT_MS = 3000
const TIMES = [0, TIMEOUT_MS, 10_000] as const
const NEVER_MS = 999_999_999_999_999
const refusedAt = (nowMs: number, fields = {}) =>
  failureOf(503, { code: 'outside-fence', nowMs, outcome: 'not-applied', ...fields })

function fencesAtZero(): Fences {
  const ids = [ID]
  const fences = new Fences(() => ids.pop() ?? 'f'.repeat(16))
  fences.setTime(NODE_MS, 0)
  return fences
}

function sentAtZero(fences: Fences): FencedWrite {
  const write = new FencedWrite()
  write.begin(fences.place(0, ...TIMES))
  return write
}

const leadOf = (fences: Fences, now: number, { delayMs = 0, callMs = 10_000 } = {}): number =>
  fences.place(now, delayMs, TIMEOUT_MS, callMs).untilMs - NODE_MS - now

test('a node reads the text of a fence', () => {
  const text = fenceText(fencesAtZero().place(0.5, ...TIMES))
  expect(text).toMatch(FENCE_TEXT)
  expect(parseFence(text)).toEqual({ afterMs: 0, untilMs: NODE_MS + 150, id: ID })
})

test('a fence moves out with slow round trips and an expected delay, up to the deadline, and comes back', () => {
  const fences = fencesAtZero()
  expect(leadOf(fences, 0, { delayMs: 100 })).toBe(250)
  expect(leadOf(fences, 0, { delayMs: 900, callMs: 2000 })).toBe(1000)
  expect(leadOf(fences, 0, { delayMs: 9000, callMs: 2000 })).toBe(1800)
  fences.noteRoundTrip(0, 400)
  expect([leadOf(fences, 400), leadOf(fences, 60_000)]).toEqual([800, 150])
  fences.noteRoundTrip(0, 2000)
  expect([leadOf(fences, 2000), leadOf(fences, 60_000)]).toEqual([TIMEOUT_MS, 150])
})

test('fences follow the most advanced node, until it has not been confirmed for a minute', () => {
  const fences = fencesAtZero()
  fences.setTime(NODE_MS + 400, 0)
  fences.setTime(NODE_MS + 30_000, 30_000)
  expect(leadOf(fences, 30_000)).toBe(550)
  fences.setTime(NODE_MS + 60_000, 60_000)
  expect(leadOf(fences, 60_000)).toBe(150)
})

test('the attempt after a late one gets twice the time that the late one took', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  const lateAttempt = write.onFailure(refusedAt(NODE_MS + 300), 300)
  expect(lateAttempt).toEqual({ nodeMs: NODE_MS + 300, sentAt: 0 })
  learn({ fences } as never, { op: 'put', bucket: 'b', key: 'k' }, { step: 'again', lateAttempt }, 300)
  expect(write.waitMs(300)).toBe(0)
  expect(write.begin(fences.place(300, ...TIMES))).toMatchObject({ afterMs: 0, untilMs: NODE_MS + 900 })
})

test('after three refusals, a fence has no end', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  for (const _refusal of [1, 2, 3]) write.onFailure(failureOf(409, { code: 'hedge-refused', generation: 2 }), 0)
  expect(write.isBounded).toBe(false)
  expect(write.begin(fences.place(320, ...TIMES))).toMatchObject({ afterMs: 1, untilMs: NEVER_MS })
})

test.for([
  ['says so', { nowMs: NODE_MS + 200, keyAhead: true, outcome: 'not-applied' }, 1],
  ['has stored the attempt', { nowMs: NODE_MS + 5, keyAhead: true, outcome: 'unknown' }, NODE_MS + 5],
] as const)('a write to a key that is ahead goes on at once without an end, if a node %s', ([, refusal, afterMs]) => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  const now = refusal.nowMs - NODE_MS
  expect(write.onFailure(refusedAt(refusal.nowMs, refusal), now)).toBeNull()
  expect(write.waitMs(now)).toBe(0)
  expect(write.begin(fences.place(now, ...TIMES))).toMatchObject({ afterMs, untilMs: NEVER_MS })
  expect(leadOf(fences, now)).toBe(150)
})

test('each retry follows the fence before it, and waits longer at a node whose clock is behind', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  const retryAt = (now: number) => write.begin(fences.place(now, ...TIMES))
  expect([write.waitMs(100), write.graceMs(100)]).toEqual([0, 51])
  write.noteDoubt()
  expect([write.waitMs(100), write.waitMs(151)]).toEqual([51, 0])
  expect(retryAt(151)).toEqual({ afterMs: NODE_MS + 150, untilMs: NODE_MS + 301, id: ID })
  write.onFailure(refusedAt(NODE_MS - 200), 160)
  expect(write.waitMs(160)).toBe(351)
  expect(retryAt(511)).toEqual({ afterMs: NODE_MS + 150, untilMs: NODE_MS + 661, id: ID })
  write.noteDoubt()
  expect(retryAt(662)).toEqual({ afterMs: NODE_MS + 661, untilMs: NODE_MS + 812, id: ID })
})

test('a fence from a clock that was an hour ahead delays a retry only until a second after the deadline', () => {
  const fences = fencesAtZero()
  const write = sentAtZero(fences)
  write.noteDoubt()
  write.onFailure(refusedAt(NODE_MS - 3_600_000), 200)
  expect(write.waitMs(200)).toBe(3800)
  expect(write.begin(fences.place(4000, ...TIMES))).toMatchObject({ afterMs: 1, id: ID })
})
