// A login with sessions in Quorate, on express. Run it with `npm run example login`.
// It starts a local cluster unless QUORATE_URL names a node, and listens on PORT (default: 3000).

import { randomBytes } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import express from 'express'
import session from 'express-session'
import { connect } from 'quorate/client'
import { QuorateStore } from 'quorate/session'
import { startCluster } from 'quorate/testing'

declare module 'express-session' {
  interface SessionData {
    user: string
    visits: number
  }
}

const db = await connect(process.env['QUORATE_URL'] ?? (await startCluster()).urls)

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

app.post('/login', (request, response, next) => {
  const { user } = (request.body ?? {}) as { user?: unknown }
  // A real application checks a password here.
  if (typeof user !== 'string' || user === '') return void response.status(400).json({ error: 'send user=<name>' })
  // A new id at login prevents session fixation.
  request.session.regenerate((error) => {
    if (error) return next(error)
    request.session.user = user
    response.json({ user })
  })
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

const server = app.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1', (error) => {
  if (error) throw error
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  console.log(`Listening on ${url}. Try:
  curl -c cookies.txt ${url}/login -d user=alice
  curl -b cookies.txt ${url}/
  curl -b cookies.txt ${url}/logout -X POST`)
})

// Exiting stops the local cluster and deletes its data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit())
