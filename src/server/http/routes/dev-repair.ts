// /v1/dev/repair (dev mode only): pauses and resumes hinted handoff and anti-entropy on all members.

import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import type { DevRepair, DevRepairSwitches } from '../../node/api.ts'
import type { NodeApi } from '../../node/node.ts'
import { flag, only, optional, texts } from '../../../support/schemas/parts.ts'
import { DevRepairJson } from '../../../support/schemas/status.ts'
import { jsonDoc } from '../openapi/docs.ts'
import { jsonRoutes } from './json-routes.ts'
import type { MemberPorts } from './member-ports.ts'
import { DevForwarding, FORWARDING_HEADERS } from './dev-forwarding.ts'

const PATH = '/v1/dev/repair'

export const SwitchesJson = only(
  {
    handoff: optional(flag('False pauses the delivery of hints. Hints are still stored.')),
    antiEntropy: optional(flag('False pauses the regular syncs between replicas.')),
  },
  { description: 'Sets both switches. A repair that is omitted runs.' },
)
export const SwitchesSetJson = Type.Object({
  handoff: flag(),
  antiEntropy: flag(),
  unreached: texts('The members that did not confirm the change.'),
})

export function devRepairRoutes(
  app: FastifyInstance,
  node: NodeApi,
  switches: DevRepairSwitches,
  ports: MemberPorts,
): void {
  const forwarding = new DevForwarding(node, ports, PATH)
  const route = jsonRoutes(app, 'dev')
  route('GET', PATH, {
    permission: 'monitor',
    operationId: 'getRepairSwitches',
    summary: 'Shows whether hinted handoff and anti-entropy are paused',
    description: 'The receiving node asks all other members, with the request’s token, and waits up to a second.',
    headers: FORWARDING_HEADERS,
    answer: jsonDoc('The switches of the receiving node, and those of each member.', DevRepairJson),
    handler: async (request) => {
      const answers = await forwarding.get(request, DevRepairJson)
      const own = switches.get()
      const members = [{ name: node.name, ...own }]
      const unreached: string[] = []
      for (const { name, body } of answers) {
        if (body === null) unreached.push(name)
        else members.push({ name, handoff: body.handoff, antiEntropy: body.antiEntropy })
      }
      return { ...own, syncing: node.status.repair().running, members, unreached }
    },
  })
  route<{ Body: Partial<DevRepair> }>('PUT', PATH, {
    permission: 'admin',
    operationId: 'setRepairSwitches',
    summary: 'Pauses or resumes hinted handoff and anti-entropy, for experiments',
    description:
      'Applies to the whole cluster, like a change of the links. A pause is answered once the syncs in progress have ended. A member in dev mode that restarts learns the switches from the others. A repair that resumes starts at once. Read repair is never paused, and neither are `POST /v1/repair` and the syncs that a rebuild, a change of members or the memory buckets of a crashed node need.',
    headers: FORWARDING_HEADERS,
    body: SwitchesJson,
    answer: jsonDoc('The state of the switches.', SwitchesSetJson),
    handler: async (request) => {
      const { handoff = true, antiEntropy = true } = request.body
      const wanted = { handoff, antiEntropy }
      const unreached = await forwarding.put(request, {
        body: wanted,
        applyHere: () => switches.set(wanted),
        schema: DevRepairJson,
        isInEffect: (others) => antiEntropy || !(node.status.repair().running || others.some(({ syncing }) => syncing)),
      })
      return { ...wanted, unreached }
    },
  })
}
