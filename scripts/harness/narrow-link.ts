// A link of limited bandwidth between a client and some nodes, made of a TCP proxy on loopback for each node. All
// connections share it. Each direction has one queue, in which a connection has at most one chunk of up to 64 KiB, so a
// small request waits behind large ones as it does in a router's buffer.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** One TLS record. */
const PACKET_BYTES = 16 << 10

export class NarrowLink {
  readonly up: Direction
  readonly down: Direction
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  constructor(bitsPerSecond: number) {
    this.up = new Direction(bitsPerSecond)
    this.down = new Direction(bitsPerSecond)
  }

  /** Returns a URL that leads to `url` through this link. */
  async to(url: string): Promise<string> {
    const { protocol, hostname, port } = new URL(url)
    const server = createServer({ noDelay: true }, (client) => {
      const node = connect({ host: hostname, port: Number(port), noDelay: true })
      this.#sockets.add(client).add(node)
      this.up.carry(client, node)
      this.down.carry(node, client)
    })
    this.#servers.push(server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return `${protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

class Direction {
  /** The bytes that have entered the link. */
  bytes = 0
  readonly #bytesPerMs: number
  /** When the last chunk in the queue will have crossed. */
  #freeAt = 0

  constructor(bitsPerSecond: number) {
    this.#bytesPerMs = bitsPerSecond / 8000
  }

  carry(from: Socket, to: Socket): void {
    from.on('data', (chunk: Buffer) => {
      from.pause()
      this.bytes += chunk.length
      let sent = 0
      // Timers that are due at nearly the same time can run in any order, so each takes the next packet.
      const deliver = (): void => {
        to.write(chunk.subarray(sent, (sent += PACKET_BYTES)))
        if (sent >= chunk.length) from.resume()
      }
      for (let at = 0; at < chunk.length; at += PACKET_BYTES)
        this.#afterQueue(Math.min(PACKET_BYTES, chunk.length - at), deliver)
    })
    from.on('error', () => {}).on('close', () => this.#afterQueue(0, () => to.destroySoon()))
  }

  #afterQueue(bytes: number, deliver: () => void): void {
    const now = performance.now()
    this.#freeAt = Math.max(this.#freeAt, now) + bytes / this.#bytesPerMs
    setTimeout(deliver, this.#freeAt - now).unref()
  }
}
