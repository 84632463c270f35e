// POST /v1/dev/relay/{member} (dev mode only): makes one request on a key through another member. A page may talk only
// to the node that served it, so the console's playground needs this to write on both sides of a partition.
//
// The caller chooses no address, path or header name. It is a POST even for reads, so the browser guard checks its
// origin, and the member's response comes back inside JSON, so a browser never interprets it.

import type { FastifyInstance } from 'fastify'
import { type Static, Type } from 'typebox'
import type { NodeApi } from '../../node/node.ts'
import { optional, text, flag, integer, only } from '../../../support/schemas/parts.ts'
import { checkNames } from '../../service/checks.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { throwIfRejected, unknownMember } from '../errors/failures.ts'
import { jsonRoutes } from './json-routes.ts'
import { keyPath } from '../requests/key-target.ts'
import { ANSWER_BYTES_MAX, type MemberPorts } from './member-ports.ts'
import { Refusal, RETRY } from '../errors/problems.ts'
import { replicaPath } from './dev-replica.ts'

const TEXT_CHARS_MAX = 65_536
const RELAYS_MAX = 64
/** Longer than the member's own timeout of 5 s, so that its error arrives. */
const WITHIN_MS = 8000
const RETURNED_HEADERS = [
  'content-type',
  'quorate-receipt',
  'quorate-explain',
  'quorate-context',
  'quorate-clock',
  'quorate-version',
  'quorate-dot',
  'quorate-siblings',
]

const level = optional(Type.Union([Type.Integer({ minimum: 1, maximum: 15 }), Type.Enum(['one', 'quorum', 'all'])]))
export const RelayJson = only({
  method: Type.Enum(['GET', 'PUT', 'DELETE']),
  bucket: Type.String({ minLength: 1, maxLength: 255 }),
  key: Type.String({ minLength: 1, maxLength: 1024 }),
  text: optional(Type.String({ maxLength: TEXT_CHARS_MAX, description: 'The value of a PUT, as text/plain.' })),
  context: optional(
    Type.String({ pattern: '^[!-~]+$', maxLength: 8192, 'x-expected': 'a context from a response, or "latest"' }),
  ),
  r: level,
  w: level,
  sloppy: optional(flag()),
  replica: optional(flag('Sends a GET or DELETE to `/v1/dev/replica`, for the member’s own copy of the key.')),
})
export const RelayedJson = Type.Object({
  status: integer(),
  headers: Type.Object({}, { additionalProperties: text(), description: `Only ${RETURNED_HEADERS.join(', ')}.` }),
  text: text('The body, decoded as UTF-8.'),
  truncated: flag(`Whether the body was cut at ${ANSWER_BYTES_MAX} bytes.`),
})

export function devRelayRoute(app: FastifyInstance, node: NodeApi, ports: MemberPorts): void {
  let running = 0
  const route = jsonRoutes(app, 'dev')
  route<{ Params: { readonly member: string }; Body: Static<typeof RelayJson> }>('POST', '/v1/dev/relay/:member', {
    permission: 'admin',
    operationId: 'relay',
    summary: 'Reads, writes or deletes a key through another member',
    description: `Sends the request, with its token and \`explain\`, to the member’s client port and waits up to ${WITHIN_MS / 1000} s. A node relays at most ${RELAYS_MAX} requests at a time.`,
    params: Type.Object({ member: Type.String({ minLength: 1, maxLength: 63 }) }),
    body: RelayJson,
    answer: jsonDoc('The member’s response, whatever its status.', RelayedJson),
    problems: ['bad-quorum', 'bad-key', 'key-too-long', 'unknown-member', 'members-unreachable'],
    handler: async ({ params, body, headers: { authorization } }) => {
      const { method, bucket, key, text: value, context, r, w, sloppy, replica } = body
      throwIfRejected(checkNames(bucket, key))
      const member = node.status.cluster().members.find(({ name }) => name === params.member)
      if (!member) throw unknownMember(params.member)
      if (running >= RELAYS_MAX)
        throw new Refusal('overloaded', `this node is already relaying ${RELAYS_MAX} requests; retry later`, {
          headers: RETRY,
        })
      running++
      const answer = await ports
        .ask(member, {
          method,
          path: replica ? replicaPath(bucket, key) : `${keyPath(bucket, key)}?explain=1`,
          headers: {
            authorization,
            'content-type': method === 'PUT' ? 'text/plain; charset=utf-8' : undefined,
            'quorate-context': context,
            'quorate-r': r?.toString(),
            'quorate-w': w?.toString(),
            'quorate-sloppy': sloppy?.toString(),
          },
          body: method === 'PUT' ? (value ?? '') : undefined,
          withinMs: WITHIN_MS,
        })
        .finally(() => running--)
      if (answer === null)
        throw new Refusal('members-unreachable', `${member.name} did not answer at ${member.clientUrl}`, {
          fields: { members: [member.name], outcome: method === 'GET' ? 'not-applied' : 'unknown' },
        })
      const headers = Object.fromEntries(RETURNED_HEADERS.map((name) => [name, answer.headers[name]]))
      return { ...answer, headers }
    },
  })
}
