// Sends a JSON response as one newline-terminated line. The body is a Buffer, so fastify's serializers leave it alone.

import type { FastifyReply } from 'fastify'

export function sendJson(reply: FastifyReply, value: unknown, status = 200): FastifyReply {
  reply.code(status)
  reply.header('cache-control', 'no-store')
  reply.header('content-type', 'application/json')
  return reply.send(Buffer.from(`${JSON.stringify(value)}\n`))
}
