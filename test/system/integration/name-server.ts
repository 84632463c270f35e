// A DNS server that behaves like an orchestrator's. One name resolves to the tasks that are currently healthy. Queries
// for other names get no reply, as if the upstream server were unreachable.

import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { type Answer, decode, encode } from 'dns-packet'

export class NameServer {
  /** Returns the name's current addresses for the client at the address `asker`. */
  readonly #addresses: (asker: string) => readonly string[]
  readonly #name: string
  readonly #socket: Socket = createSocket('udp4')

  private constructor(name: string, addresses: (asker: string) => readonly string[]) {
    this.#name = name
    this.#addresses = addresses
    this.#socket.on('message', (query, { address, port }) => {
      const reply = this.#reply(query, address)
      if (reply !== null) this.#socket.send(reply, port, address)
    })
  }

  static async start(host: string, name: string, addresses: (asker: string) => readonly string[]): Promise<NameServer> {
    const server = new NameServer(name, addresses)
    server.#socket.bind(53, host)
    await once(server.#socket, 'listening')
    return server
  }

  stop(): void {
    this.#socket.close()
  }

  #reply(query: Buffer, asker: string): Buffer | null {
    const { id, questions = [] } = decode(query)
    const [question] = questions
    if (question?.name !== this.#name) return null
    const found = question.type === 'A' ? this.#addresses(asker) : []
    const answers = found.map((data): Answer => ({ type: 'A', name: this.#name, ttl: 600, data }))
    // Like an orchestrator, answer NXDOMAIN while the name has no addresses.
    const isUnknown = question.type === 'A' && answers.length === 0
    return encode({ type: 'response', id: id ?? 0, flags: isUnknown ? NOT_FOUND : 0, questions, answers })
  }
}

/** RFC 1035, RCODE 3. */
const NOT_FOUND = 3
