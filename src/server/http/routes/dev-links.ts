// /v1/dev/links (dev mode only): injects faults into the peer links of all members, and shows their effect.

import type { FastifyInstance } from 'fastify'
import type { DevLinks } from '../../node/api.ts'
import type { NodeApi } from '../../node/node.ts'
import { LinksJson, type Links } from '../../../support/schemas/status.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { jsonRoutes } from './json-routes.ts'
import type { MemberPorts } from './member-ports.ts'
import { Refusal } from '../errors/problems.ts'
import { DevLinksJson, LinksSetJson } from '../openapi/schemas.ts'
import { quoted } from '../errors/wording.ts'
import { DevForwarding, EFFECT_WITHIN_MS, FORWARDING_HEADERS } from './dev-forwarding.ts'

const PATH = '/v1/dev/links'

type MemberLinks = Links['members'][number]

export function devLinksRoutes(
  app: FastifyInstance,
  node: NodeApi,
  setLinks: (links: DevLinks) => void,
  ports: MemberPorts,
): void {
  let current: DevLinks = { cut: [], delayMs: 0, dropRate: 0 }
  const forwarding = new DevForwarding(node, ports, PATH)

  const ownLinks = (): MemberLinks => ({
    name: node.name,
    cut: current.cut.flatMap(([a, b]) => (a === node.name ? [b] : b === node.name ? [a] : [])),
    delayMs: current.delayMs,
    dropRate: current.dropRate,
    unreachable: node.status.peers().flatMap(({ name, reachable }) => (reachable ? [] : [name])),
    hints: node.status.hints().targets.map(({ node, hints }) => ({ node, hints })),
  })

  const route = jsonRoutes(app, 'dev')
  route('GET', PATH, {
    permission: 'monitor',
    operationId: 'getLinks',
    summary: 'Shows each member’s link faults, reachable peers and hints',
    description: 'The receiving node asks all other members, with the request’s token, and waits up to a second.',
    headers: FORWARDING_HEADERS,
    answer: jsonDoc('The links, as each member sees them.', LinksJson),
    handler: async (request) => {
      const answers = await forwarding.get(request, LinksJson)
      const others = answers.map(({ name, body }) => ({ name, links: body?.members.find((one) => one.name === name) }))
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
    description: `Applies to the whole cluster. The receiving node forwards the request, with its token, to all other members. It answers once they have noticed which links are cut and healed, and waits up to ${EFFECT_WITHIN_MS / 1000} s for that. \`unreached\` lists the members that did not confirm, because they are unreachable or not in dev mode; they keep their previous state. A link is cut as soon as either end applies the change. A pair that names a non-member, or one member twice, is refused, and nothing changes on any node.`,
    headers: FORWARDING_HEADERS,
    body: DevLinksJson,
    answer: jsonDoc('The state of the links.', LinksSetJson),
    handler: async (request) => {
      const { cut = [], delayMs = 0, dropRate = 0 } = request.body
      const links = { cut, delayMs, dropRate }
      checkPairs(links, node)
      // A link that drops frames may never come up.
      const changed = dropRate > 0 ? cut : [...current.cut, ...cut]
      const unreached = await forwarding.put(request, {
        body: links,
        applyHere: () => {
          setLinks(links)
          current = links
        },
        schema: LinksJson,
        isInEffect: (others) => areNoticed(changed, [ownLinks(), ...others.flatMap(({ members }) => members)]),
      })
      return { ...links, unreached }
    },
  })
}

/**
 * Whether both ends of each link see it as down if it is cut, and as up otherwise. A link is skipped unless both its
 * ends are in `members`.
 */
function areNoticed(pairs: DevLinks['cut'], members: readonly MemberLinks[]): boolean {
  return pairs.every((pair) => {
    const [a, b] = members.filter(({ name }) => pair.includes(name))
    if (a === undefined || b === undefined) return true
    const isCut = a.cut.includes(b.name) || b.cut.includes(a.name)
    return a.unreachable.includes(b.name) === isCut && b.unreachable.includes(a.name) === isCut
  })
}

/** Throws unless every pair names two different members. */
function checkPairs({ cut }: DevLinks, node: NodeApi): void {
  const members = node.status.cluster().members.map(({ name }) => name)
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
