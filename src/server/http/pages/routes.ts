// Serves the web console at /console and the API reference at /docs. The pages hold no data, so they need no token.
//
// Any client can store a script under this origin, as a value. The Content-Security-Policy therefore admits scripts by
// a nonce, and not by `'self'`. The names of all other files contain a hash of their content, so browsers may keep them
// for good.

import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { extname, join } from 'node:path'
import type {} from '@fastify/swagger'
import type { FastifyBaseLogger, FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { acceptsGzip, acceptWeight } from '../requests/accept.ts'
import { varyingBy } from '../requests/allowed-origins.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'
import type { BuiltFiles } from './built-files.ts'

/** The `img-src` policy of each page. Swagger UI embeds its icons in its style sheet as data URLs. */
const PAGES = { console: "'self'", docs: "'self' data:" }
const FILE_NAME = /^[\w-]+\.[0-9a-f]{12}\.[a-z]+$/
const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
}
const YEAR_MS = 365 * 86_400_000
const NOT_BUILT =
  'the files of the console and the API reference are missing or could not be built; in a clone, run "npm ci", or "npm run build" to see the error. The API works without them'

/** Whether a browser navigates to `/`. Other clients get the text of `welcome.ts` there. */
export function isBrowserAtRoot({ url = '', method, headers }: IncomingMessage): boolean {
  if ((url.length > 1 && url[1] !== '?') || url[0] !== '/' || (method !== 'GET' && method !== 'HEAD')) return false
  // Java's HttpURLConnection names text/html first by default.
  if (headers['user-agent']?.startsWith('Java/')) return false
  const html = acceptWeight(headers.accept, /^text\/html$/i) ?? 0
  return html > (acceptWeight(headers.accept, /^application\/(?:problem\+)?json$/i) ?? 0)
}

/** `location` is relative, so that it also holds behind a proxy that adds a path prefix. */
export function redirect(reply: FastifyReply, location: string): FastifyReply {
  return reply.header('cache-control', 'no-store').redirect(location)
}

export function pageRoutes(app: FastifyInstance, files: BuiltFiles, logger: FastifyBaseLogger | null): void {
  let lastLogged: unknown = null
  const notBuilt = (err: unknown): never => {
    if (String(err) !== lastLogged) logger?.warn({ err }, 'the console and the API reference are not available')
    lastLogged = String(err)
    throw new Refusal('not-found', NOT_BUILT)
  }
  const options = { config: { permission: 'open' }, schema: { hide: true } } as const

  for (const [page, images] of Object.entries(PAGES)) {
    app.get(`/${page}`, options, async (_request, reply) => {
      const html = await files()
        .then((directory) => readFile(join(directory, `${page}.html`), 'utf8'))
        .catch(notBuilt)
      const nonce = randomBytes(16).toString('base64')
      return reply
        .header('content-type', 'text/html; charset=utf-8')
        .header('cache-control', 'no-store')
        .header('content-security-policy', policy(page, nonce, images))
        .header('x-content-type-options', 'nosniff')
        .header('referrer-policy', 'same-origin')
        .send(html.replaceAll('{{nonce}}', nonce))
    })
    app.get<{ Params: { readonly file: string } }>(`/${page}/:file`, options, async (request, reply) => {
      const { file } = request.params
      if (file === '') return redirect(reply, `../${page}`)
      if (!FILE_NAME.test(file)) throw noSuchFile(file)
      return sendFile(request, reply, await files().catch(notBuilt), file)
    })
  }
}

function policy(page: string, nonce: string, images: string): string {
  return [
    "default-src 'none'",
    `script-src 'nonce-${nonce}'`,
    `style-src 'nonce-${nonce}'`,
    `img-src ${images}`,
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    // The console never turns a string into markup, and the browser enforces that. Swagger UI renders Markdown.
    ...(page === 'console' ? ["require-trusted-types-for 'script'", "trusted-types 'none'"] : []),
  ].join('; ')
}

async function sendFile(
  request: FastifyRequest,
  reply: FastifyReply,
  root: string,
  file: string,
): Promise<FastifyReply> {
  const { send } = await import('@fastify/send')
  const isGzipped = acceptsGzip(request.headers['accept-encoding'])
  const { type, statusCode, headers, stream } = await send(request.raw, isGzipped ? `/${file}.gz` : `/${file}`, {
    root,
    maxAge: YEAR_MS,
    immutable: true,
    acceptRanges: false,
    contentType: false,
  })
  if (statusCode === 412) throw new Refusal('precondition-failed', `the conditions do not hold for ${quoted(file)}`)
  if (type !== 'file') throw noSuchFile(file)
  reply.code(statusCode).headers(headers).header('vary', varyingBy(request, 'Accept-Encoding'))
  if (statusCode === 304) return reply.send()
  if (isGzipped) reply.header('content-encoding', 'gzip')
  return reply.header('content-type', TYPES[extname(file)]).header('x-content-type-options', 'nosniff').send(stream)
}

function noSuchFile(file: string): Refusal {
  return new Refusal('not-found', `this node has no file ${quoted(file)}; reload the page`)
}
