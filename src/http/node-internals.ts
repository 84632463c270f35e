// Everything in the HTTP front end that relies on undocumented members or behaviour of Node's HTTP server. Each
// function fills a gap in the public API. test/http/node-internals.test.ts runs each against a plain server and fails
// when Node changes what it relies on.

import { IncomingMessage, type Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** The response that the connection is producing or sending, if any. */
export function currentResponse(socket: Socket): ServerResponse | null {
  const response: unknown = Reflect.get(socket, '_httpMessage')
  return response instanceof ServerResponse ? response : null
}

/** The last request that arrived on the connection, until it is both answered and read to its end. */
export function latestRequest(socket: Socket): IncomingMessage | null {
  const parser: unknown = Reflect.get(socket, 'parser')
  const request: unknown = typeof parser === 'object' && parser !== null ? Reflect.get(parser, 'incoming') : null
  return request instanceof IncomingMessage ? request : null
}

/** Whether the connection stays open after this response, given the request's version and headers, and `closeAfter`. */
export function keepsAlive(response: ServerResponse): boolean {
  return response.shouldKeepAlive
}

/** Makes the response say `Connection: close` and end its connection. It has no effect once the headers are sent. */
export function closeAfter(response: ServerResponse): void {
  response.shouldKeepAlive = false
}

/** A client that closes its sending side still gets its responses. By default Node drops them. */
export function answerHalfClosed(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true })
}

/**
 * Stops reading from the connection until the caller has called the returned function and then `socket.resume()`.
 * Several callers may stop one connection. `pause()` is not enough: Node resumes after each request, when a response
 * has drained, and when a body is read.
 */
export function stopReading(socket: Socket): () => void {
  const stop = (): void => {
    // Input on a connection that has ended is read and discarded.
    if (!socket.writable) return
    // Node's server starts and stops reading on these events. 'resume' is emitted a tick late, even if the stream is
    // paused again by then.
    socket.pause().emit('pause')
  }
  socket.on('resume', stop)
  stop()
  return () => void socket.off('resume', stop)
}

/**
 * Like `server.closeIdleConnections()`, but spares those of `sockets` whose response is written and not yet sent, which
 * Node counts as idle. Node decides by `finished`.
 */
export function closeIdleConnections(server: Server, sockets: Iterable<Socket>): void {
  const unsent: ServerResponse[] = []
  for (const socket of sockets) {
    const response = currentResponse(socket)
    if (response !== null && response.writableEnded && !response.writableFinished) unsent.push(response)
  }
  for (const response of unsent) response.finished = false
  server.closeIdleConnections()
  for (const response of unsent) response.finished = true
}

/**
 * Closing a socket with unread input resets the connection, and the client may lose the response (RFC 9112, section
 * 9.6). After this call, `destroySoon`, which Node also uses after the last response, closes the sending side and
 * discards input for `lingerMs` first.
 */
export function lingerOnClose(socket: Socket, lingerMs: number): void {
  socket.destroySoon = (): void => {
    socket.end(() => setTimeout(() => socket.destroy(), lingerMs).unref())
    socket.resume()
  }
}
