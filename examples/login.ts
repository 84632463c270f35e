// A login with sessions in Quorate, on express. Run it with `npm run example login`.
// It starts a local cluster unless QUORATE_URL names a node, and listens on PORT (default: 3000).

import { randomBytes } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import express, { type NextFunction, type Request, type Response } from 'express'
import session from 'express-session'
import { connect, QuorateError } from 'quorate/client'
import { QuorateStore } from 'quorate/session'
import { startCluster } from 'quorate/testing'

declare module 'express-session' {
  interface SessionData {
    user: string
    visits: number
    /** The user's count in `logouts` at login. */
    logouts: number
  }
}

const db = await connect(process.env['QUORATE_URL'] ?? (await startCluster()).urls)

// How often each user has logged out everywhere. A session is valid only while that count is the same as at its login, so
// one write ends all sessions, even those that are still being saved. The counts must not expire.
const logouts = await db.atomic<number>('logouts')
const logoutsOf = async (user: string): Promise<number> => (await logouts.get(user)) ?? 0

const app = express()
app.use(express.urlencoded())
app.use(
  session({
    store: new QuorateStore({ client: db, bucket: 'sessions' }),
    secret: process.env['SESSION_SECRET'] ?? randomBytes(32).toString('hex'),
    cookie: { maxAge: 30 * 60_000, sameSite: 'lax' },
    rolling: true,
    resave: false,
    saveUninitialized: false,
  }),
)

/** Destroys the request's session, and gives it an empty one with a new id. */
const regenerate = ({ session }: Request): Promise<void> => promisify(session.regenerate.bind(session))()

app.use(async (request, _response, next) => {
  const { user } = request.session
  if (user !== undefined && request.session.logouts !== (await logoutsOf(user))) await regenerate(request)
  next()
})

app.post('/login', async (request, response) => {
  const { user } = (request.body ?? {}) as { user?: unknown }
  if (typeof user !== 'string' || !/^[^.].{0,99}$/.test(user))
    return void response.status(400).json({ error: 'send user=<name>' })
  const count = await logoutsOf(user)
  // A real application checks a password here. A new id at login prevents session fixation.
  await regenerate(request)
  request.session.user = user
  request.session.logouts = count
  response.json({ user })
})

app.get('/', (request, response) => {
  const { user, visits = 0 } = request.session
  if (user === undefined) return void response.status(401).json({ error: 'log in first' })
  request.session.visits = visits + 1
  response.json({ user, visits: visits + 1 })
})

app.post('/logout', (request, response, next) => {
  request.session.destroy((error) => (error ? next(error) : response.json({ user: null })))
})

app.post('/logout-everywhere', async (request, response) => {
  const { user } = request.session
  if (user === undefined) return void response.status(401).json({ error: 'log in first' })
  await logouts.increment(user)
  response.json({ user: null })
})

// The client's own errors carry the node's status, which express would send to the visitor.
app.use((error: unknown, _request: Request, response: Response, next: NextFunction) => {
  if (!(error instanceof QuorateError) || response.headersSent) return next(error)
  console.error(error)
  response.status(503).json({ error: 'try again later' })
})

const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1', (error) => {
  if (error) throw error
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  console.log(`Listening on ${url}. Try:
  curl -c cookies.txt ${url}/login -d user=alice
  curl -b cookies.txt ${url}/
  curl -b cookies.txt ${url}/logout -X POST
  curl -c cookies.txt ${url}/login -d user=alice
  curl -b cookies.txt ${url}/logout-everywhere -X POST`)
})

// Exiting stops the local cluster and deletes its data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit())
