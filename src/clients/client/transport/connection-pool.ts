// The client's own transport: the keep-alive connections to one address. Paths are sent without URL normalization, which
// could change a key.
//
// A request gets its socket only once that is connected, after the TLS handshake. So a request that fails without a
// socket was never sent, which decides whether a failed write is `not-applied` or `unknown`.
//
// It uses `node:http` because undici waits on the global timers, which test runners replace, and cannot be bundled into
// an ES module by esbuild.

import http from 'node:http'
import https from 'node:https'
import type { Duplex } from 'node:stream'
import type { ConnectionOptions } from 'node:tls'
import { hostOf, type HttpRequest, prefixOf } from './http.ts'
import { clearTimeout, setTimeout } from '../time.ts'
import {
  closedError,
  CONNECT_TIMEOUT_MS,
  connectTimeoutError,
  CUT_OFF,
  type Exchange,
  HEADER_BYTES_MAX,
  IDLE_MS_MAX,
  type Sending,
  Transport,
} from './transport.ts'

export class ConnectionPool extends Transport {
  readonly #agent: http.Agent
  readonly #target: http.RequestOptions
  readonly #prefix: string
  readonly #connecting = new Set<Duplex>()
  #connections = 0

  /** `onConnect` is called before a new connection is counted. */
  constructor(baseUrl: string, tls: Pick<ConnectionOptions, 'ca' | 'checkServerIdentity'>, onConnect: () => void) {
    super()
    const url = new URL(baseUrl)
    const { protocol, hostname, port } = url
    this.#prefix = prefixOf(url)
    const isSecure = protocol === 'https:'
    const options = { keepAlive: true, timeout: IDLE_MS_MAX, noDelay: true }
    const agent = isSecure ? new https.Agent({ ...options, ...tls }) : new http.Agent(options)
    const connect = agent.createConnection.bind(agent)
    agent.createConnection = (target, done) => {
      const socket = connect(target) as Duplex
      const timer = setTimeout(() => socket.destroy(connectTimeoutError()), CONNECT_TIMEOUT_MS).unref()
      const settle = (error: Error | null): void => {
        clearTimeout(timer)
        if (this.#connecting.delete(socket)) done?.(error, socket)
      }
      this.#connecting.add(socket)
      socket.on('error', settle).once(isSecure ? 'secureConnect' : 'connect', () => {
        onConnect()
        this.#connections++
        socket.once('close', () => this.#connections--)
        settle(null)
      })
      return undefined
    }
    this.#agent = agent
    this.#target = {
      agent,
      protocol,
      host: hostOf(hostname),
      port,
      joinDuplicateHeaders: true,
      maxHeaderSize: HEADER_BYTES_MAX,
    }
  }

  get isConnected(): boolean {
    return this.#connections > 0
  }

  protected start({ method, path, headers = {}, body }: HttpRequest, exchange: Exchange): void {
    const receive = (response: http.IncomingMessage): void => {
      response.on('error', (error) => exchange.fail(Object.assign(error, { message: CUT_OFF })))
      response.on('data', (chunk: Buffer) => exchange.receive(chunk))
      response.on('end', () => exchange.complete(response.statusCode ?? 0, response.headers))
    }
    // With a string as the body, Node would encode the headers as UTF-8 too.
    const bytes = typeof body === 'string' ? Buffer.from(body) : body
    const request = http.request({ ...this.#target, method, path: this.#prefix + path, headers }, receive)
    request.on('error', (error) => exchange.fail(error))
    exchange.sending = new PooledRequest(request)
    // Each metadata entry is a header. The parser still limits their total size.
    request.maxHeadersCount = 0
    if (bytes !== undefined) request.setHeader('content-length', bytes.byteLength)
    request.end(bytes)
  }

  protected release(): void {
    for (const socket of this.#connecting) socket.destroy(closedError())
    this.#agent.destroy()
  }
}

class PooledRequest implements Sending {
  readonly #request: http.ClientRequest

  constructor(request: http.ClientRequest) {
    this.#request = request
  }

  get mayHaveLeft(): boolean {
    return Boolean(this.#request.socket)
  }

  cancel(): void {
    this.#request.destroy()
  }
}
