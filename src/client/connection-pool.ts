// The keep-alive connections to one address, and the exchange of one request for its buffered response. Paths are sent
// without URL normalization, which could change a key.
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
import { messageOf } from './errors.ts'
import { hostOf, type HttpRequest, type HttpResponse, prefixOf } from './http.ts'
import type { Failure } from './operations.ts'
import { clearTimeout, setTimeout } from './time.ts'
import { explainTls } from './tls-failures.ts'

const CONNECT_TIMEOUT_MS = 5000
/** Below the minute after which load balancers close an idle connection. A shorter `Keep-Alive` hint takes precedence. */
const IDLE_MS_MAX = 50_000
const RESPONSE_BYTES_MAX = 256 << 20
/** A stored content type can be as long as a batch, and Node's default of 16 KiB is less than even a PUT may send. */
const HEADER_BYTES_MAX = 9 << 20

export class ConnectionPool {
  readonly #agent: http.Agent
  readonly #target: http.RequestOptions
  readonly #prefix: string
  readonly #connecting = new Set<Duplex>()
  #connections = 0
  #requests = 0
  #onIdle: (() => void) | null = null
  #isClosed = false

  /** `onConnect` is called before a new connection is counted. */
  constructor(baseUrl: string, tls: Pick<ConnectionOptions, 'ca' | 'checkServerIdentity'>, onConnect: () => void) {
    const url = new URL(baseUrl)
    const { protocol, hostname, port } = url
    this.#prefix = prefixOf(url)
    const isSecure = protocol === 'https:'
    const options = { keepAlive: true, timeout: IDLE_MS_MAX, noDelay: true }
    const agent = isSecure ? new https.Agent({ ...options, ...tls }) : new http.Agent(options)
    const connect = agent.createConnection.bind(agent)
    agent.createConnection = (target, done) => {
      const socket = connect(target) as Duplex
      const timer = setTimeout(
        () => socket.destroy(errorOf('ETIMEDOUT', `no connection within ${CONNECT_TIMEOUT_MS} ms`)),
        CONNECT_TIMEOUT_MS,
      ).unref()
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

  get connections(): number {
    return this.#connections
  }

  /** Never rejects. `signal` ends the request early. */
  exchange(
    { method, path, headers = {}, body }: HttpRequest,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<HttpResponse | Failure> {
    return new Promise((resolve) => {
      let request: http.ClientRequest | undefined
      let hasEnded = false
      const finish = (result: HttpResponse | Failure): void => {
        hasEnded = true
        clearTimeout(timer)
        signal?.removeEventListener('abort', onAbort)
        resolve(result)
        if (--this.#requests === 0) this.#onIdle?.()
      }
      const fail = (error: NodeJS.ErrnoException): void => {
        if (hasEnded) return
        const { code = 'connection-failed' } = error
        const outcome = request?.socket ? 'unknown' : 'not-applied'
        finish({ ok: false, code, message: explainTls(code, messageOf(error)), outcome, fault: 'node', cause: error })
        request?.destroy()
      }
      const receive = (response: http.IncomingMessage): void => {
        const chunks: Buffer[] = []
        let bytes = 0
        response.on('error', (error) => fail(Object.assign(error, { message: 'the response was cut off' })))
        response.on('data', (chunk: Buffer) => {
          chunks.push(chunk)
          bytes += chunk.length
          if (bytes > RESPONSE_BYTES_MAX)
            fail(errorOf('unexpected-response', `the response exceeds ${RESPONSE_BYTES_MAX} bytes`))
        })
        response.on('end', () => {
          const status = response.statusCode ?? 0
          if (!hasEnded) finish({ ok: true, status, headers: response.headers, body: Buffer.concat(chunks, bytes) })
        })
      }
      const onAbort = (): void => fail(errorOf('aborted', 'the request was aborted'))
      const timer = setTimeout(() => fail(errorOf('timeout', `no response within ${timeoutMs} ms`)), timeoutMs).unref()
      signal?.addEventListener('abort', onAbort)
      this.#requests++
      if (this.#isClosed) return fail(closedError())
      try {
        // With a string as the body, Node would encode the headers as UTF-8 too.
        const bytes = typeof body === 'string' ? Buffer.from(body) : body
        request = http
          .request({ ...this.#target, method, path: this.#prefix + path, headers }, receive)
          .on('error', fail)
        // Each metadata entry is a header. The parser still limits their total size.
        request.maxHeadersCount = 0
        if (bytes !== undefined) request.setHeader('content-length', bytes.byteLength)
        request.end(bytes)
      } catch (error) {
        fail(error as Error)
      }
    })
  }

  /** Without `force`, requests in flight finish first. */
  async close(force: boolean): Promise<void> {
    this.#isClosed = true
    if (!force && this.#requests > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve))
    for (const socket of this.#connecting) socket.destroy(closedError())
    this.#agent.destroy()
  }
}

function errorOf(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}

function closedError(): Error {
  return errorOf('connection-failed', 'the client has closed its connections to this address')
}
