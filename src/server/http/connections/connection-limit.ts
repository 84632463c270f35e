// Bounds the client connections, and with them the file descriptors that clients can occupy. A connection beyond the
// limit is *surplus*: it is kept for a moment so that it can be told to retry. Invariant: at most
// `max + SURPLUS_CONNECTIONS_MAX` sockets stay open, and one more exists for the instant between its accept and the
// close of the oldest surplus one.

import type { Server, Socket } from 'node:net'
import { SURPLUS_CONNECTION_MS, SURPLUS_CONNECTIONS_MAX } from '../limits.ts'

export class ConnectionLimit {
  #admitted = 0
  /** Oldest first. */
  readonly #surplus = new Set<Socket>()

  constructor(server: Server, max: number, onSurplus: () => void) {
    server.on('connection', (socket: Socket) => {
      if (this.#admitted < max) {
        this.#admitted++
        socket.once('close', () => this.#admitted--)
      } else {
        this.#keepBriefly(socket)
        onSurplus()
      }
    })
  }

  /** Whether the connection arrived beyond the limit. It gets one response and is closed. */
  isSurplus(socket: Socket): boolean {
    if (this.#surplus.size === 0) return false
    // A TLS socket is not the TCP socket that was accepted, but it has the same addresses.
    const { remoteAddress, remotePort, localAddress } = socket
    return this.#surplus
      .values()
      .some(
        (one) =>
          one.remotePort === remotePort && one.remoteAddress === remoteAddress && one.localAddress === localAddress,
      )
  }

  #keepBriefly(socket: Socket): void {
    // Closing the oldest, not the newest, keeps silent connections from locking out a liveness probe.
    const [oldest] = this.#surplus
    if (oldest !== undefined && this.#surplus.size >= SURPLUS_CONNECTIONS_MAX) {
      this.#surplus.delete(oldest)
      oldest.destroy()
    }
    this.#surplus.add(socket)
    const timer = setTimeout(() => socket.destroy(), SURPLUS_CONNECTION_MS)
    socket.once('close', () => {
      clearTimeout(timer)
      this.#surplus.delete(socket)
    })
  }
}
