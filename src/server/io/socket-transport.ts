// The Transport port over TCP: an HTTP/1.1 server on the peer port that upgrades connections to the `quorate` protocol,
// and the matching client. Any other request gets an HTTP error here and never reaches the link layer. With a secret,
// the upgraded connection is encrypted (`peer-encryption.ts`).

import type { LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, request, type Server } from 'node:http'
import { connect, isIP, type LookupFunction, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { QuorateError } from '../../errors.ts'
import {
  type Connection,
  type EncryptionRefusal,
  type Listener,
  type Transport,
  NOT_UPGRADED,
} from '../../support/ports/transport.ts'
import { joinAddress } from './listen-address.ts'
import {
  acceptTls,
  connectTls,
  ENCRYPTION_HEADER,
  type PeerEncryption,
  type PresharedKey,
  presharedKeyOf,
  OFFER_REPLY,
} from './peer-encryption.ts'
import { SocketConnection } from './socket-connection.ts'

const PROTOCOL = 'quorate'
const CONNECTIONS_MAX = 4096
const REQUEST_TIMEOUT_MS = 5000
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 }
const NO_ENCRYPTION: PeerEncryption = { secrets: [], isRequired: false }

export class SocketTransport implements Transport {
  /**
   * At most one DNS lookup per name is in flight. The system runs only a few lookups at once and can spend ten seconds
   * on a name that gets no answer, so repeated attempts to connect to such a name must not queue up ahead of other
   * lookups.
   */
  readonly #lookups = new Map<string, Promise<readonly LookupAddress[]>>()
  readonly #connectionsMax: number
  readonly #keys: readonly PresharedKey[]
  /** The key for the connections that this node opens. */
  readonly #ownKey: PresharedKey | undefined
  readonly #requiresEncryption: boolean

  /** `connectionsMax` bounds the connections that a listener holds, upgraded or not. */
  constructor(connectionsMax: number = CONNECTIONS_MAX, encryption: PeerEncryption = NO_ENCRYPTION) {
    this.#connectionsMax = connectionsMax
    this.#keys = encryption.secrets.filter((secret) => secret !== '').map(presharedKeyOf)
    this.#ownKey = encryption.secrets[0] === '' ? undefined : this.#keys[0]
    this.#requiresEncryption = encryption.isRequired
  }

