// Tracks the open connections and drains them at shutdown. Until `cut`, no connection is closed with a request half
// received or a response half sent.

import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { closeAfter, closeIdleConnections, currentResponse, latestRequest } from './node-internals.ts'

/**
 * How often idle connections are closed. The first sweep waits as long, so that a busy client gets `Connection: close`
 * instead.
 */
const SWEEP_INTERVAL_MS = 100

export class Connections {
  readonly #server: Server
  readonly #open = new Set<Socket>()

  constructor(server: Server) {
    this.#server = server
    server.on('connection', (socket: Socket) => {
      this.#open.add(socket)
      socket.once('close', () => this.#open.delete(socket))
    })
  }

  /**
   * Closes idle connections, and each of the others after its current response. Resolves with true when all that are
   * open now have closed, or with false after `withinMs`. The caller must close later connections through their
   * responses.
   */
  async end(withinMs: number): Promise<boolean> {
    const ending = new Set(this.#open)
    for (const socket of ending) announceEnd(socket)
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const ended = (socket: Socket): void => {
      ending.delete(socket)
      if (ending.size === 0) resolve(true)
    }
    for (const socket of ending) {
      if (socket.closed) ending.delete(socket)
      else socket.once('close', () => ended(socket))
    }
    if (ending.size === 0) return true
    const sweep = setInterval(() => this.#closeIdle(ending), SWEEP_INTERVAL_MS)
    const deadline = setTimeout(() => resolve(false), withinMs)
    const haveEnded = await promise
    clearInterval(sweep)
    clearTimeout(deadline)
    return haveEnded
  }

  cut(): void {
    for (const socket of this.#open) socket.destroy()
  }

  #closeIdle(ending: ReadonlySet<Socket>): void {
    // Node counts a connection that has never sent a byte as busy.
    for (const socket of ending) if (socket.bytesRead === 0) socket.destroy()
    closeIdleConnections(this.#server, this.#open)
  }
}

/** Handles a socket timeout: closes the connection unless its response is still being computed. */
export function endUnread(socket: Socket): void {
  if (currentResponse(socket) === null || socket.writableLength > 0) socket.destroy()
}

/**
 * Ends the connection after its current response, which says `Connection: close` if its headers are not sent yet. A
 * connection with a further request waiting stays open, because that request would never be answered.
 */
function announceEnd(socket: Socket): void {
  const current = currentResponse(socket)
  if (current === null || current.req !== latestRequest(socket)) return
  if (!current.headersSent) closeAfter(current)
  else {
    current.once('close', () => {
      if ((latestRequest(socket) ?? current.req) === current.req) socket.destroySoon()
    })
  }
}
