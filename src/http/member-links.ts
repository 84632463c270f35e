// Forwards `PUT /v1/dev/links` (dev mode only) to the client ports of all other members. A forwarded request is never
// forwarded again.

import type { X509Certificate } from 'node:crypto'
import { checkServerIdentity, type ConnectionOptions, getCACertificates } from 'node:tls'
import { Agent } from 'undici'
import type { DevLinks, NodeApi } from '../node/api.ts'
import { Refusal } from './problems.ts'
import { quoted } from './wording.ts'

/** A request with this header set to `?1` applies only to the node that receives it. */
export const FORWARDED = 'quorate-forwarded'
const FORWARD_WITHIN_MS = 1000

/** Throws unless every pair names two different members. */
export function checkPairs({ cut }: DevLinks, members: readonly string[]): void {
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

/** The nodes of a local cluster share one certificate, which is trusted besides the usual authorities. */
function trusting(
  own: X509Certificate,
): Pick<ConnectionOptions, 'ca' | 'allowPartialTrustChain' | 'checkServerIdentity'> {
  return {
    ca: [own.toString(), ...getCACertificates()],
    allowPartialTrustChain: true,
    checkServerIdentity: (host, presented) =>
      presented.fingerprint256 === own.fingerprint256 ? undefined : checkServerIdentity(host, presented),
  }
}

/** Returns the names of the members that did not confirm the change in time. */
export async function forwardToMembers(
  node: NodeApi,
  links: DevLinks,
  authorization: string | undefined,
  ownCertificate: X509Certificate | null,
): Promise<string[]> {
  const others = node.cluster().members.filter(({ name }) => name !== node.name)
  const agent = new Agent(ownCertificate === null ? {} : { connect: trusting(ownCertificate) })
  const signal = AbortSignal.timeout(FORWARD_WITHIN_MS)
  const confirms = async (origin: string): Promise<boolean> => {
    try {
      const { statusCode, body } = await agent.request({
        origin,
        path: '/v1/dev/links',
        method: 'PUT',
        headers: { 'content-type': 'application/json', [FORWARDED]: '?1', authorization },
        body: JSON.stringify(links),
        signal,
      })
      await body.dump()
      return statusCode === 200
    } catch {
      return false
    }
  }
  try {
    const confirmed = await Promise.all(others.map(({ clientUrl }) => confirms(clientUrl)))
    return others.flatMap(({ name }, index) => (confirmed[index] ? [] : [name]))
  } finally {
    await agent.destroy()
  }
}
