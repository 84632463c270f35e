// Makes the undici agent that carries a command's requests to a cluster, directly or through a proxy. undici is slow to
// load, so commands import this file only when they make a request.

import { setMaxListeners } from 'node:events'
import type { PeerCertificate } from 'node:tls'
import { setFlagsFromString } from 'node:v8'
import { Agent, buildConnector, type Dispatcher, Pool, ProxyAgent } from 'undici'
import { checkNames } from '../../clients/client/transport/certificate-names.ts'
import { messageOf } from '../../clients/client/errors/message-of.ts'
import { hostOf } from '../../clients/client/transport/http.ts'
import { NOT_TLS, UNTRUSTED } from '../../clients/client/errors/tls-failures.ts'
import {
  CONNECT_TIMEOUT_MS,
  connectTimeoutError,
  errorOf,
  HEADER_BYTES_MAX,
  IDLE_MS_MAX,
} from '../../clients/client/transport/transport.ts'
import type { ClientOptions } from '../../clients/client/api/types.ts'
import { codeOf } from '../../errors.ts'
import { type Credentials, type HttpProxy, PROXY_UNREACHABLE } from './credentials.ts'

// undici parses HTTP in WebAssembly. By default V8 optimizes that parser after a few responses, which takes more CPU time
// than a short command's own work, and delays the exit. With this budget it waits for some thousand responses.
setFlagsFromString('--wasm-tiering-budget=2000000000')

/** The settings of the connections to one address. */
const POOL = {
  maxHeaderSize: HEADER_BYTES_MAX,
  keepAliveTimeout: IDLE_MS_MAX,
  keepAliveMaxTimeout: IDLE_MS_MAX,
  allowH2: false,
} as const

export class ClusterAgent implements AsyncDisposable {
  /** The options of a client that uses this agent. `ca` only tells it to follow members to HTTPS. */
  readonly options: Pick<ClientOptions, 'token' | 'ca' | 'dispatcher'>
  /** The origin of the proxy, for messages. */
  readonly proxy: string | null
  readonly #dispatcher: Dispatcher
  /** Ends the sockets that are still connecting. undici leaves those open, and they would keep the process alive. */
  readonly #closing = new AbortController()

  /** `origins` are the addresses that the user gave. */
  constructor(origins: readonly string[], { token, ca, tlsName, proxy }: Credentials) {
    const { signal } = this.#closing
    // Every socket adds a listener to this signal, so Node's warning about too many listeners is turned off.
    setMaxListeners(0, signal)
    const givenHosts = origins.map((origin) => hostOf(new URL(origin).hostname))
    // A member that the client has discovered may also present a certificate for one of the hosts that the user gave.
    const checkServerIdentity = (host: string, certificate: PeerCertificate): Error | undefined =>
      checkNames(host, certificate, givenHosts.includes(host) ? [tlsName] : [tlsName, ...givenHosts])
    const socket = { signal, timeout: CONNECT_TIMEOUT_MS, allowH2: false }
    const tls = { ...socket, checkServerIdentity, ...(ca !== undefined && { ca }) }
    this.#dispatcher =
      proxy === undefined ? new Agent({ ...POOL, connect: connectorOf(tls) }) : proxyAgentOf(proxy, socket, tls)
    this.options = { token, ca, dispatcher: this.#dispatcher }
    this.proxy = proxy?.origin ?? null
  }

  /** Abandons the requests in flight. */
  async [Symbol.asyncDispose](): Promise<void> {
    const destroyed = this.#dispatcher.destroy()
    this.#closing.abort()
    await destroyed
  }
}

/**
 * Makes the agent for a proxy. The proxy forwards requests for `http` nodes, because most proxies open tunnels only to
 * port 443. Requests for `https` nodes use a tunnel.
 */
function proxyAgentOf(
  { origin, authorization }: HttpProxy,
  socket: buildConnector.BuildOptions,
  requestTls: buildConnector.BuildOptions,
): ProxyAgent {
  const connect = proxyConnectorOf(origin, connectorOf(socket))
  const isProxy = (url: string | URL): boolean => new URL(url).origin === origin
  return new ProxyAgent({
    ...POOL,
    uri: origin,
    ...(authorization !== null && { token: authorization }),
    requestTls,
    // The pool that asks for tunnels.
    clientFactory: (url) => new Pool(url, { ...POOL, connect, headersTimeout: CONNECT_TIMEOUT_MS }),
    // The pools that carry requests. A pool that forwards through the proxy does not inherit the agent's settings, so
    // it gets them here.
    factory: (url, options) => new Pool(url, isProxy(url) ? { ...POOL, connect } : options),
  })
}

function connectorOf(options: buildConnector.BuildOptions): buildConnector.connector {
  const connect = buildConnector(options)
  return (target, done) =>
    connect(target, (...result) =>
      codeOf(result[0]) === 'UND_ERR_CONNECT_TIMEOUT' ? done(connectTimeoutError(), null) : done(...result),
    )
}

/** Marks a failed connection as the proxy's, so that nothing takes its error code for a node's. */
function proxyConnectorOf(origin: string, connect: buildConnector.connector): buildConnector.connector {
  // undici derives the name for TLS from the host, and leaves it out for an IP address, as Node requires.
  return ({ servername: _, ...target }, done) =>
    connect(target, (error, socket) => {
      if (error === null) return done(null, socket)
      done(errorOf(PROXY_UNREACHABLE, `cannot reach the proxy ${origin}: ${reasonOf(error)}`, error), null)
    })
}

function reasonOf(error: Error): string {
  const code = codeOf(error)
  if (code === 'ECONNREFUSED') return 'connection refused'
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return `its host name does not resolve (${code})`
  if (NOT_TLS.test(code)) return 'it does not speak TLS, so its URL starts with http://'
  if (UNTRUSTED.test(code))
    return `its certificate is not trusted (${error.message}), and NODE_EXTRA_CA_CERTS does not name its issuer`
  return messageOf(error)
}
