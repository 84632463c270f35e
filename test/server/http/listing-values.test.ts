// Listings with values: pages are bounded in bytes, and no cursor skips a key.

import type { FastifyInstance } from 'fastify'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { PAGE_BYTES_MAX } from '../../../src/server/http/limits.ts'
import { RECEIPT, startNode, type TestNode } from './in-memory-node.ts'

interface Page {
  readonly keys: string[]
  readonly cursor: string | null
  readonly more: boolean
  readonly items: { readonly key: string; readonly siblings: { readonly text?: string }[] }[]
}

let node: TestNode
let app: FastifyInstance

beforeEach(async () => {
  node = await startNode()
  app = await buildHttpApp({ node, logger: null })
})
afterEach(async () => await app.close())

const put = (key: string, payload: string, headers: Record<string, string> = {}) =>
  app.inject({ method: 'PUT', url: `/v1/kv/b/${key}`, payload, headers })
const list = (cursor: string | null = '') => app.inject(`/v1/kv/b?values=true&cursor=${cursor}`)

test('an item has the context and the siblings that a GET returns', async () => {
  await put('k', 'a', { 'content-type': 'x/y', 'content-encoding': 'br', 'quorate-meta-a': 'b', 'quorate-ttl': '1h' })
  await put('k', 'b')
  const single = await app.inject('/v1/kv/b/k')
  const items = [{ key: 'k', etag: single.headers.etag, ...single.json<object>(), detail: undefined }]
  expect((await list()).json()).toEqual({ keys: ['k'], cursor: null, more: false, items })
  expect(node.asked[0]).toMatchObject({ key: 'k', sloppy: false })
  expect((await app.inject('/v1/kv/b?values=0')).json()).not.toHaveProperty('items')
  expect((await app.inject('/v1/kv/b?values=maybe')).statusCode).toBe(400)
})

test('pages are bounded in bytes as encoded, and together hold every key once', async () => {
  // A control character takes six bytes in JSON, so the value of k07 alone exceeds a page.
  const valueOf = (index: number): string => (index === 7 ? '\x01' : 'x').repeat(index % 3 === 1 ? 900_000 : 10)
  const keys = Array.from({ length: 40 }, (_, index) => `k${String(index).padStart(2, '0')}`)
  for (const [index, key] of keys.entries()) await put(key, valueOf(index))
  const items: Page['items'] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const answer = await list(cursor)
    const page: Page = answer.json<Page>()
    expect(page.keys).toEqual(page.items.map(({ key }) => key))
    expect(page.more).toBe(page.cursor !== null)
    if (page.items.length !== 1) expect(answer.rawPayload.length).toBeLessThan(PAGE_BYTES_MAX + 4096)
    items.push(...page.items)
    cursor = page.cursor
  }
  items.sort((a, b) => a.key.localeCompare(b.key))
  expect(items.map(({ key }) => key)).toEqual(keys)
  expect(items.every(({ siblings }, index) => siblings[0]?.text === valueOf(index))).toBe(true)
})

test('a page ends before a key that cannot be read, and leaves out one that is gone', async () => {
  for (const key of ['w', 'x', 'y', 'z']) await put(key, key)
  const [a, b, c, d] = (await list()).json<Page>().keys
  const { get, list: listKeys } = node.coordinator
  // The keys are read only if the replicas have not agreed on their values.
  vi.spyOn(node.coordinator, 'list').mockImplementation((options) => listKeys({ ...options, wantsValues: false }))
  const failing = vi.spyOn(node.coordinator, 'get').mockImplementation(async (options) => {
    if (options.key === b) await node.coordinator.delete({ bucket: 'b', key: b, timeoutMs: 5000 })
    return options.key === c ? { type: 'not-serving', detail: 'the disk failed', receipt: RECEIPT } : get(options)
  })
  const first = (await list()).json<Page>()
  expect(first).toMatchObject({ keys: [a], more: true })
  const failed = (await list(first.cursor)).json<{ cursorAfterKey: string }>()
  expect(failed).toMatchObject({ status: 503, key: c, cursor: first.cursor })
  expect((await list(failed.cursorAfterKey)).json()).toMatchObject({ keys: [d], more: false })
  failing.mockRestore()
  expect((await list(first.cursor)).json()).toMatchObject({ keys: [c, d], more: false })
})

test('a node without room for the first item answers 429', async () => {
  await app.close()
  app = await buildHttpApp({ node, logger: null, limits: { responseBytesMax: 1000, smallBodyBytesMax: 0 } })
  await put('a', 'x'.repeat(2000))
  const answer = await list()
  expect([answer.statusCode, answer.headers['retry-after']]).toEqual([429, '1'])
})

const order = () => app.inject({ method: 'PUT', url: '/v1/buckets/b', payload: { conflict: 'lww', ordered: true } })

test('a page that ends early has only the prefixes before its cursor', async () => {
  await order()
  for (const key of ['a%2F1', 'c%2F1', 'e%2F1', 'g%2F1']) await put(key, 'small')
  // A control character takes six bytes in JSON, so each of these fills a page.
  for (const key of ['b', 'd', 'f']) await put(key, '\x01'.repeat(900_000))
  const pages: unknown[] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const answer = await app.inject(`/v1/kv/b?values=true&delimiter=/&cursor=${cursor}`)
    const page: Page & { prefixes: string[] } = answer.json()
    expect(page.items.map(({ key }) => key)).toEqual(page.keys)
    pages.push([...page.keys, ...page.prefixes].sort().join(' '))
    cursor = page.cursor
  }
  expect(pages).toEqual(['a/ b c/', 'd e/', 'f g/'])
})

test('a delimiter has a limit, binds its cursors, and is refused where an order is', async () => {
  await order()
  for (const key of ['a%2F1', 'b']) await put(key, 'v')
  const ask = async (query: string) => (await app.inject(`/v1/kv/b?${query}`)).json<Record<string, string>>()
  expect(await ask('delimiter=-')).toEqual({ keys: ['a/1', 'b'], prefixes: [], cursor: null, more: false })
  expect(await ask('delimiter=&order=asc')).toEqual({ keys: ['a/1', 'b'], cursor: null, more: false })
  expect(await ask(`delimiter=${'x'.repeat(1025)}`)).toMatchObject({ code: 'key-too-long' })
  const { cursor } = await ask('delimiter=/&limit=1')
  for (const other of ['order=asc', 'delimiter=-'])
    expect(await ask(`${other}&cursor=${cursor}`)).toMatchObject({ code: 'bad-cursor' })
  for (const other of ['lines=true', 'snapshot=x'])
    expect((await ask(`delimiter=/&${other}`))['detail']).toMatch(/no order, start, end, delimiter/)
})
