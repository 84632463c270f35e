// The same small application on express and on fastify. A request's body is a list of steps to take on its session, and
// the response is the session's fields afterwards.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import type { QuorateStore } from '../../../src/clients/adapters/session.ts'

export type Step =
  | readonly ['set', string, unknown]
  | readonly ['remove', string]
  | readonly ['maxAge', number]
  | readonly ['pause', string]
  | readonly ['save' | 'reload' | 'regenerate' | 'destroy']

export interface Reply {
  readonly id: string | undefined
  /** The session's own enumerable properties, other than the middleware's. */
  readonly fields: Record<string, unknown>
  readonly maxAge: number | null | undefined
}

export interface App extends AsyncDisposable {
  readonly url: string
}

export interface AppOptions {
  readonly maxAge?: number
  readonly rolling: boolean
}

type Session = Record<string, unknown> & { cookie: { maxAge: number; originalMaxAge: number | null } }

const SECRET = 'a secret of at least thirty-two characters'

/** Holds requests at their `pause` step. */
export class Gate {
  static readonly all = new Map<string, Gate>()
  readonly step = ['pause', String(Gate.all.size)] as const
  readonly #opened = Promise.withResolvers<void>()
  readonly #full = Promise.withResolvers<void>()
  /** Resolves once the expected number of requests have loaded their session and wait here. */
  readonly reached = this.#full.promise
  #expected: number

  constructor(expected = 1) {
    this.#expected = expected
    Gate.all.set(this.step[1], this)
  }

  open(): void {
    this.#opened.resolve()
  }

  pass(): Promise<void> {
    if (--this.#expected === 0) this.#full.resolve()
    return this.#opened.promise
  }
}

async function takeSteps(request: { session: unknown }, steps: readonly Step[]): Promise<Reply> {
  const current = (): Session => request.session as Session
  for (const step of steps) {
    if (step[0] === 'set') current()[step[1]] = step[2]
    else if (step[0] === 'remove') delete current()[step[1]]
    else if (step[0] === 'maxAge') current().cookie.maxAge = step[1]
    else if (step[0] === 'pause') await Gate.all.get(step[1])?.pass()
    else await promisify(current()[step[0]] as (callback: () => void) => void).call(current())
  }
  const session = request.session as Session | null | undefined
  const fields = Object.entries(session ?? {}).filter(
    ([name]) => name !== 'cookie' && name !== '__fastifySessionMetadata',
  )
  return {
    id: (session?.['id'] ?? session?.['sessionId']) as string | undefined,
    fields: Object.fromEntries(fields.map(([name, value]) => [name, typeof value === 'function' ? 'function' : value])),
    maxAge: session?.cookie.originalMaxAge,
  }
}

export const FRAMEWORKS: Record<string, (store: QuorateStore, options: AppOptions) => Promise<App>> = {
  async express(store, { maxAge, rolling }) {
    const cookie = maxAge === undefined ? {} : { maxAge }
    const server = express()
      .use(express.json())
      .use(expressSession({ store, secret: SECRET, resave: false, saveUninitialized: false, rolling, cookie }))
      .post('/', async (request, response) => void response.json(await takeSteps(request, request.body as Step[])))
      .listen(0, '127.0.0.1')
    await once(server, 'listening')
    return {
      url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    }
  },
  async fastify(store, { maxAge, rolling }) {
    const cookie = { secure: false, ...(maxAge !== undefined && { maxAge }) }
    const app = fastify({ forceCloseConnections: true })
    await app.register(fastifyCookie)
    await app.register(fastifySession, { store, secret: SECRET, saveUninitialized: false, rolling, cookie })
    app.post('/', (request) => takeSteps(request, request.body as Step[]))
    return { url: await app.listen({ host: '127.0.0.1', port: 0 }), [Symbol.asyncDispose]: () => app.close() }
  },
}

/** Keeps the first session cookie that it gets, even beyond its expiry or a logout, as a copied cookie would be kept. */
export class Browser {
  cookie = ''
  lastSetCookie: string | undefined

  async send(app: App, ...steps: Step[]): Promise<Reply> {
    const headers = { 'content-type': 'application/json', cookie: this.cookie }
    const response = await fetch(app.url, { method: 'POST', headers, body: JSON.stringify(steps) })
    const text = await response.text()
    if (response.status !== 200) throw new Error(`${response.status} ${text}`)
    this.lastSetCookie = response.headers.getSetCookie()[0]?.split(';')[0]
    this.cookie ||= this.lastSetCookie ?? ''
    return JSON.parse(text) as Reply
  }

  async fields(app: App): Promise<Reply['fields']> {
    return (await this.send(app)).fields
  }
}
