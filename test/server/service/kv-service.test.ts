// The service without any front end: what it rejects never reaches the coordinator.

import { beforeEach, expect, test, vi } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Content } from '../../../src/core/causality/version.ts'
import { ANONYMOUS } from '../../../src/server/service/access-control.ts'
import { KvService } from '../../../src/server/service/kv-service.ts'
import type { ListRequest, PutRequest, RejectReason } from '../../../src/server/service/requests.ts'
import { RECEIPT, startNode, type TestNode } from '../http/in-memory-node.ts'

const A_TOKEN: unknown = expect.any(String)
const KEY = { principal: ANONYMOUS, bucket: 'b', key: 'k' }
const content = (more: Partial<Content> = {}): Content => ({
  contentType: 'text/plain',
  meta: [],
  bytes: Buffer.from('v'),
  ...more,
})

let node: TestNode
let service: KvService
beforeEach(async () => {
  node = await startNode()
  service = new KvService(node, { valueBytesMax: 10, metaBytesMax: 8 })
})

async function put(more: Partial<PutRequest> = {}): Promise<string> {
  const outcome = await service.call('put', { ...KEY, content: content(), ...more })
  if (outcome.type !== 'stored' || outcome.context === null) throw new Error(`not stored: ${JSON.stringify(outcome)}`)
  return outcome.context
}

test('the token of a read supersedes the siblings that it saw', async () => {
  await put()
  await put()
  const read = await service.call('get', KEY)
  if (read.type !== 'found') throw new Error(read.type)
  expect(read.versions).toHaveLength(2)
  const context = await put({ context: read.context })
  expect(await service.call('get', { ...KEY, context })).toMatchObject({ type: 'found', versions: { length: 1 } })
  expect(await service.call('delete', { ...KEY, context })).toMatchObject({ type: 'deleted', context: A_TOKEN })
  expect(await service.call('get', KEY)).toMatchObject({ type: 'not-found', context: A_TOKEN })
  expect(await service.call('get', { ...KEY, key: 'other' })).toMatchObject({ type: 'not-found', context: null })
})

test('undefined options stay absent, and the defaults are filled in', async () => {
  await service.call('get', { ...KEY, r: undefined, sloppy: undefined, explain: undefined })
  await service.call('list', { principal: ANONYMOUS, bucket: 'b', cursor: '' })
  expect(node.asked).toStrictEqual([
    { bucket: 'b', prefix: '', limit: 100, cursor: null, timeoutMs: 5000 },
    { bucket: 'b', key: 'k', timeoutMs: 5000, trace: null },
  ])
})

test.each<[string, Partial<PutRequest>, RejectReason]>([
  ['an empty key', { key: '' }, 'bad-name'],
  ['the bucket ".."', { bucket: '..' }, 'bad-name'],
  ['a lone surrogate', { key: '\ud800' }, 'bad-name'],
  ['a bucket of 256 bytes', { bucket: 'é'.repeat(128) }, 'name-too-long'],
  ['a key of 1025 bytes', { key: 'k'.repeat(1025) }, 'name-too-long'],
  ['a timeout of 0', { timeoutMs: 0 }, 'bad-option'],
  ['a timeout over a minute', { timeoutMs: 60_001 }, 'bad-option'],
  ['a malformed context', { context: 'x' }, 'bad-context'],
])('every operation on a key rejects %s', async (_, more, reason) => {
  const request = { ...KEY, content: content(), ...more }
  for (const outcome of [
    await service.call('get', request),
    await service.call('put', request),
    await service.call('delete', request),
  ])
    expect(outcome).toMatchObject({ type: 'rejected', reason })
  expect(node.asked).toEqual([])
})

