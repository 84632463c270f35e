// Lets pages of the origins that the operator names use the API (CORS). `@fastify/cors` answers their preflights. The
// headers of all other responses are set on Node's response, because keys, batches, event streams and refusals under
// overload are written there directly, without the headers that a plugin has put on fastify's reply.
//
// Invariant: no other origin reaches a route of dev mode, and no request is allowed to carry cookies.

import type { IncomingMessage } from 'node:http'
import type { FastifyCorsOptions, FastifyCorsOptionsDelegateCallback } from '@fastify/cors'
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from 'fastify'
import { refusalOnArrival } from '../connections/incoming-request.ts'
import { decodePart, normalTarget, pathOf } from './key-target.ts'

/** The route that the plugin adds for OPTIONS. */
export const PREFLIGHT_ROUTE = '*'

/**
 * The CORS options for a granted preflight. They allow whatever headers the page asks for, because no list could name
 * every `Quorate-Meta-*`.
 */
const GRANTED: FastifyCorsOptions = {
  origin: true,
  methods: ['GET', 'HEAD', 'PUT', 'POST', 'PATCH', 'DELETE'],
  // Chromium's limit, in seconds. Each request is checked again, so a cached grant does not outlast the setting.
  maxAge: 7200,
}
const NOT_GRANTED: FastifyCorsOptions = { origin: false }

const embeddedByAllowedPages = new WeakSet<IncomingMessage>()

/**
 * Whether the request's `Referer` names a page of an allowed origin. The request of a `<script>` or `<link>` element
 * has no `Origin`, and names its page only in that header.
 */
export function isEmbeddedByAllowedPage(request: IncomingMessage): boolean {
  return embeddedByAllowedPages.has(request)
}

export class AllowedOrigins {
  readonly #origins: ReadonlySet<string>

  /** The origins are spelled as browsers send them. */
  constructor(origins: readonly string[]) {
    this.#origins = new Set(origins)
  }

  /** Whether the request comes from an allowed origin, and is for a path that such a page may use. */
  allows({ headers: { origin }, url = '/' }: IncomingMessage): boolean {
    return origin !== undefined && this.#origins.has(origin) && !isDevTarget(url)
  }

  /** Lets an allowed page read the response and all of its headers. */
  share(request: FastifyRequest, { raw: response }: FastifyReply): void {
    const { referer } = request.headers
    if (referer !== undefined && this.#origins.has(URL.parse(referer)?.origin ?? ''))
      embeddedByAllowedPages.add(request.raw)
    if (!this.allows(request.raw)) return
    response.setHeader('access-control-allow-origin', request.headers.origin ?? '')
    response.setHeader('access-control-expose-headers', '*')
    response.setHeader('vary', 'Origin')
  }

  /** Call this before adding the hook that checks tokens, because a preflight carries none. */
  async register(app: FastifyInstance): Promise<void> {
    const { default: cors } = await import('@fastify/cors')
    // Any OPTIONS request other than a granted preflight is answered as if the plugin's route did not exist.
    app.addHook('onRoute', (route) => {
      if (route.url !== PREFLIGHT_ROUTE) return
      route.config = { permission: 'authenticated' }
      route.onRequest = function refusePreflight(_request, reply, _done) {
        reply.callNotFound()
      }
    })
    const delegator: FastifyCorsOptionsDelegateCallback = ({ raw }, decide) =>
      decide(null, this.#grantsPreflight(raw) ? GRANTED : NOT_GRANTED)
    await app.register(cors, { delegator })
    const shareWithOrigin: onRequestHookHandler = (request, reply, done) => {
      this.share(request, reply)
      done()
    }
    app.addHook('onRequest', shareWithOrigin)
  }

  #grantsPreflight(request: IncomingMessage): boolean {
    if (request.method !== 'OPTIONS' || !request.headers['access-control-request-method']) return false
    // After a grant over plain HTTP, the browser would send its token unencrypted.
    return this.allows(request) && refusalOnArrival(request)?.code !== 'tls-required'
  }
}

/** The `Vary` of a response that depends on a request header. It replaces the one that CORS has set. */
export function varyingBy({ server }: Pick<FastifyRequest, 'server'>, header: string): string {
  return server.hasPlugin('@fastify/cors') ? `${header}, Origin` : header
}

function isDevTarget(url: string): boolean {
  const [, version, area] = pathOf(normalTarget(url)).split('/', 3).map(decodePart)
  return version === 'v1' && area === 'dev'
}
