// What the findings about the size and the zones of the ring share.

import { isHostZone } from '../../../dynamo/cluster/members/host-zones.ts'
import type { RingMember } from '../../../core/ring/shares.ts'
import type { MemberStatus } from '../../../support/schemas/status.ts'
import type { ClusterState } from '../api.ts'

type Zoned = Pick<RingMember, 'name'> & { readonly zone: string | null }

/** The members once all requested changes have finished. */
export function stayingIn({ members, change }: ClusterState): MemberStatus[] {
  return members.filter(({ name }) => !change?.leaving.includes(name))
}

/**
 * The members by zone, for the zones that an operator has named. A zone that has only the processes of the node of the
 * same name is what `--processes` chooses by itself.
 */
export function namedZones<Member extends Zoned>(members: readonly Member[]): Map<string, Member[]> {
  const byZone = Map.groupBy(members, ({ zone }) => zone ?? '')
  return new Map(
    byZone.entries().filter(([zone, alike]) => zone !== '' && !alike.every(({ name }) => isHostZone({ name, zone }))),
  )
}

/** The words that follow the `--join` in the advice to start a node. */
export function andItsZone(members: readonly Zoned[]): string {
  return namedZones(members).size > 0 ? ' and the --zone of its machine' : ''
}

/** The options of a new node, in words. */
export function howToJoin(members: readonly MemberStatus[]): string {
  const contact = members.find(({ status }) => status !== 'unreachable')
  return `${contact ? `"--join ${contact.peerAddress}"` : '--join'}${andItsZone(members)}`
}
