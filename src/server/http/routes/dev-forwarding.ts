// Passes a request of a dev route on to all other members. It goes to their client ports, so it also crosses a link that
// has been cut. A forwarded request is never forwarded again.

import type { FastifyRequest } from 'fastify'
import { type Static, type TObject, type TSchema, Type } from 'typebox'
import { Check } from 'typebox/value'
import type { NodeApi } from '../../node/api.ts'
import type { MemberStatus } from '../../../support/schemas/status.ts'
import type { MemberAnswer, MemberPorts } from './member-ports.ts'
import { flagParameter } from '../parameters.ts'
import { readFlag } from '../requests/request-headers.ts'

/** A request with this header set to `?1` applies only to the node that receives it. */
const FORWARDED = 'quorate-forwarded'
const FORWARD_WITHIN_MS = 1000

export const FORWARDING_HEADERS: TObject = Type.Object({
  [FORWARDED]: flagParameter('`true` limits the request to this node.'),
})

export class DevForwarding {
  readonly #node: NodeApi
  readonly #ports: MemberPorts
  readonly #path: string

  constructor(node: NodeApi, ports: MemberPorts, path: string) {
    this.#node = node
    this.#ports = ports
    this.#path = path
  }

  /** Reads the other members' states. A body is null if its member gave no valid answer. */
  async get<Schema extends TSchema>(
    request: FastifyRequest,
    schema: Schema,
  ): Promise<{ readonly name: string; readonly body: Static<Schema> | null }[]> {
    const answers = await this.#ask(this.#recipientsOf(request), request, undefined)
    return answers.map(({ name, answer }) => ({ name, body: bodyOf(answer, schema) }))
  }

  /** Applies a change here and then on the other members. Resolves with the members that did not confirm it. */
  async put(request: FastifyRequest, change: object, applyHere: () => void): Promise<string[]> {
    // A bad header must be refused before anything has changed.
    const recipients = this.#recipientsOf(request)
    applyHere()
    const answers = await this.#ask(recipients, request, JSON.stringify(change))
    return answers.filter(({ answer }) => answer?.status !== 200).map(({ name }) => name)
  }

  #recipientsOf(request: FastifyRequest): readonly MemberStatus[] {
    const isForwarded = readFlag(FORWARDED, request.headers[FORWARDED], 'bad-header')
    return isForwarded ? [] : this.#node.status.cluster().members.filter(({ name }) => name !== this.#node.name)
  }

  #ask(
    recipients: readonly MemberStatus[],
    request: FastifyRequest,
    body: string | undefined,
  ): Promise<{ readonly name: string; readonly answer: MemberAnswer | null }[]> {
    const forwarded = {
      method: body === undefined ? 'GET' : 'PUT',
      path: this.#path,
      headers: { 'content-type': 'application/json', [FORWARDED]: '?1', authorization: request.headers.authorization },
      body,
      withinMs: FORWARD_WITHIN_MS,
    } as const
    return Promise.all(
      recipients.map(async (member) => ({ name: member.name, answer: await this.#ports.ask(member, forwarded) })),
    )
  }
}

function bodyOf<Schema extends TSchema>(answer: MemberAnswer | null, schema: Schema): Static<Schema> | null {
  if (answer?.status !== 200) return null
  try {
    const body: unknown = JSON.parse(answer.text)
    return Check(schema, body) ? body : null
  } catch {
    return null
  }
}
