// A raw TCP client that sends the given text in one write and records what it receives. The caller closes the socket.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'

export interface RawClient {
  readonly socket: Socket
  readonly text: () => string
  readonly ended: Promise<void>
}

/** The socket is added to `sockets` before it connects, so that the caller can close it even after a failure. */
export async function rawClient(port: number, sent: string, sockets: Socket[], host = '127.0.0.1'): Promise<RawClient> {
  const socket = connect(port, host)
  sockets.push(socket)
  let text = ''
  socket.setEncoding('latin1').on('data', (chunk: string) => (text += chunk))
  socket.on('error', () => {})
  const ended = new Promise<void>((done) => socket.once('close', () => done()))
  await once(socket, 'connect')
  if (sent !== '') socket.write(sent)
  return { socket, text: () => text, ended }
}
