// The baseline: a fastify server that only responds. It reads a PUT's body and returns a fixed value for a GET. The
// value's size and the response headers come from its arguments, so that its responses match a node's.

import { fastify } from 'fastify'
import type { BareAnswers } from './load-plan.ts'

const [bytes = '100', answersJson = '{"get":{},"put":{}}'] = process.argv.slice(2)
const value = Buffer.alloc(Number(bytes), 'v')
// The argument comes from the benchmark itself, so it needs no validation.
const headers = JSON.parse(answersJson) as BareAnswers
const app = fastify({ logger: false })
app.addContentTypeParser('application/octet-stream', { parseAs: 'buffer' }, (_request, body, done) => done(null, body))
app.get('/v1/kv/:bucket/:key', (_request, reply) =>
  reply.headers(headers.get).type('application/octet-stream').send(value),
)
app.put('/v1/kv/:bucket/:key', (_request, reply) => reply.headers(headers.put).code(204).send())
await app.listen({ host: '127.0.0.1', port: 0 })
const bound = app.server.address()
process.send?.(bound !== null && typeof bound === 'object' ? bound.port : 0)
process.on('disconnect', () => process.exit())
