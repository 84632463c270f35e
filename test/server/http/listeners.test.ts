// A host name with two loopback addresses yields one server.

import { once } from 'node:events'
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { listen } from '../../../src/server/http/connections/listeners.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { exchange, isWhole, statusOf } from './exchange.ts'
import { slowDown, startNode, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'

const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))
/** Linux answers on all of 127.0.0.0/8. */
const SECOND = hasIpv6 ? '::1' : '127.0.0.2'

vi.mock('node:dns/promises', () => ({
  lookup: () => Promise.resolve(['127.0.0.1', '127.0.0.1', SECOND].map((address) => ({ address }))),
}))

const PUT = 'PUT /v1/kv/b/slow HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx'
const GET = 'GET /v1/kv/b/slow HTTP/1.1\r\nHost: x\r\n\r\n'
const statuses = ({ text }: RawClient): string[] => text().match(/(?<=HTTP\/1\.1 )\d+/g) ?? []

describe.runIf(hasIpv6 || process.platform === 'linux')('on the second address of localhost', () => {
  let node: TestNode
  let gate: PromiseWithResolvers<void>
  let server: HttpServer
  const sockets: Socket[] = []
  const start = async (connectionsMax = 10): Promise<void> => {
    node = await startNode()
    gate = slowDown(node, 'put')
    server = await createHttpServer({ node, host: 'localhost', port: 0, logger: null, limits: { connectionsMax } })
  }
  const client = (sent: string): Promise<RawClient> => rawClient(server.port, sent, sockets, SECOND)
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy()
    await server.close(0)
  })

  test('pipelined requests run in order', async () => {
    await start()
    const both = await client(PUT + GET)
    await expect.poll(() => node.asked).toHaveLength(1)
    gate.resolve()
    await expect.poll(() => statuses(both)).toEqual(['201', '200'])
  })

  test('the browser guard and the shared connection limit apply', async () => {
    await start(1)
    const page = await client('GET /healthz HTTP/1.1\r\nHost: rebound.test\r\nUser-Agent: Mozilla/5.0\r\n\r\n')
    await expect.poll(() => statuses(page)).toEqual(['403'])
    expect(statusOf(await exchange(server.port, GET, isWhole))).toBe(503)
  })

  test('closing waits for a request in progress, then stops listening', async () => {
    await start()
    const writer = await client(PUT)
    await expect.poll(() => node.asked).toHaveLength(1)
    const closed = server.close()
    gate.resolve()
    await Promise.all([closed, writer.ended])
    expect(writer.text()).toMatch(/^HTTP\/1\.1 201[^]*\r\nconnection: close\r\n/i)
    await expect(client('')).rejects.toThrow('ECONNREFUSED')
  })
})

test('a failure to accept is reported, and the server keeps running', async () => {
  const app = await buildHttpApp({ node: await startNode(), logger: null })
  const errors: unknown[] = []
  const addresses = { first: '127.0.0.1', others: [] }
  const { port } = await listen(app, addresses, 0, (error) => errors.push(error))
  const failure = Object.assign(new Error('accept EMFILE'), { code: 'EMFILE' })
  app.server.emit('error', failure)
  const [answer] = await Promise.all([exchange(port, GET, isWhole), once(app.server, 'connection')])
  await app.close()
  expect([errors, statusOf(answer)]).toEqual([[failure], 404])
})
