// How long the client expects a request to take before its node starts it.

import { expect, test } from 'vitest'
import { Backlog } from '../../../src/clients/client/routing/backlog.ts'
import { Endpoint } from '../../../src/clients/client/routing/endpoint.ts'
import { failureOf, type Success } from '../../../src/clients/client/operations.ts'

const STORED = { ok: true } as Success
const LATE = failureOf(409, { code: 'outside-fence' })

function backlogOfTwo() {
  const endpoints = ['http://a', 'http://b'].map((url) => new Endpoint(url, true, {}))
  return { backlog: new Backlog({ endpoints }), a: endpoints[0]!, b: endpoints[1]! }
}

test('the delay is proportional to the writes or the bytes ahead, and small for 200 callers', () => {
  const { backlog, a } = backlogOfTwo()
  backlog.valueBytes = 200 * 100
  expect([1, 200, 2000].map((writes) => backlog.delayMs(a, writes))).toEqual([40, 400, 4000])
  backlog.valueBytes = 3_000_000
  expect(backlog.delayMs(a, 1)).toBe(6000)
})

test('it allows for a new connection to a distant node, also to one that has never answered', () => {
  const { backlog, a, b } = backlogOfTwo()
  a.distanceMs = 100
  expect([a, b].map((endpoint) => backlog.delayMs(endpoint, 0))).toEqual([300, 300])
  b.distanceMs = 1
  expect(backlog.delayMs(b, 0)).toBe(3)
})

test('a large upload proves the bandwidth to its node, until a request is late', () => {
  const { backlog, a, b } = backlogOfTwo()
  backlog.valueBytes = 1_000_000
  backlog.noteResult(a, STORED, 60_000, 1)
  backlog.noteResult(a, STORED, 1_000_000, 50_000)
  expect(backlog.uploadMs(a)).toBe(2000)
  for (const ms of [10, 500]) backlog.noteResult(a, STORED, 1_000_000, ms)
  expect([a, b].map((endpoint) => backlog.uploadMs(endpoint))).toEqual([20, 2000])
  backlog.noteResult(a, LATE, 100, 200)
  expect(backlog.uploadMs(a)).toBe(2000)
})

test('a large upload that is late shows a slower link to all nodes, down to 1 Mbit/s', () => {
  const { backlog, a, b } = backlogOfTwo()
  backlog.valueBytes = 250_000
  backlog.noteResult(a, LATE, 250_000, 1000)
  expect([a, b].map((endpoint) => backlog.uploadMs(endpoint))).toEqual([2000, 2000])
  backlog.noteResult(a, LATE, 250_000, 60_000)
  expect(backlog.uploadMs(a)).toBe(4000)
})
