// Serves pipelined requests (RFC 9112, section 9.3.2) one after the other, so that each sees the effect of the one
// before. Each also gets its own turn of the event loop, so that hundreds in one packet do not delay other clients.
// While a request waits, its connection is not read. A request whose connection has closed is never served.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { stopReading } from './node-internals.ts'

/** The connections with waiting requests, each with the response to the last of them. */
const waiting = new WeakMap<Socket, { readonly last: ServerResponse; readonly release: () => void }>()

/** How many bytes had been read from each connection when its last request arrived. */
const bytesReadAtRequest = new WeakMap<Socket, number>()

/**
 * Call once for every request. True if an earlier response is not sent yet, or if the request arrived in the same read
 * as the one before, which may have been answered while the parser was still running.
 */
export function mustWait({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const { bytesRead } = socket
  if (bytesReadAtRequest.get(socket) === bytesRead) return true
  bytesReadAtRequest.set(socket, bytesRead)
  return response.socket === null
}

export function serveInOrder({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
  const release = waiting.get(socket)?.release ?? stopReading(socket)
  waiting.set(socket, { last: response, release })
  const begin = (): void => {
    if (!socket.writable) return
    // Only the last waiting request can have a body that is still to be read.
    if (waiting.get(socket)?.last === response) {
      waiting.delete(socket)
      release()
      socket.resume()
    }
    serve()
  }
  // Node gives a response its socket once all earlier responses are sent.
  if (response.socket === null) response.once('socket', () => setImmediate(begin))
  else setImmediate(begin)
}
