// The answers that a new user meets first say what happened, and their advice works.

import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, expect, test } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { startNode } from './in-memory-node.ts'

const node = await startNode({}, afterAll)
const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null })
afterAll(() => server.close())
const url = server.address

const put = (path: string, body: string, headers = {}) => fetch(url + path, { method: 'PUT', body, headers })
const detailOf = async (response: Response) => ((await response.json()) as { detail: string }).detail
const WAYS_OUT = /without seeing each other.*merged value.*Quorate-Context: latest.*conflict=lww/

test('the root shows a write and a read that work, and leads to the pages', async () => {
  const response = await fetch(url)
  expect([response.status, response.headers.get('content-type')]).toEqual([200, 'text/plain; charset=utf-8'])
  const welcome = await response.text()
  for (const page of ['/docs', '/console']) expect(welcome).toContain(url + page)
  const [, name = '', value, body = '', key = ''] = /-X PUT -H '(.*): (.*)' -d '(.*)' '(.*)'/.exec(welcome) ?? []
  for (const _ of [1, 2]) await put(key.replace(url, ''), body, { [name]: value })
  expect(welcome).toContain(`curl '${key}'`)
  expect(await (await fetch(key)).text()).toBe(body)
})

test('a read of siblings begins with why there are several values, and how to go on', async () => {
  for (const value of ['one', 'two']) await put('/v1/kv/b/twice', value)
  const response = await fetch(`${url}/v1/kv/b/twice`)
  const listing = (await response.json()) as { detail: string }
  expect([response.status, Object.keys(listing)]).toEqual([300, ['detail', 'context', 'siblings']])
  expect(listing.detail).toMatch(WAYS_OUT)
})

test('the refusal of too many siblings has the same ways out', async () => {
  let response = await put('/v1/kv/b/often', 'v')
  while (response.ok) response = await put('/v1/kv/b/often', 'v')
  expect(await detailOf(response)).toMatch(WAYS_OUT)
  expect((await put('/v1/kv/b/often', 'v', { 'quorate-context': 'latest' })).status).toBe(204)
})

test.each(['', 'null', 'None'])('the context "%s" is called empty', async (context) => {
  const response = await put('/v1/kv/b/new', 'v', { 'quorate-context': context })
  expect(response.status).toBe(400)
  expect(await detailOf(response)).toMatch(/^Quorate-Context is empty.*a new key needs none/)
})

test.each(['Quorate-Context', 'If-Match'])('a carriage return in %s is named, with its header', async (header) => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  socket.end(`PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n${header}: AAAA\r\r\nContent-Length: 0\r\n\r\n`)
  expect(await text(socket)).toMatch(new RegExp(`^HTTP/1.1 400.*the header ${header} has a carriage return`, 's'))
})

test('a batch names the same slips', async () => {
  const ops = ['', 'AAAA\r'].map((context) => ({ op: 'put', bucket: 'b', key: 'k', text: 'v', context }))
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${url}/v1/batch`, { method: 'POST', headers, body: JSON.stringify({ ops }) })
  expect(await response.text()).toMatch(/is empty.*carriage return/)
})

test('a read of a bucket’s settings honours its conditions', async () => {
  const statusWith = async (headers: Record<string, string>) =>
    (await fetch(`${url}/v1/buckets/tags`, { headers })).status
  expect([await statusWith({ 'if-match': '*' }), await statusWith({ 'if-none-match': '*' })]).toEqual([412, 200])
  const etag = (await put('/v1/buckets/tags', '{}', { 'content-type': 'application/json' })).headers.get('etag')!
  const cases = [
    [{ 'if-none-match': `"other", W/${etag}` }, 304],
    [{ 'if-none-match': '*' }, 304],
    [{ 'if-none-match': '"other"' }, 200],
    [{ 'if-match': etag }, 200],
    [{ 'if-match': `W/${etag}` }, 412],
    [{ 'if-match': '"other"', 'if-none-match': etag }, 412],
    [{ 'if-none-match': 'unquoted' }, 400],
  ] as const
  for (const [headers, status] of cases) expect(await statusWith(headers), JSON.stringify(headers)).toBe(status)
})