test.each<[string, Partial<PutRequest>, RejectReason]>([
  ['a large value', { content: content({ bytes: Buffer.alloc(11) }) }, 'value-too-large'],
  ['large metadata', { content: content({ meta: [['name', 'value']] }) }, 'metadata-too-large'],
  ['a space in a metadata name', { content: content({ meta: [['a b', '']] }) }, 'bad-metadata'],
  ['a line break in a metadata value', { content: content({ meta: [['a', '\n']] }) }, 'bad-metadata'],
  ['a line break in the content type', { content: content({ contentType: 'a\r\nb' }) }, 'bad-metadata'],
  ['a TTL of 0', { ttlMs: 0 }, 'bad-option'],
  ['a TTL that is not a number', { ttlMs: NaN }, 'bad-option'],
  ['a long idempotency key', { idempotencyKey: 'i'.repeat(65) }, 'bad-option'],
])('put rejects %s', async (_, more, reason) => {
  expect(await service.call('put', { ...KEY, content: content(), ...more })).toMatchObject({ type: 'rejected', reason })
  expect(node.asked).toEqual([])
})

test('put accepts what is exactly at each limit', async () => {
  await put({
    bucket: 'b'.repeat(255),
    key: 'é'.repeat(512),
    content: content({ bytes: Buffer.alloc(10), meta: [['name', 'four']] }),
    timeoutMs: 60_000,
    ttlMs: 3_155_760_000_000,
    idempotencyKey: 'i'.repeat(64),
  })
  expect(node.asked).toHaveLength(1)
})

test.each<[Partial<ListRequest>, object]>([
  [{ bucket: '' }, { reason: 'bad-name' }],
  [{ prefix: 'p'.repeat(1025) }, { reason: 'name-too-long' }],
  [{ limit: 1001 }, { reason: 'bad-option' }],
  [{ cursor: '0'.repeat(8193) }, { type: 'bad-cursor' }],
])('list rejects bad request %#', async (more, expected) => {
  expect(await service.call('list', { bucket: 'b', ...more })).toMatchObject(expected)
  expect(node.asked).toEqual([])
})

test('a token is valid only for its key, and `latest` only on writes', async () => {
  const context = await put()
  expect(await service.call('delete', { ...KEY, key: 'other', context })).toMatchObject({ reason: 'bad-context' })
  expect(await service.call('get', { ...KEY, context: 'latest' })).toMatchObject({ reason: 'bad-context' })
  await put({ context: 'latest' })
  expect(node.asked[0]).toMatchObject({ context: 'latest' })
})

test('a draining node serves only what arrived before the drain', async () => {
  const notReady = { type: 'rejected', reason: 'not-ready', detail: 'this node is shutting down' }
  node.lifecycle.finish()
  expect(await service.call('get', KEY)).toEqual(notReady)
  expect(await service.call('list', { bucket: 'b' })).toEqual(notReady)
  expect(await service.call('get', { ...KEY, arrivedBeforeDrain: true })).toMatchObject({ type: 'not-found' })
  await node.lifecycle.stop()
  expect(await service.call('get', { ...KEY, arrivedBeforeDrain: true })).toEqual(notReady)
})

test('a context that is too large to seal fails a read but not a write', async () => {
  const seen = DotSet.empty()
  for (let i = 0; i < 1000; i++) seen.add({ actor: i.toString(16).padStart(16, 'a'), counter: 1 })
  const reported = { context: { seen, timestamp: 0, tokenTombstones: [] }, receipt: RECEIPT }
  vi.spyOn(node.coordinator, 'get').mockResolvedValue({ type: 'not-found', ...reported })
  const version = { actor: 'a'.repeat(16), counter: 1 }
  vi.spyOn(node.coordinator, 'put').mockResolvedValue({
    type: 'stored',
    created: true,
    version,
    siblings: 1,
    etag: null,
    ...reported,
  })
  expect(await service.call('get', KEY)).toEqual({ type: 'context-too-large', receipt: reported.receipt })
  expect(await service.call('put', { ...KEY, content: content() })).toMatchObject({ type: 'stored', context: null })
})
