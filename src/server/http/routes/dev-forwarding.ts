// Passes a request of a dev route on to all other members. It goes to their client ports, so it also crosses a link
// that has been cut. A forwarded request is never forwarded again.

import { setTimeout as delay } from 'node:timers/promises'
import type { FastifyRequest } from 'fastify'
import { type Static, type TObject, type TSchema, Type } from 'typebox'
import { Check } from 'typebox/value'
import type { NodeApi } from '../../node/node.ts'
import type { MemberStatus } from '../../../support/schemas/status.ts'
import type { MemberAnswer, MemberPorts } from './member-ports.ts'
import { flagParameter } from '../parameters.ts'
import { readFlag } from '../requests/request-headers.ts'

/** A request with this header set to `?1` applies only to the node that receives it. */
const FORWARDED = 'quorate-forwarded'
const FORWARD_WITHIN_MS = 1000
/** How long a change waits for a member that is reachable. */
const CHANGE_WITHIN_MS = 5000
export const EFFECT_WITHIN_MS = 15_000
const POLL_MS = 50

export const FORWARDING_HEADERS: TObject = Type.Object({
  [FORWARDED]: flagParameter('`true` limits the request to this node.'),
})

export interface Change<Schema extends TSchema> {
  readonly body: object
  readonly applyHere: () => void
  /** The schema of the state that a member returns for a GET of the route. */
  readonly schema: Schema
  /** Whether the change has taken effect, given this node's own state and the states of the other members. */
  readonly isInEffect: (others: readonly Static<Schema>[]) => boolean
}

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

  /**
   * Applies a change here and then on the other members, and waits until it is in effect on those that have confirmed
   * it. Resolves with the names of the members that did not confirm it.
   */
  async put<Schema extends TSchema>(request: FastifyRequest, change: Change<Schema>): Promise<string[]> {
    // A bad header must be refused before anything has changed.
    const recipients = this.#recipientsOf(request)
    change.applyHere()
    const answers = await this.#ask(recipients, request, JSON.stringify(change.body))
    const unreached = answers.filter(({ answer }) => answer?.status !== 200).map(({ name }) => name)
    const confirmed = recipients.filter(({ name }) => !unreached.includes(name))
    const giveUpAt = performance.now() + EFFECT_WITHIN_MS
    while (confirmed.length > 0 && performance.now() < giveUpAt) {
      const states = await this.#ask(confirmed, request, undefined)
      if (change.isInEffect(states.flatMap(({ answer }) => bodyOf(answer, change.schema) ?? []))) break
      await delay(POLL_MS)
    }
    return unreached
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
    } as const
    const peers = this.#node.status.peers()
    const isReachable = (name: string): boolean => peers.some((peer) => peer.name === name && peer.reachable)
    return Promise.all(
      recipients.map(async (member) => {
        const withinMs = request.method === 'PUT' && isReachable(member.name) ? CHANGE_WITHIN_MS : FORWARD_WITHIN_MS
        return { name: member.name, answer: await this.#ports.ask(member, { ...forwarded, withinMs }) }
      }),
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
