// Requests that are refused by their head alone, over a real socket: the client gets a problem, and nothing is stored.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole, statusOf } from './exchange.ts'
import { startNode, type TestNode } from './in-memory-node.ts'

let node: TestNode
let server: HttpServer

beforeEach(async () => {
  node = await startNode()
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits: { valueBytesMax: 4096 } })
})
afterEach(async () => await server.close())

/** The same key, plain and percent-encoded. */
const KEYS = ['/v1/kv/b/k', '/v1/kv/b/%6b']

const send = (method: string, target: string, headers: readonly string[], body = ''): Promise<string> =>
  exchange(server.port, [`${method} ${target} HTTP/1.1`, ...headers, '', body].join('\r\n'), isWhole)

const statusAndCode = (text: string): unknown[] => {
  expect(text).toMatch(/\r\ncontent-type: application\/problem\+json\r\n/i)
  return [statusOf(text), (JSON.parse(bodyOf(text)) as Record<string, unknown>)['code']]
}

const receiptOf = (text: string): string | undefined => /\r\nquorate-receipt: ([^\r]*)\r\n/i.exec(text)?.[1]

test('a PUT with Content-Range is refused', async () => {
  for (const target of KEYS) {
    const headers = ['Host: x', 'Content-Range: bytes 0-0/5', 'Content-Length: 1']
    const text = await send('PUT', target, headers, 'x')
    expect(statusAndCode(text)).toEqual([400, 'bad-header'])
    expect(receiptOf(text)).toContain('required=0, replied=0')
  }
  expect(node.asked).toEqual([])
  expect(statusOf(await send('GET', KEYS[0] as string, ['Host: x', 'Content-Range: bytes 0-0/5']))).toBe(404)
})

test('a Content-Encoding is refused unless it is a known one on a value', async () => {
  for (const target of [...KEYS, '/v1/buckets/b', '/v1/dev/links']) {
    for (const coding of ['x', 'gzip, x', '"identity"', ...(KEYS.includes(target) ? [] : ['gzip', 'identity, br'])]) {
      const headers = ['Host: x', `Content-Encoding: ${coding}`, 'Content-Type: application/json', 'Content-Length: 2']
      const text = await send('PUT', target, headers, '{}')
      expect(statusAndCode(text), `${target} ${coding}`).toEqual([415, 'unsupported-encoding'])
      expect(text).toContain(`\r\naccept-encoding: ${KEYS.includes(target) ? 'gzip, br' : 'identity\r\n'}`)
      if (KEYS.includes(target)) expect(receiptOf(text)).toContain('required=0')
    }
  }
  expect(node.asked).toEqual([])
  for (const target of KEYS) {
    for (const coding of ['identity', 'Identity', '', 'identity, identity'])
      expect(
        statusOf(await send('PUT', target, ['Host: x', `Content-Encoding: ${coding}`, 'Content-Length: 1'], 'x')),
      ).toBeLessThan(300)
  }
})

test('a transfer coding other than chunked is refused, and the connection is closed', async () => {
  for (const target of [...KEYS, '/v1/buckets/b']) {
    for (const method of ['PUT', 'GET', 'DELETE']) {
      const headers = ['Host: x', 'Transfer-Encoding: gzip, chunked']
      // This reads until the server closes the connection.
      const text = await exchange(
        server.port,
        [`${method} ${target} HTTP/1.1`, ...headers, '', '1\r\nx\r\n0\r\n\r\n'].join('\r\n'),
      )
      expect(statusAndCode(text), `${method} ${target}`).toEqual([501, 'unsupported-transfer-coding'])
      expect(text).toMatch(/\r\nconnection: close\r\n/i)
    }
  }
  expect(node.asked).toEqual([])
  const chunked = ['Host: x', 'Transfer-Encoding: Chunked']
  expect(statusOf(await send('PUT', KEYS[0] as string, chunked, '1\r\nx\r\n0\r\n\r\n'))).toBe(201)
})

test('Host must be one valid host, or empty', async () => {
  for (const target of [...KEYS, '/v1/cluster', '/nowhere']) {
    for (const hosts of [
      ['Host: a', 'Host: b'],
      ['Host: a', 'Host: a'],
      ['Host: a b/c'],
      ['Host: a/b'],
      ['Host: a:1:2'],
      ['Host: u@a'],
      ['Host: a:x'],
      ['Host: a%zz'],
      ['Host: [::1'],
      [],
    ]) {
      const text = await send('GET', target, hosts)
      expect(statusAndCode(text), `${target} ${hosts.join(' + ')}`).toEqual([400, 'bad-request'])
      if (KEYS.includes(target)) expect(receiptOf(text)).toContain('required=0')
    }
    const status = KEYS.includes(target) || target === '/nowhere' ? 404 : 200
    for (const host of ['', 'a', 'a.b-c_d:80', '127.0.0.1:7480', '[::1]:7480', '[fe80::1%25eth0]', 'a%20b', 'a:'])
      expect(statusOf(await send('GET', target, [`Host: ${host}`])), host).toBe(status)
  }
})

