// A rate limiter that any number of servers can share, on fastify. Run it with `npm run example rate-limit`.
// It starts a local cluster unless QUORATE_URL names a node, and listens on PORT (default: 3000).

import fastify from 'fastify'
import { connect, UnavailableError } from 'quorate/client'
import { startCluster } from 'quorate/testing'

const LIMIT = 5
const WINDOW_SECONDS = Number(process.env['WINDOW_SECONDS'] ?? 10)

const db = await connect(process.env['QUORATE_URL'] ?? (await startCluster()).urls)
const requests = await db.atomic<number>('rate-limits')

const app = fastify()

app.addHook('onRequest', async (request, reply) => {
  // Each request gets a number of its own, whichever server it reaches. Only the increment that creates the key sets
  // the TTL, so the window starts with a caller's first request, and the count starts again when the key expires.
  const count = await requests.increment(request.ip, 1, { ttl: WINDOW_SECONDS })
  reply.header('RateLimit-Remaining', Math.max(0, LIMIT - count))
  if (count <= LIMIT) return undefined
  const { expiresAt } = await requests.getEntry(request.ip)
  const seconds = Math.ceil(((expiresAt?.getTime() ?? 0) - Date.now()) / 1000)
  return reply.code(429).header('Retry-After', Math.max(1, seconds)).send({ error: 'too many requests' })
})

// Without a majority of the key's replicas there is no exact count. This limiter then refuses; yours may prefer to allow.
app.setErrorHandler((error, _request, reply) => reply.code(error instanceof UnavailableError ? 503 : 500).send(error))

app.get('/', () => ({ hello: 'world' }))

const url = await app.listen({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 3000) })
console.log(`Listening on ${url}. Try this more than ${LIMIT} times in ${WINDOW_SECONDS} seconds:
  curl -i ${url}`)

// Exiting stops the local cluster and deletes its data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit())
