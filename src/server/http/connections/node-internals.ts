// Everything in the HTTP front end that relies on undocumented behaviour of Node's HTTP server. Each function fills a
// gap in the public API. test/server/http/node-internals.test.ts runs each against a plain server and fails when Node
// changes what it relies on.

import type { Server } from 'node:http'
import type { Socket } from 'node:net'

/** Makes the server answer a client that has closed its sending side. By default Node drops those responses. */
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
