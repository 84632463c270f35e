// A connection whose response is not read is closed after a timeout. The timeout does not apply while a response is
// being computed.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import { startNode, type TestNode } from './in-memory-node.ts'
import { deferIdleTimeouts } from './server-timeouts.ts'

const LARGE_BYTES = 16 << 20

let node: TestNode
let server: HttpServer
/** The server's ends of the connections. */
const accepted: Socket[] = []
const onAccept = (message: unknown): void => void accepted.push((message as { socket: Socket }).socket)
const sockets: Socket[] = []
beforeEach(async () => {
  node = await startNode()
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(LARGE_BYTES, 'x') }
  await node.coordinator.put({ bucket: 'b', key: 'large', content, timeoutMs: 1000 })
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits: { unreadMs: 100 } })
  subscribe('net.server.socket', onAccept)
  onTestFinished(deferIdleTimeouts())
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  unsubscribe('net.server.socket', onAccept)
  accepted.length = 0
  await server.close(0)
})

/** Sends a request and does not read the response. */
async function client(sent: string): Promise<Socket> {
  const socket = connect(server.port, '127.0.0.1')
  sockets.push(socket)
  socket.on('error', () => {})
  await once(socket, 'connect')
  socket.write(sent)
  return socket
}

const connections = async (): Promise<number> => accepted.filter(({ destroyed }) => !destroyed).length
const LARGE = 'GET /v1/kv/b/large HTTP/1.1\r\nHost: x\r\n\r\n'

test('a connection with an unread response is closed', async () => {
  await client(LARGE)
  await expect.poll(() => accepted).toHaveLength(1)
  await expect.poll(connections).toBe(0)
})

test('it is also closed if a CONNECT follows, after which Node stops managing the connection', async () => {
  await client(`${LARGE}CONNECT example.org:443 HTTP/1.1\r\nHost: example.org:443\r\n\r\n`)
  await expect.poll(() => accepted).toHaveLength(1)
  await expect.poll(connections).toBe(0)
})

test('a slow response is waited for, and the timeout applies again afterwards', async () => {
  const outcome = await node.repairNow()
  const repair = Promise.withResolvers<typeof outcome>()
  const repairNow = vi.spyOn(node, 'repairNow').mockReturnValue(repair.promise)
  const slow = await client('POST /v1/repair HTTP/1.1\r\nHost: x\r\n\r\n')
  await expect.poll(() => repairNow).toHaveBeenCalled()
  await client(LARGE)
  await expect.poll(connections).toBe(1)
  repair.resolve(outcome)
  const [answer] = (await once(slow, 'data')) as [Buffer]
  expect(answer.toString()).toMatch(/^HTTP\/1\.1 200 /)
  slow.pause()
  slow.write(LARGE)
  await expect.poll(connections).toBe(0)
})
