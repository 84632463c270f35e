// Runs each use of an undocumented part of Node against a plain HTTP server. A failure after a Node upgrade identifies
// the function in node-internals.ts that must be reimplemented.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { answerHalfClosed, lingerOnClose, stopReading } from '../../../src/server/http/connections/node-internals.ts'
import { type RawClient, rawClient } from './raw-client.ts'

const GET = 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'

let server: Server
let responses: ServerResponse[]
const sockets: Socket[] = []
beforeEach(async () => {
  responses = []
  server = createServer((_request, response) => void responses.push(response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
})
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
  server.closeAllConnections()
  server.close()
})

/** Opens a connection and waits until the server has its first request. `socket` is the server's end. */
async function open(text = GET): Promise<{ client: RawClient; socket: Socket; response: ServerResponse }> {
  const arrived = once(server, 'request')
  const client = await rawClient((server.address() as AddressInfo).port, text, sockets)
  const [{ socket }, response] = (await arrived) as [IncomingMessage, ServerResponse]
  return { client, socket, response }
}

test('answerHalfClosed sends the response after the client has closed its side', async () => {
  answerHalfClosed(server)
  const { client, socket, response } = await open()
  client.socket.end()
  await once(socket, 'end')
  response.end('late')
  await client.ended
  expect(client.text()).toMatch(/late$/)
})

test('stopReading holds although the socket is resumed, until it is released', async () => {
  const { client, socket } = await open()
  const release = stopReading(socket)
  socket.resume()
  await new Promise((written) => client.socket.write(GET, written))
  // By the time the server has read two later connections, it would have read this one.
  await open()
  await open()
  expect(socket.bytesRead).toBe(GET.length)
  release()
  socket.resume()
  await expect.poll(() => responses.length).toBe(4)
})

test('lingerOnClose keeps the socket open after the last response', async () => {
  const { client, socket, response } = await open()
  client.socket.allowHalfOpen = true
  lingerOnClose(socket, 60_000)
  response.setHeader('connection', 'close').end()
  await Promise.all([once(socket, 'finish'), once(client.socket, 'end')])
  expect(socket.destroyed).toBe(false)
})
