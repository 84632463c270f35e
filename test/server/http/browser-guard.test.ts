// A web page cannot use a visitor's browser to change a node (CSRF) or to reach it under a rebound DNS name.

import { afterEach, describe, expect, type MockInstance, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { bodyOf, exchange, isWhole, statusOf } from './exchange.ts'
import { startNode, type TestNode } from './in-memory-node.ts'

const BROWSER = 'User-Agent: Mozilla/5.0 (X11; Linux x86_64)'
const OWN = 'Host: 127.0.0.1:7480'

let node: TestNode
let changeMembers: MockInstance<TestNode['changeMembers']>
let setLinks: MockInstance<() => void>
let server: HttpServer | undefined

async function start(allowedHosts: readonly string[] = []): Promise<void> {
  node = await startNode()
  changeMembers = vi.spyOn(node, 'changeMembers')
  vi.spyOn(node, 'devLinks', 'get').mockReturnValue((setLinks = vi.fn<() => void>()))
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, allowedHosts })
}
afterEach(async () => {
  await server?.close(0)
  server = undefined
})

/** "ok", or the problem's code. */
async function send(request: string, ...headers: readonly string[]): Promise<string> {
  const head = [`${request} HTTP/1.1`, ...headers, 'Content-Length: 0', '', ''].join('\r\n')
  const answer = await exchange(server?.port ?? 0, head, isWhole)
  return statusOf(answer) < 300 ? 'ok' : (JSON.parse(bodyOf(answer)) as { code: string }).code
}

describe('Origin', () => {
  const CHANGES = [
    'PUT /v1/kv/b/k',
    'PUT /v1/kv/b/%6b',
    'DELETE /v1/kv/b/k',
    'POST /v1/cluster/leave',
    'POST /v1/repair',
    'PUT /v1/buckets/b',
    'PATCH /v1/cluster/members/node-1',
    'PUT /v1/dev/links',
    'PUT /v1/dev/repair',
  ]

  test.for([
    ['Origin: http://other.test'],
    ['Origin: http://127.0.0.1:8080'],
    ['Origin: http://127.0.0.1'],
    ['Origin: http://127.0.0.1:7480.other.test'],
    ['Origin: null'],
    ['Origin: null', 'Sec-Fetch-Site: same-origin'],
    ['Origin: '],
    ['Sec-Fetch-Site: same-site'],
  ])('a request with %s changes nothing', async (headers) => {
    await start()
    for (const change of CHANGES) expect(await send(change, OWN, ...headers), change).toBe('cross-origin')
    expect([node.asked, changeMembers.mock.calls, setLinks.mock.calls, node.listBuckets()]).toEqual([[], [], [], []])
    expect(await send('GET /v1/cluster', OWN, ...headers)).toBe('ok')
  })

  test.for([
    [OWN, 'Origin: http://127.0.0.1:7480'],
    ['Host: [::1]:7480', 'Origin: http://[::1]:7480'],
    ['Host: LocalHost:80', 'Origin: http://localhost'],
    [OWN, 'Origin: https://proxy.test', 'Sec-Fetch-Site: same-origin'],
    [OWN, 'Origin: http://proxy.test:81', 'X-Forwarded-Host: proxy.test:81'],
  ])('the same origin may write: %s, %s', async (headers) => {
    await start()
    const answers: string[] = []
    for (const change of CHANGES.slice(0, 5)) answers.push(await send(change, BROWSER, ...headers))
    // The request to leave reaches the node, which refuses it because it is the last member.
    expect(answers).toEqual(['ok', 'ok', 'ok', 'quorum-at-risk', 'ok'])
  })
})

describe('Host', () => {
  test.for([
    [BROWSER],
    ['Origin: http://rebound.test:7480'],
    ['Sec-Fetch-Site: same-origin'],
    ['User-Agent: curl/8', 'Accept-Language: en', 'Accept-Encoding: gzip, deflate'],
  ])('a browser identified by %s is refused under an unlisted host name', async (headers) => {
    await start()
    for (const request of ['GET /v1/kv/b/k', 'PUT /v1/kv/b/k', 'GET /v1/cluster', 'POST /v1/cluster/leave'])
      expect(await send(request, 'Host: rebound.test:7480', ...headers), request).toBe('host-not-allowed')
    expect([node.asked, changeMembers.mock.calls]).toEqual([[], []])
  })

  test.for([
    ['User-Agent: curl/8'],
    ['User-Agent: node', 'Sec-Fetch-Mode: cors', 'Accept-Language: *', 'Accept-Encoding: gzip, deflate'],
    ['User-Agent: Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4.0'],
  ])('a client with %s may use any name, and that does not admit a browser', async (headers) => {
    await start()
    expect(await send('PUT /v1/kv/b/k', 'Host: any.test', ...headers)).toBe('ok')
    expect(await send('GET /v1/kv/b/k', 'Host: any.test', BROWSER)).toBe('host-not-allowed')
  })

  test('a browser may use localhost, addresses and the allowed names', async () => {
    await start(['DB.test', '*.lab.test'])
    for (const host of ['localhost:1', 'a.localhost', '127.0.0.1', '[::1]:1', 'db.test:1', 'db.test.', 'a.lab.test'])
      expect(await send('GET /healthz', `Host: ${host}`, BROWSER), host).toBe('ok')
    for (const host of ['localhost.other.test', '127.0.0.1.other.test', 'a.db.test', 'xlab.test', 'xlocalhost'])
      expect(await send('GET /healthz', `Host: ${host}`, BROWSER), host).toBe('host-not-allowed')
  })
})

test('every response that shows or revalidates a value is sandboxed', async () => {
  const app = await buildHttpApp({ node: await startNode(), logger: null })
  const url = '/v1/kv/b/page'
  const headers = { 'content-type': 'text/html', prefer: 'return=representation' }
  const put = { method: 'PUT', url, headers, payload: '<script></script>' } as const
  const first = await app.inject(put)
  const answers = [
    first,
    await app.inject(url),
    await app.inject({ method: 'HEAD', url }),
    await app.inject({ url, headers: { 'if-none-match': String(first.headers.etag) } }),
    await app.inject({ url, headers: { 'if-none-match': '*' } }),
    await app.inject(put),
    await app.inject(url),
    await app.inject(`${url}?sibling=${String(first.headers['quorate-version'])}`),
  ]
  await app.close()
  expect(answers.map(({ statusCode }) => statusCode)).toEqual([200, 200, 200, 304, 304, 200, 300, 200])
  for (const answer of answers) {
    expect(answer.headers['x-content-type-options']).toBe('nosniff')
    expect(answer.headers['content-security-policy']).toMatch(/^sandbox; default-src 'none'/)
  }
})