test('a query that is not UTF-8 is refused, for a key as for a listing', async () => {
  for (const target of ['/v1/kv/b/k', '/v1/kv/b', '/v1/cluster', '/v1/buckets/b']) {
    for (const query of ['x=%', 'x=%ff', '%e2%82=1'])
      expect(statusAndCode(await send('GET', `${target}?${query}`, ['Host: x'])), target).toEqual([400, 'bad-url'])
    expect(statusOf(await send('GET', `${target}?x=%25`, ['Host: x']))).not.toBe(400)
  }
  expect(receiptOf(await send('GET', '/v1/kv/b/k?x=%', ['Host: x']))).toContain('required=0')
})

test('refusing an Expect: 100-continue request closes the connection', async () => {
  for (const more of ['Content-Length: 9999', 'Content-Encoding: x\r\nContent-Length: 9']) {
    const head = `PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n${more}\r\n\r\n`
    const text = await exchange(server.port, head)
    expect([413, 415]).toContain(statusOf(text))
    expect(text).toMatch(/\r\nconnection: close\r\n/i)
    expect(receiptOf(text)).toContain('required=0')
  }
})

test('refusals for a key carry a receipt even if no route handled the request', async () => {
  const teapot = await send('PUT', '/v1/kv/b/k', ['Host: x', 'Expect: tea', 'Content-Length: 1'], 'x')
  expect(statusAndCode(teapot)).toEqual([417, 'expectation-failed'])
  expect(receiptOf(teapot)).toContain('n=1, required=0, replied=0')
  for (const target of [...KEYS, '/v1/kv/b/k?x=1', 'http://x/v1/kv/b/k', '/v1/%6Bv/b/k', '/%761/kv/b/%6b']) {
    const text = await send('POST', target, ['Host: x', 'Content-Length: 1'], 'x')
    expect(statusAndCode(text)).toEqual([405, 'method-not-allowed'])
    expect(text).toMatch(/\r\nallow: DELETE, GET, HEAD, PUT\r\n/i)
    expect(receiptOf(text), target).toContain('n=1, required=0, replied=0')
  }
  for (const target of ['/v1/kv/b/..', '/v1/kv/b/%ff', '/v1/%6Bv/b/%ff', `/v1/kv/b/${'k'.repeat(1025)}`])
    expect(receiptOf(await send('POST', target, ['Host: x'])), target).toContain('n=0, required=0, replied=0')
  for (const target of ['/v1/cluster', '/v1/kv/b', '/v1/%256Bv/b/k', '/v1%2Fkv/b/k'])
    expect(receiptOf(await send('POST', target, ['Host: x'])), target).toBeUndefined()
})

test('responses that no route handled are counted in the metrics', async () => {
  const counted = async (status: string): Promise<number> => {
    const text = await send('GET', '/metrics', ['Host: x'])
    const line = `quorate_http_request_duration_seconds_count{method="*",route="none",class="${status}"} `
    return Number(
      text
        .split('\n')
        .find((one) => one.startsWith(line))
        ?.slice(line.length) ?? 0,
    )
  }
  const requests: [string, string, readonly string[]][] = [
    ['PUT', '/v1/kv/b/k', ['Host: x', 'Expect: tea', 'Content-Length: 0']],
    ['POST', '/v1/kv/b/k', ['Host: x']],
    ['GET', '/v1/kv/b/a b', ['Host: x']],
    ['GET', '/nowhere', ['Host: a b']],
    ['GET', '/v1/kv/b/k', ['Host: x', `A: ${'a'.repeat(40_000)}`]],
  ]
  for (const [i, [method, target, headers]] of requests.entries()) {
    expect(statusOf(await send(method, target, headers))).toBeGreaterThanOrEqual(400)
    expect(await counted('4xx'), `${method} ${target}`).toBe(i + 1)
  }
})

// A browser sends a bodiless POST without a preflight, so without this check any page could make a node leave.
test('a cross-site request may read, but not change anything', async () => {
  const changeMembers = vi.spyOn(node, 'changeMembers')
  const foreign = ['Host: localhost', 'Sec-Fetch-Site: cross-site', 'Content-Length: 0']
  for (const [method, target] of [
    ['POST', '/v1/cluster/leave'],
    ['DELETE', '/v1/kv/b/k'],
    ['PUT', '/v1/kv/b/k'],
    ['PUT', '/v1/kv/b/%6b'],
  ] as const)
    expect(statusAndCode(await send(method, target, foreign)), target).toEqual([400, 'bad-header'])
  expect([changeMembers.mock.calls, node.asked]).toEqual([[], []])
  expect(statusOf(await send('GET', '/healthz', foreign))).toBe(200)
  expect(
    statusOf(await send('PUT', '/v1/kv/b/k', ['Host: localhost', 'Sec-Fetch-Site: same-origin', 'Content-Length: 0'])),
  ).toBe(201)
})
