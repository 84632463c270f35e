// Request options in every spelling, as headers and as query parameters, and the names that only look like ours.

import type { FastifyInstance, InjectOptions } from 'fastify'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parseDuration } from '../../../src/support/config/units.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { parseDurationMs } from '../../../src/server/http/option-values.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole } from './exchange.ts'
import { startNode } from './in-memory-node.ts'

const KEY = '/v1/kv/b/k'
const node = await startNode({}, afterAll)
let app: FastifyInstance
beforeAll(async () => {
  app = await buildHttpApp({ node, logger: null })
})
afterAll(async () => await app.close())

type Method = NonNullable<InjectOptions['method']>

/** The options that reached the coordinator, or the problem if none did. */
async function outcome(method: Method, url: string, headers: Record<string, string> = {}): Promise<object> {
  node.asked.length = 0
  const answer = await app.inject({ method, url, headers })
  return node.asked[0] ?? answer.json<object>()
}

test.for([
  ['w', 'ALL', { w: 'all' }],
  ['w', '3', { w: 3 }],
  ['r', 'Quorum', { r: 'quorum' }],
  ...['?1', 'true', 'TRUE', '1'].map((text) => ['sloppy', text, { sloppy: true }] as const),
  ...['?0', 'false', 'False', '0'].map((text) => ['sloppy', text, { sloppy: false }] as const),
  ['timeout', '250', { timeoutMs: 250 }],
  ['timeout', '1.5s', { timeoutMs: 1500 }],
  ['timeout', '1m', { timeoutMs: 60_000 }],
  ['ttl', '1.5', { ttlMs: 1500 }],
  ['ttl', '500ms', { ttlMs: 500 }],
  ['ttl', '60S', { ttlMs: 60_000 }],
  ['ttl', '7d', { ttlMs: 604_800_000 }],
  ['ttl', 'None', { ttlMs: null }],
] as const)('%s=%s works as a header and as a query parameter', async ([name, text, options]) => {
  expect(await outcome('PUT', KEY, { [`quorate-${name}`]: text })).toMatchObject(options)
  expect(await outcome('PUT', `${KEY}?${name}=${text}`)).toMatchObject(options)
})

test.for([
  ['w', 'most'],
  ['w', ''],
  ['sloppy', 'maybe'],
  ['timeout', '2m'],
  ['timeout', 'none'],
  ['ttl', '0s'],
  ['ttl', '5x'],
  ['ttl', '36526d'],
] as const)('%s=%s is refused, with the name and what was given', async ([name, text]) => {
  const detail = expect.stringMatching(new RegExp(`${name} must be .*\\(got "${text}"\\)$`)) as string
  expect(await outcome('PUT', KEY, { [`quorate-${name}`]: text })).toMatchObject({ code: 'bad-header', detail })
  expect(await outcome('PUT', `${KEY}?${name}=${text}`)).toMatchObject({ code: 'bad-query', detail })
})

test('reads, deletes and listings take their options from the query', async () => {
  for (const method of ['GET', 'HEAD', 'DELETE'] as const) {
    const asked = await outcome(method, `${KEY}?r=ONE&w=2&sloppy=false&timeout=2s&explain=true`)
    expect(asked).toMatchObject({ r: 'one', w: 2, sloppy: false, timeoutMs: 2000, explain: true })
  }
  expect(await outcome('GET', '/v1/kv/b?r=all&timeout=2s')).toMatchObject({ r: 'all', timeoutMs: 2000 })
  expect(await outcome('GET', '/v1/kv/b?sloppy=x')).toMatchObject({ code: 'bad-query' })
  expect(await outcome('GET', `${KEY}?r=0`)).toMatchObject({ code: 'bad-quorum' })
})

test('a parameter must agree with its header in meaning, not in spelling', async () => {
  const headers = { 'quorate-ttl': '60', 'quorate-sloppy': '?0', 'quorate-w': 'all' }
  expect(await outcome('PUT', `${KEY}?ttl=1m&sloppy=false&w=ALL`, headers)).toMatchObject({ ttlMs: 60_000 })
  const detail = expect.stringContaining('contradicts') as string
  for (const query of ['ttl=61', 'ttl=none', 'sloppy=1', 'w=1'])
    expect(await outcome('PUT', `${KEY}?${query}`, headers), query).toMatchObject({ status: 400, detail })
  expect(await outcome('PUT', `${KEY}?ttl=5`, { 'quorate-ttl': 'none' })).toMatchObject({ detail })
  expect(await outcome('PUT', `${KEY}?w=1&w=2`)).toMatchObject({
    detail: 'w is given 2 times in the query; give it once',
  })
})

test('durations have the units of the settings', () => {
  for (const unit of ['ms', 'sec', 'm', 'hours', 'd', 'w'])
    expect(parseDurationMs(`2${unit}`), unit).toBe(parseDuration(`2${unit}`))
})

