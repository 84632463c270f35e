// /v1/dev/links (dev mode only): injects faults into the peer links, and shows their effect. Both methods go to the
// client ports of all other members, so they work across a cut. A forwarded request is never forwarded again.

import type { FastifyInstance, FastifyRequest } from 'fastify'
import { Type } from 'typebox'
import { Check } from 'typebox/value'
import type { DevLinks, NodeApi } from '../../node/api.ts'
import { optional, text } from '../../schemas/parts.ts'
import { LinksJson, type Links } from '../../schemas/status.ts'
import { jsonDoc } from '../docs.ts'
import { jsonRoutes } from '../json-routes.ts'
import type { MemberAnswer, MemberPorts } from '../member-ports.ts'
import { Refusal } from '../problems.ts'
import { readFlag } from '../request-headers.ts'
import { DevLinksJson, LinksSetJson } from '../schemas.ts'
import { quoted } from '../wording.ts'

const PATH = '/v1/dev/links'
/** A request with this header set to `?1` applies only to the node that receives it. */
const FORWARDED = 'quorate-forwarded'
const FORWARD_WITHIN_MS = 1000

const headers = Type.Object({
  [FORWARDED]: optional(text('`?1` limits the request to this node.')),
})
type MemberLinks = Links['members'][number]

export function devLinksRoutes(
  app: FastifyInstance,
  node: NodeApi,
  setLinks: (links: DevLinks) => void,
  ports: MemberPorts,
): void {
  let current: DevLinks = { cut: [], delayMs: 0, dropRate: 0 }

  const forward = (request: FastifyRequest, links?: DevLinks): Promise<[string, MemberAnswer | null][]> => {
    const isForwarded = readFlag(FORWARDED, request.headers[FORWARDED], 'bad-header')
    const others = isForwarded ? [] : node.cluster().members.filter(({ name }) => name !== node.name)
    const forwarded = {
      method: links ? 'PUT' : 'GET',
      path: PATH,
      headers: { 'content-type': 'application/json', [FORWARDED]: '?1', authorization: request.headers.authorization },
      body: links && JSON.stringify(links),
      withinMs: FORWARD_WITHIN_MS,
    } as const
    return Promise.all(others.map(async (member) => [member.name, await ports.ask(member, forwarded)]))
  }

  const ownLinks = (): MemberLinks => ({
    name: node.name,
    cut: current.cut.flatMap(([a, b]) => (a === node.name ? [b] : b === node.name ? [a] : [])),
    delayMs: current.delayMs,
    dropRate: current.dropRate,
    unreachable: node.peers().flatMap(({ name, reachable }) => (reachable ? [] : [name])),
    hints: node.hints().targets.map(({ node, hints }) => ({ node, hints })),
  })

  const route = jsonRoutes(app, 'dev')
  route('GET', PATH, {
    permission: 'monitor',
    operationId: 'getLinks',
    summary: 'Shows each member’s link faults, reachable peers and hints',
    description: 'The receiving node asks all other members, with the request’s token, and waits up to a second.',
    headers,
    answer: jsonDoc('The links, as each member sees them.', LinksJson),
    handler: async (request) => {
      const others = (await forward(request)).map(([name, answer]) => ({ name, links: linksIn(answer, name) }))
      return {
        members: [ownLinks(), ...others.flatMap(({ links }) => links ?? [])],
        unreached: others.flatMap(({ name, links }) => (links ? [] : [name])),
      }
    },
  })
  route<{ Body: Partial<DevLinks> }>('PUT', PATH, {
    permission: 'admin',
    operationId: 'setLinks',
    summary: 'Cuts or slows peer links, for experiments',
    description:
      'Applies to the whole cluster. The receiving node forwards the request, with its token, to all other members and waits up to a second. `unreached` lists the members that did not confirm, because they are unreachable or not in dev mode; they keep their previous state. A link is cut as soon as either end applies the change. A pair that names a non-member, or one member twice, is refused, and nothing changes on any node.',
    headers,
    body: DevLinksJson,
    answer: jsonDoc('The state of the links.', LinksSetJson),
    handler: async (request) => {
      const { cut = [], delayMs = 0, dropRate = 0 } = request.body
      const links = { cut, delayMs, dropRate }
      readFlag(FORWARDED, request.headers[FORWARDED], 'bad-header')
      checkPairs(links, node)
      setLinks(links)
      current = links
      const answers = await forward(request, links)
      const unreached = answers.flatMap(([name, answer]) => (answer?.status === 200 ? [] : [name]))
      return { ...links, unreached }
    },
  })
}

function linksIn(answer: MemberAnswer | null, name: string): MemberLinks | undefined {
  if (answer?.status !== 200) return undefined
  try {
    const body: unknown = JSON.parse(answer.text)
    return Check(LinksJson, body) ? body.members.find((member) => member.name === name) : undefined
  } catch {
    return undefined
  }
}

/** Throws unless every pair names two different members. */
function checkPairs({ cut }: DevLinks, node: NodeApi): void {
  const members = node.cluster().members.map(({ name }) => name)
  for (const pair of cut) {
    const nonMember = pair.find((name) => !members.includes(name))
    if (nonMember !== undefined)
      throw new Refusal(
        'bad-body',
        `cut names ${quoted(nonMember)}, which is not a member; the members are: ${members.join(', ')}`,
      )
    if (pair[0] === pair[1])
      throw new Refusal('bad-body', `cut names ${quoted(pair[0])} twice; a link joins two different members`)
  }
}
