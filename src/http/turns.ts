// Requests that come before the answer to the one before on their connection (RFC 9112, section 9.3.2): each is served after that, so
// that what it asks for is what the one before has left, and in a turn of the event loop of its own, so that hundreds sent in one piece
// hold up nobody else. Knows nothing of what they ask. Invariant: while one waits no more is read from its connection than what has been
// already, and one whose connection has gone is never served.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { ValueRequest } from './value-request.ts'

/** Those that came last, of the connections on which any wait. */
const lastOf = new WeakMap<Socket, ServerResponse>()

/** How much had been read from each connection when its last request came. */
const readOf = new WeakMap<Socket, number>()

/**
 * To be asked once of every request: whether an answer before it is not out yet, or it came in one piece with the request before. That one
 * may have been answered while the parser was still at its body.
 */
export function mustWait({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const { bytesRead } = socket
  if (readOf.get(socket) === bytesRead) return true
  readOf.set(socket, bytesRead)
  return response.socket === null
}

export function serveInTurn(request: IncomingMessage, response: ServerResponse, serve: () => void): void {
  const { socket } = request
  if (!lastOf.has(socket)) {
    // Again and again: at the end of each request Node's parser reads on.
    socket.on('resume', holdBack)
    process.nextTick(() => socket.pause())
  }
  lastOf.set(socket, response)
  if (request instanceof ValueRequest) request.hold()
  const begin = (): void => {
    if (!socket.writable) return
    // Where others wait behind it nothing more is needed from there.
    if (lastOf.get(socket) === response) {
      lastOf.delete(socket)
      socket.off('resume', holdBack).resume()
    }
    serve()
    if (request instanceof ValueRequest) request.release()
  }
  // Node gives a response its socket when all before it are out.
  if (response.socket === null) response.once('socket', () => setImmediate(begin))
  else setImmediate(begin)
}

/** Not one that has ended: what still comes there is read to be dropped. */
function holdBack(this: Socket): void {
  if (this.writable) this.pause()
}