  listen(
    address: string,
    accept: (connection: Connection) => void,
    refused: (remote: string, why: EncryptionRefusal) => void = () => {},
  ): Promise<Listener> {
    const { host, port } = splitAddress(address)
    const server = createServer({
      headersTimeout: REQUEST_TIMEOUT_MS,
      requestTimeout: REQUEST_TIMEOUT_MS,
      keepAliveTimeout: 1,
      maxHeaderSize: 8192,
      connectionsCheckingInterval: 1000,
    })
    const upgraded = limitConnections(server, this.#connectionsMax)
    server.on('request', (request, response) => {
      request.resume()
      response.writeHead(426, { Upgrade: PROTOCOL, Connection: 'close', 'Content-Type': 'text/plain' })
      response.end('this port is for the other nodes of the cluster\n')
    })
    server.on('clientError', (_error, socket) => answer(socket, '400 Bad Request'))
    server.on('connect', (_request, socket) => answer(socket, '405 Method Not Allowed'))
    server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      if (request.headers.upgrade?.toLowerCase() !== PROTOCOL) return answer(socket, '426 Upgrade Required')
      const remote = joinAddress(request.socket.remoteAddress ?? '?', request.socket.remotePort ?? 0)
      const open = (stream: Duplex, encryption: Connection['encryption']): void => {
        upgraded(socket)
        accept(new SocketConnection(stream, remote, encryption))
      }
      // A refusal is also sent as an upgrade response, because a dialer reads the reply from no other kind.
      const refuse = (reply: string, why: EncryptionRefusal): void => {
        socket.end(upgradeResponse(reply), () => socket.destroy())
        refused(remote, why)
      }
      socket.on('error', () => {})
      if (head.length > 0) socket.unshift(head)
      const offer = this.#keys.length === 0 ? undefined : request.headers[ENCRYPTION_HEADER]
      if (offer === undefined) {
        if (this.#requiresEncryption) return refuse(OFFER_REPLY.required, 'plain-text')
        socket.write(upgradeResponse(null))
        return open(socket, this.#plainText)
      }
      const key = this.#keys.find(({ id }) => id === offer)
      if (key === undefined) return refuse(OFFER_REPLY.unknownKey, 'secrets-differ')
      socket.write(upgradeResponse(OFFER_REPLY.tls))
      acceptTls(socket, key, REQUEST_TIMEOUT_MS).then(
        (secured) => open(secured, 'encrypted'),
        () => socket.destroy(),
      )
    })
    return new Promise((resolve, reject) => {
      server.once('error', reject)
      server.listen(port, host, () => {
        server.off('error', reject)
        server.on('error', () => {})
        const bound = server.address()
        resolve({
          address: bound !== null && typeof bound === 'object' ? joinAddress(host, bound.port) : address,
          close: () =>
            new Promise((closed) => {
              // The address is released immediately. Upgraded connections stay open, because their links own them.
              server.close()
              server.closeAllConnections()
              setImmediate(closed)
            }),
        })
      })
    })
  }

  async connect(address: string, timeoutMs: number): Promise<Connection> {
    const { host, port } = splitAddress(address)
    // A URL cannot hold an IPv6 zone, as in `fe80::1%eth0`.
    if (isIP(host) === 0 && !URL.canParse(`http://${joinAddress(host, port)}`))
      throw new QuorateError('unreachable', `${address} is not a valid address`)
    const socket = connect({ host, port, lookup: this.#lookupOf(host), ...SOCKET_OPTIONS }).on('error', () => {})
    let isResolving = isIP(host) === 0
    socket.once('lookup', () => (isResolving = false))
    const tooLate = setTimeout(() => socket.destroy(timeoutError(isResolving, timeoutMs)), timeoutMs)
    try {
      const key = this.#ownKey
      const response = await upgrade(socket, {
        host: joinAddress(host, port),
        ...(key && { [ENCRYPTION_HEADER]: key.id }),
      })
      const reply = response.headers[ENCRYPTION_HEADER]
      if (key !== undefined && reply === OFFER_REPLY.tls) {
        // The handshake takes as many round trips as the connection and its upgrade, so it gets as much time again.
        tooLate.refresh()
        return new SocketConnection(await connectTls(socket, key), address, 'encrypted')
      }
      if (reply === undefined && !this.#requiresEncryption)
        return new SocketConnection(socket, address, this.#plainText)
      const cause: EncryptionRefusal = reply === undefined ? 'plain-text' : 'secrets-differ'
      throw new QuorateError('refused', `no encrypted connection to ${address}: ${cause}`, { cause })
    } catch (error) {
      socket.destroy()
      if (error instanceof QuorateError) throw error
      throw new QuorateError('unreachable', `no connection to ${address}: ${String(error)}`, { cause: error })
    } finally {
      clearTimeout(tooLate)
    }
  }

  async resolve(hostPort: string): Promise<readonly string[]> {
    const { host, port } = splitAddress(hostPort)
    if (isIP(host) !== 0) return [joinAddress(host, port)]
    try {
      const found = await this.#find(host)
      return [...new Set(found.map(({ address }) => joinAddress(address, port)))]
    } catch {
      // The name does not resolve, or not yet. The caller retries.
      return []
    }
  }

  get #plainText(): Connection['encryption'] {
    return this.#ownKey === undefined ? undefined : 'declined'
  }

  #find(host: string): Promise<readonly LookupAddress[]> {
    let asked = this.#lookups.get(host)
    if (asked === undefined) {
      asked = lookup(host, { all: true }).finally(() => this.#lookups.delete(host))
      this.#lookups.set(host, asked)
    }
    return asked
  }

  #lookupOf(host: string): LookupFunction {
    return (_name, { all }, done) => {
      this.#find(host).then(
        (found) => (all ? done(null, [...found]) : done(null, found[0]?.address ?? '', found[0]?.family)),
        (error: NodeJS.ErrnoException) => done(error, []),
      )
    }
  }
}

/**
 * At the limit, closes the oldest connection that has not upgraded. A peer upgrades with its first packet, so idle
 * connections cannot keep it out, as they would under `server.maxConnections`. The returned function marks a connection
 * as upgraded.
 */
function limitConnections(server: Server, connectionsMax: number): (socket: Duplex) => void {
  const waiting = new Set<Duplex>()
  const upgraded = new Set<Duplex>()
  server.on('connection', (socket: Duplex) => {
    waiting.add(socket)
    socket.once('close', () => {
      waiting.delete(socket)
      upgraded.delete(socket)
    })
    if (waiting.size + upgraded.size <= connectionsMax) return
    const [oldest = socket] = waiting
    waiting.delete(oldest)
    oldest.destroy()
  })
  return (socket) => {
    if (waiting.delete(socket)) upgraded.add(socket)
  }
}

/** Resolves with the response that accepts the upgrade. Bytes that came after it can be read from `socket`. */
function upgrade(socket: Socket, headers: OutgoingHttpHeaders): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request({ createConnection: () => socket, headers: { ...headers, connection: 'upgrade', upgrade: PROTOCOL } })
      .on('upgrade', (response, _socket, head) => {
        if (head.length > 0) socket.unshift(head)
        resolve(response)
      })
      .on('response', ({ statusCode }) =>
        reject(Object.assign(new Error(`the upgrade was answered with status ${statusCode}`), { code: NOT_UPGRADED })),
      )
      .on('error', reject)
      .end()
  })
}

/** A lookup that is still running gets the code with which the resolver would give up later. */
function timeoutError(isResolving: boolean, timeoutMs: number): Error {
  if (!isResolving) return new Error(`not connected within ${timeoutMs} ms`)
  return Object.assign(new Error(`the host name was not resolved within ${timeoutMs} ms`), { code: 'EAI_AGAIN' })
}

function upgradeResponse(reply: string | null): string {
  const encryption = reply === null ? '' : `${ENCRYPTION_HEADER}: ${reply}\r\n`
  return `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${PROTOCOL}\r\n${encryption}\r\n`
}

function answer(socket: Duplex, status: string): void {
  socket.on('error', () => {})
  if (socket.destroyed || !socket.writable) {
    socket.destroy()
    return
  }
  socket.end(`HTTP/1.1 ${status}\r\nUpgrade: ${PROTOCOL}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () =>
    socket.destroy(),
  )
}

function splitAddress(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':')
  const port = Number(address.slice(colon + 1))
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
  if (colon < 1 || host === '' || !Number.isInteger(port) || port < 0 || port > 65535) {
    throw new QuorateError('unreachable', `not an address: ${address}`)
  }
  return { host, port }
}