describe('misspelled names', () => {
  test.for([
    ['GET', '/v1/kv/b?prefx=a', 'prefix'],
    ['GET', '/v1/kv/b?Prefix=a', 'prefix'],
    ['GET', '/v1/kv/b?limti=1', 'limit'],
    ['GET', '/v1/kv/b?curser=a', 'cursor'],
    ['GET', '/v1/kv/b?reverse=true', 'order'],
    ['GET', '/v1/kv/b?Since=a', 'cursor'],
    ['GET', '/v1/changes/b?since=a', 'cursor'],
    ['GET', `${KEY}?siblings=a`, 'sibling'],
    ['GET', `${KEY}?timeout_ms=5`, 'timeout'],
    ['DELETE', `${KEY}?slopy=0`, 'sloppy'],
    ['PUT', `${KEY}?TTL=5`, 'ttl'],
    ['PUT', `${KEY}?quorate-w=3`, 'w'],
  ] as const)('%s %s is refused, naming %s', async ([method, url, nearest]) => {
    const detail = expect.stringContaining(`did you mean ${nearest}?`) as string
    expect(await outcome(method, url)).toMatchObject({ status: 400, code: 'bad-query', detail })
  })

  test('other parameters are ignored', async () => {
    const query = '_=1&_r=2&t=3&v=4&tll=5&time=6&timestamp=7&plain=8&prefer=9&utm_source=a&utm_source=b'
    for (const url of [KEY, '/v1/kv/b'])
      expect(await outcome('GET', `${url}?${query}`)).toMatchObject({ bucket: 'b', timeoutMs: 5000 })
  })

  test.for([
    ['quorate-tll', 'Quorate-TTL'],
    ['x-quorate-w', 'Quorate-W'],
    ['quorate_ttl', 'Quorate-TTL'],
    ['quorate-contxt', 'Quorate-Context'],
    ['quorate-timeout-ms', 'Quorate-Timeout'],
    ['x-quorate-meta-owner', 'Quorate-Meta-owner'],
    ['quorate-meta', 'Quorate-Meta-<name>'],
    ['quorate-idempotency-key', 'Idempotency-Key'],
    ['quorate-expire', 'Quorate-Expires'],
    ['quorate-versions', 'Quorate-Version, which has no effect in a request'],
  ] as const)('the header %s is refused on every route, naming %s', async ([name, nearest]) => {
    const detail = expect.stringContaining(`nearest valid name is ${nearest}`) as string
    for (const url of [KEY, '/v1/kv/b', '/v1/buckets/b', '/v1/cluster'])
      expect(await outcome('GET', url, { [name]: '1' })).toMatchObject({ code: 'bad-header', detail })
  })

  test('an unknown header is refused over a real connection too', async () => {
    const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null })
    const put = `PUT ${KEY} HTTP/1.1\r\nHost: x\r\nQuorate-TLL: 5\r\nContent-Length: 0\r\n\r\n`
    const answer = await exchange(server.port, put, isWhole)
    await server.close(0)
    expect(JSON.parse(bodyOf(answer))).toMatchObject({ status: 400, nearest: 'Quorate-TTL' })
  })

  test('the headers of a response may be sent back', async () => {
    await app.inject({ method: 'PUT', url: '/v1/kv/b/echo?ttl=9', headers: { 'quorate-meta-a': 'b' } })
    const { headers } = await app.inject('/v1/kv/b/echo?explain=1')
    const ours = Object.entries(headers).filter(([name]) => name.startsWith('quorate-'))
    expect(ours).toHaveLength(9)
    const echoed = Object.fromEntries(ours.map(([name, value]) => [name, String(value)]))
    expect(await outcome('PUT', '/v1/kv/b/echo', { ...echoed, 'x-request-id': '1' })).toMatchObject({ key: 'echo' })
  })
})

test('Quorate-Deadline shortens the timeout, and refuses a request that arrives after it', async () => {
  const withDeadline = (ms: number | string): Promise<object> =>
    outcome('PUT', `${KEY}?timeout=60s`, { 'quorate-deadline': String(ms) })
  const nowMs = Math.floor(node.nowMs())
  expect(await withDeadline(nowMs + 3_600_000)).toMatchObject({ timeoutMs: 60_000 })
  expect(await withDeadline(nowMs + 30_000)).toSatisfy(({ timeoutMs }: { timeoutMs: number }) => timeoutMs <= 30_000)
  const refusal = { status: 503, code: 'deadline-passed', outcome: 'not-applied', nowMs: expect.any(Number) as number }
  expect(await withDeadline(nowMs - 1)).toMatchObject(refusal)
  expect(await withDeadline('soon')).toMatchObject({ code: 'bad-header' })
})
