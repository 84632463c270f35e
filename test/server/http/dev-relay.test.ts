// The relay of dev mode: where it sends a request, what it returns, and what it refuses.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { afterAll, afterEach, beforeEach, expect, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { ANSWER_BYTES_MAX } from '../../../src/server/http/routes/member-ports.ts'
import { startCluster, startNode } from './in-memory-node.ts'

const READ = { method: 'GET', bucket: 'b', key: 'k' }

let app: FastifyInstance
let received: IncomingMessage[]
let respond: (response: ServerResponse) => void
const member = createServer((request, response) => {
  received.push(request)
  respond(response)
})

await once(member.listen(0, '127.0.0.1'), 'listening')
const clientAddress = `127.0.0.1:${(member.address() as AddressInfo).port}`
const [node] = await startCluster({ clientAddress }, afterAll)

beforeEach(async () => {
  received = []
  respond = (response) => response.end()
  app = await buildHttpApp({ node, logger: null })
})
afterEach(async () => await app.close())
afterAll(async () => {
  member.closeAllConnections()
  await once(member.close(), 'close')
})

async function relay(to: string, payload: object, headers = {}): Promise<Record<string, unknown>> {
  return (await app.inject({ method: 'POST', url: `/v1/dev/relay/${to}`, payload, headers })).json()
}

test('a request goes to the member’s client port, and its response comes back inside JSON', async () => {
  respond = (response) => response.writeHead(302, { location: '/other', 'content-type': 'text/html' }).end('<p>')
  const put = { method: 'PUT', bucket: 'a/b', key: '../c?d', text: 'x', w: 'all', sloppy: false, context: 'latest' }
  const answer = await relay('node-1', put, { authorization: 'Bearer t' })
  expect(answer).toEqual({ status: 302, headers: { 'content-type': 'text/html' }, text: '<p>', truncated: false })
  expect(received.map(({ method, url }) => `${method} ${url}`)).toEqual(['PUT /v1/kv/a%2Fb/..%2Fc%3Fd?explain=1'])
  expect(received[0]?.headers).toMatchObject({
    authorization: 'Bearer t',
    'quorate-w': 'all',
    'quorate-sloppy': 'false',
  })
})

test('it refuses other targets, other pages and bad input without sending anything', async () => {
  expect(await relay(clientAddress, READ)).toMatchObject({ code: 'unknown-member' })
  expect(await relay('node-1', { ...READ, path: '/metrics' })).toMatchObject({ code: 'unknown-property' })
  expect(await relay('node-1', { ...READ, key: '..' })).toMatchObject({ code: 'bad-key' })
  expect(await relay('node-1', { ...READ, context: 'a\r\nb: c' })).toMatchObject({ code: 'bad-body' })
  expect(await relay('node-1', READ, { origin: 'http://elsewhere.example' })).toMatchObject({ code: 'cross-origin' })
  expect(received).toEqual([])
})

test('a long response is cut, and a member that does not answer is a 503', async () => {
  respond = (response) => response.end('x'.repeat(2 * ANSWER_BYTES_MAX))
  expect(await relay('node-1', READ)).toMatchObject({ text: 'x'.repeat(ANSWER_BYTES_MAX), truncated: true })
  respond = (response) => response.destroy()
  expect(await relay('node-1', { ...READ, method: 'DELETE' })).toMatchObject({
    code: 'members-unreachable',
    outcome: 'unknown',
  })
})

test('at most 64 requests are relayed at a time', async () => {
  const held: ServerResponse[] = []
  respond = (response) => held.push(response)
  const running = Array.from({ length: 64 }, () => relay('node-1', READ))
  await until('all have arrived', () => held.length === 64, 20_000)
  expect(await relay('node-1', READ)).toMatchObject({ code: 'overloaded' })
  for (const response of held) response.end()
  await Promise.all(running)
})

test('the route does not exist outside dev mode', async () => {
  const plain = await buildHttpApp({ node: await startNode({ dev: false }), logger: null })
  const answer = await plain.inject({ method: 'POST', url: '/v1/dev/relay/node-1', payload: READ })
  expect(answer.json()).toMatchObject({ code: 'unknown-route' })
  await plain.close()
})
