// Requests that come before the answer to the one before on their connection (RFC 9112, section 9.3.2): each is served after that, so
// that what it asks for is what the one before has left, and in a turn of the event loop of its own, so that hundreds sent in one piece
// hold up nobody else. Knows nothing of what they ask. Invariant: while one waits no more is read from its connection than what has been
// already, and one whose connection has gone is never served.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { holdBack } from './backpressure.ts'
import { ValueRequest } from './value-request.ts'

/** Of the connections on which any wait: who came last. */
const waiting = new WeakMap<Socket, { readonly last: ServerResponse; readonly letGo: () => void }>()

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
  const letGo = waiting.get(socket)?.letGo ?? holdBack(socket)
  waiting.set(socket, { last: response, letGo })
  if (request instanceof ValueRequest) request.hold()
  const begin = (): void => {
    if (!socket.writable) return
    // Where others wait behind it nothing more is needed from there.
    if (waiting.get(socket)?.last === response) {
      waiting.delete(socket)
      letGo()
      socket.resume()
    }
    serve()
    if (request instanceof ValueRequest) request.release()
  }
  // Node gives a response its socket when all before it are out.
  if (response.socket === null) response.once('socket', () => setImmediate(begin))
  else setImmediate(begin)
}
