// Listens on the client port. Decides what a listening server needs beyond its routes: Expect, address, an orderly end. Knows
// nothing of routes. Invariant: what had begun when it was told to end is answered if it is complete in time; all else is told to go.

import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { FastifyBaseLogger } from 'fastify'
import type { NodeApi } from '../node/api.ts'
import { buildFrontedApp } from './app.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { Connections } from './connections.ts'
import { tooManyConnections } from './failures.ts'
import { isKeyTarget, normalTarget } from './key-target.ts'
import { HTTP_LIMITS, type HttpLimits } from './limits.ts'
import { listen, resolveListenAddresses } from './listeners.ts'
import { mustWait, serveInTurn } from './turns.ts'
import { ValueRequest } from './value-request.ts'
import { quoted } from './wording.ts'

export interface HttpServerOptions {
  readonly node: NodeApi
  readonly host: string
  /** 0: any free one. */
  readonly port: number
  /** Null: silent. */
  readonly logger: FastifyBaseLogger | null
  readonly limits?: Partial<HttpLimits>
  /**
   * Names under which a browser may reach the node, besides `host`, `localhost` and IP addresses. Host is checked if the node
   * listens on loopback only, or if this list is not empty.
   */
  readonly allowedHosts?: readonly string[]
}

export interface HttpServer {
  /** Where it listens: `http://host:port`. */
  readonly address: string
  readonly port: number
  /**
   * From now on each answer ends its connection, and requests that come count as late. Resolves when all connections that were open
   * have ended, or with false after `withinMs`. Whoever connects anew is still answered: it may want to hear that this node is not ready.
   */
  finish(withinMs: number): Promise<boolean>
  /** Listens no longer; lets what has begun finish for at most `withinMs`, then cuts it off. */
  close(withinMs?: number): Promise<void>
}

export async function createHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const { node, host, port, logger, allowedHosts = [] } = options
  const limits: HttpLimits = { ...HTTP_LIMITS, ...options.limits }
  const addresses = await resolveListenAddresses(host)
  const { app, front, bodies, refusalOf, refuse } = await buildFrontedApp({
    node,
    logger,
    limits,
    allowedHosts: addresses.isLoopback || allowedHosts.length > 0 ? [host, ...allowedHosts] : null,
  })
  const warnOfSurplus = rateLimitedWarning(logger, 'turning clients away: the connection limit is reached')
  const limit = new ConnectionLimit(app.server, limits.connectionsMax, () =>
    warnOfSurplus({ connectionsMax: limits.connectionsMax }),
  )
  const connections = new Connections(app.server)
  let isEnding = false
  /** Whether a request is late is settled when it comes, not when its turn has come. */
  const inTurn =
    (serve: Serve): Serve =>
    (request, response) => {
      if (limit.isSurplus(request.socket)) {
        response.shouldKeepAlive = false
        // An orchestrator restarts a node that fails its liveness probe.
        if (request.url !== '/healthz') return refuse(request, response, tooManyConnections(limits.connectionsMax))
      }
      if (isEnding) {
        response.shouldKeepAlive = false
        if (request instanceof ValueRequest) request.isLate = true
      }
      if (mustWait(request, response)) serveInTurn(request, response, () => serve(request, response))
      else serve(request, response)
    }
  const serve = takeRequests(app.server)
  const serveFronted: Serve = (request, response) => {
    if (!front.take(request, response)) serve(request, response)
  }
  app.server.on('request', inTurn(serveFronted))
  const serveExpecting: Serve = (request, response) => {
    // A client that waits to be asked for a body that is refused is answered without having sent it; nothing may follow then.
    const length = Number(request.headers['content-length'] ?? 0)
    const isTooMuch = !bodies.hasRoom(length) && isKeyTarget(normalTarget(request.url ?? '/'))
    if (length > limits.valueBytesMax || isTooMuch || refusalOf(request) !== null) response.shouldKeepAlive = false
    else response.writeContinue()
    serveFronted(request, response)
  }
  app.server.on('checkContinue', inTurn(serveExpecting))
  const refuseExpecting: Serve = (request, response) =>
    refuse(request, response, {
      code: 'expectation-failed',
      detail: `Expect must be 100-continue (got ${quoted(request.headers.expect)})`,
    })
  app.server.on('checkExpectation', inTurn(refuseExpecting))
  const finish = (withinMs: number): Promise<boolean> => {
    isEnding = true
    front.close()
    return connections.end(withinMs)
  }
  const warnOfListener = rateLimitedWarning(logger, 'the client port could not accept connections')
  const listeners = await listen(app, addresses, port, (err) => warnOfListener({ err }))
  const shownHost = host.includes(':') ? `[${host}]` : host
  return {
    address: `http://${shownHost}:${listeners.port}`,
    port: listeners.port,
    finish,
    close: async (withinMs = limits.requestTimeoutMs) => {
      await finish(withinMs)
      listeners.close()
      const closed = app.close()
      connections.cut()
      await closed
    },
  }
}

const WARNING_INTERVAL_MS = 60_000

/** Logs the first occurrence, then at most one line per interval, with the count so far. */
function rateLimitedWarning(logger: FastifyBaseLogger | null, message: string): (fields: object) => void {
  let total = 0
  let nextAtMs = 0
  return (fields) => {
    total++
    if (performance.now() < nextAtMs) return
    nextAtMs = performance.now() + WARNING_INTERVAL_MS
    logger?.warn({ ...fields, total }, message)
  }
}

type Serve = (request: IncomingMessage, response: ServerResponse) => void

/** From whoever listened for requests until now; the result hands them back. */
function takeRequests(server: Server): Serve {
  const listeners = server.listeners('request')
  server.removeAllListeners('request')
  return (request, response) => {
    for (const listener of listeners) listener.call(server, request, response)
  }
}
