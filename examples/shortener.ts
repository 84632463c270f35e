// A URL shortener whose links expire, on fastify. Run it with `npm run example shortener`.
// It starts a local cluster unless QUORATE_URL names a node, and listens on PORT (default: 3000).

import { randomBytes } from 'node:crypto'
import fastify from 'fastify'
import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

const db = await connect(process.env['QUORATE_URL'] ?? (await startCluster()).urls)
const links = await db.lww('links', { codec: 'text', ttl: '30d' })

const app = fastify()

app.post<{ Body?: { url?: unknown } }>('/', async (request, reply) => {
  const target = URL.parse(String(request.body?.url))
  if (target === null || !['http:', 'https:'].includes(target.protocol))
    return reply.code(400).send({ error: 'send {"url": "https://…"}' })
  // With 72 random bits, codes do not collide in practice, so the nodes need not agree on who gets one.
  const code = randomBytes(9).toString('base64url')
  await links.set(code, target.href)
  return reply.code(201).send({ link: `${app.listeningOrigin}/${code}` })
})

app.get<{ Params: { code: string } }>('/:code(^[\\w-]{12}$)', async (request, reply) => {
  const target = await links.get(request.params.code)
  return target === undefined ? reply.code(404).send({ error: 'no such link' }) : reply.redirect(target)
})

const url = await app.listen({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 3000) })
console.log(`Listening on ${url}. Try:
  curl ${url} -H 'Content-Type: application/json' -d '{"url": "https://example.com/a/long/path"}'
  curl -i LINK_IN_THE_RESPONSE`)

// Exiting stops the local cluster and deletes its data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit())
