// Oversized input is refused before it is parsed, and what is parsed takes bounded time and heap.

import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { pack } from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { Decoder } from '../../../src/server/http/requests/decoder.ts'
import { DECODING_SLICE_MS, type HttpLimits } from '../../../src/server/http/limits.ts'
import { readUpdateBody } from '../../../src/server/http/requests/update.ts'
import { slowDown, startNode } from './in-memory-node.ts'

async function serve(limits: Partial<HttpLimits> = {}) {
  const node = await startNode()
  await node.putBucket('maps', { conflict: 'map' })
  const app = await buildHttpApp({ node, logger: null, limits })
  onTestFinished(() => app.close())
  onTestFinished(() => void vi.restoreAllMocks())
  const post = (url: string, payload: string | object, type = 'application/json') =>
    app.inject({ method: 'POST', url, payload, headers: { 'content-type': type, accept: 'application/json' } })
  return { node, app, post }
}

const put = (more: object) => ({ op: 'put', bucket: 'b', key: 'k', text: 'v', ...more })
const update = (more: object) => ({ op: 'update', bucket: 'maps', key: 'k', ...more })
const named = (length: number) => Object.fromEntries(Array.from({ length }, (_, at) => [at.toString(36), '']))
const DENSE = JSON.stringify({ set: { a: Array(140_000).fill(1) } })
const DEEP = '['.repeat(10_000) + ']'.repeat(10_000)

test.each([
  ['/v1/kv/maps/k/update', 'collection-too-large', DENSE],
  ['/v1/kv/maps/k/update', 'collection-too-large', JSON.stringify({ set: named(60_000) })],
  ['/v1/kv/maps/k/update', 'bad-body', DEEP],
  ['/v1/cluster/plan', 'bad-body', DENSE],
  ['/v1/changes/b', 'bad-body', DEEP],
])('%s answers %s without parsing the body', async (url, code, body) => {
  const { post } = await serve()
  const parse = vi.spyOn(JSON, 'parse')
  expect((await post(url, body)).json()).toMatchObject({ code })
  expect(parse.mock.calls.filter(([text]) => text.length >= body.length)).toHaveLength(0)
})

test('a batch refuses what a single request could not carry, in both formats', async () => {
  const { node, post } = await serve({ valueBytesMax: 700_000 })
  const cases: [object, string][] = [
    [update({ text: DENSE }), 'collection-too-large'],
    [update({ set: named(60_000) }), 'collection-too-large'],
    [update({ text: '{"set":{}}'.padEnd(700_001) }), 'value-too-large'],
    [update({ set: { a: '\0'.repeat(120_000) } }), 'value-too-large'],
    [put({ contentType: 'x'.repeat(33_000) }), 'meta-too-large'],
    [put({ contentType: 'x'.repeat(31_000), key: '/'.repeat(1000) }), 'meta-too-large'],
    [put({ meta: named(2500) }), 'meta-too-large'],
    [put({ meta: { a: 'x'.repeat(9000) } }), 'meta-too-large'],
    [put({ context: 'x'.repeat(40_000) }), 'bad-context'],
    [put({ key: 'x'.repeat(9000) }), 'key-too-long'],
  ]
  const body = { ops: cases.map(([op]) => op) }
  for (const answer of [await post('/v1/batch', body), await post('/v1/batch', pack(body), 'application/msgpack')])
    expect(answer.json()).toMatchObject({ results: cases.map(([, code]) => ({ code, outcome: 'not-applied' })) })
  expect(node.asked).toEqual([])
})

test('a batch trims the content type and metadata as headers do, except in a copy', async () => {
  const { post } = await serve()
  const given = { contentType: ' text/x\t', meta: { a: ' b c\u00a0 ' } }
  const body = { ops: [put({ ...given, context: 'latest' }), put({ op: 'get' })] }
  const trimmed = { contentType: 'text/x', meta: { a: 'b c\u00a0' } }
  expect((await post('/v1/batch', body)).json()).toMatchObject({ results: [{}, trimmed] })
  expect((await post('/v1/batch?relaxLimits=true', body)).json()).toMatchObject({ results: [{}, given] })
})

test('the densest and the deepest value that a map can hold are accepted', async () => {
  const { post } = await serve()
  for (const value of [`[${'[],'.repeat(87_380)}1]`, '['.repeat(64) + ']'.repeat(64)])
    expect((await post('/v1/kv/maps/k/update', `{"set":{"a":${value}}}`)).statusCode).toBe(200)
})

test('an update accepts exactly the values that are JSON, and keeps their meaning', async () => {
  const attempt = (parse: () => unknown): unknown => {
    try {
      return parse()
    } catch {
      return undefined
    }
  }
  const noise = fc.string({ unit: fc.constantFrom(...'01-+.e"\\[], '.split('')), maxLength: 6 })
  const property = fc.property(fc.oneof(fc.json({ maxDepth: 3 }), noise), (text) => {
    const stored = () => readUpdateBody(Buffer.from(`{"set":{"a":${text}}}`)).set?.[0]?.[1] ?? ''
    expect(attempt(() => JSON.parse(stored()))).toEqual(attempt(() => JSON.parse(text)))
  })
  await fc.assert(property, { numRuns: 2000 })
})

test('decoded batches and JSON bodies have budgets, beside which small requests pass', async () => {
  const { node, post } = await serve({ decodedBytesMax: 1 << 20, jsonBytesMax: 100_000 })
  const gate = slowDown(node, 'put')
  const large = { ops: [put({ key: 'slow' }), update({ set: named(5000) })] }
  const held = Promise.all([post('/v1/batch', large), post('/v1/batch', large)])
  await expect.poll(() => node.asked.length).toBe(4)
  expect((await post('/v1/batch', large)).statusCode).toBe(429)
  expect((await post('/v1/kv/maps/k/update', { set: named(1000) })).statusCode).toBe(429)
  expect((await post('/v1/cluster/plan', '{}'.padEnd(100_001))).statusCode).toBe(429)
  expect((await post('/v1/batch', { ops: [put({})] })).statusCode).toBe(200)
  gate.resolve()
  await held
  expect((await post('/v1/batch', large)).statusCode).toBe(200)
})

test('slow decodings take one event loop iteration each, the smallest first, and not for a client that has left', async () => {
  let nowMs = 0
  const now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => now.mockRestore())
  const decoder = new Decoder(0)
  const decoded: number[] = []
  for (const bytes of [4, 3, 2, 1]) {
    const decode = (): void => {
      nowMs += DECODING_SLICE_MS
      decoded.push(bytes)
    }
    decoder.run(bytes, { presence: bytes === 2 ? 'gone' : 'connected', operations: 0 }, decode).catch(() => {})
  }
  for (const expected of [[4], [4, 1], [4, 1, 3]]) {
    expect(decoded).toEqual(expected)
    await setImmediate()
  }
})
