// Decides what stands in the way of removing a host automatically. Each function returns the first obstacle and what to
// do about it, or null.

import type { MemberTable } from '../../../core/membership/member-table.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import type { AbsenceReply } from '../../../support/protocol/removal-messages.ts'
import type { MemberCondition, Prediction } from './member-changes.ts'
import { hostsOf } from '../status/shared-hosts.ts'
import { named } from '../status/waits.ts'

/** Partitions differ in size, and stored data takes more space than its live bytes. */
const ROOM_FACTOR = 1.25

export interface Survey {
  readonly table: MemberTable
  /** The host of each member. */
  readonly hosts: ReadonlyMap<string, string>
  /** The members that the deciding node does not reach. */
  readonly gone: readonly string[]
  /** The members that run a release without automatic removal. */
  readonly outdated: readonly string[]
  readonly replies: ReadonlyMap<string, AbsenceReply | null>
  readonly conditions: ReadonlyMap<string, MemberCondition>
  readonly hostsMin: number
  readonly nMax: number
}

/** The host of each member, although the addresses of those that are `gone` may be outdated. */
export function hostsDespite(gone: readonly string[], members: MemberTable['members']): ReadonlyMap<string, string> {
  const inUse = new Set(members.flatMap(({ name, peerAddress }) => (gone.includes(name) ? [] : peerAddress)))
  // A live member on the very same port has inherited the address, as containers do.
  const byAddress = hostsOf(members.filter(({ name, peerAddress }) => !gone.includes(name) || !inUse.has(peerAddress)))
  // The processes of a node are on one host, even if a dead one still has the node's earlier address.
  return new Map(members.map(({ name }) => [name, byAddress.get(nodeNameOf(name)) ?? nodeNameOf(name)]))
}

/** `members` are the unreachable members of one host. */
export function obstacleAmongMembers(survey: Survey, members: readonly string[]): string | null {
  const { table, hosts, gone, outdated, replies, conditions, hostsMin, nMax } = survey
  const { transitions } = table
  // Nothing waits for an unreachable member that is being removed already, and one that is still joining has no data.
  const isJoining = (name: string): boolean => transitions.step === 'streaming' && !transitions.mayPropose(name)
  const isWrittenOff = (name: string): boolean =>
    gone.includes(name) && (transitions.removed.has(name) || isJoining(name))
  const others = table.names.filter((name) => !members.includes(name) && !isWrittenOff(name))
  const unreachableFrom = (name: string): readonly string[] => replies.get(name)?.unreachable ?? []
  // A new node that has taken over the address of a dead host is not a part of it.
  const sharesHost = (name: string, member: string): boolean =>
    transitions.mayPropose(name) ? hosts.get(name) === hosts.get(member) : nodeNameOf(name) === nodeNameOf(member)
  const rules: readonly (readonly [(name: string) => boolean, string, string])[] = [
    [
      (name) => gone.includes(name),
      'Other members are unreachable too',
      'Start them or repair the network, or use "quorate cluster remove" for those that are gone for good.',
    ],
    [
      (name) => members.some((member) => sharesHost(name, member)),
      'Its host still runs other members',
      'Start the dead member again, or use "quorate cluster remove".',
    ],
    [(name) => outdated.includes(name), 'Some members run a release before 0.4.0', 'Upgrade them.'],
    [(name) => !replies.get(name), 'Some members do not answer', 'If this lasts, check their logs.'],
    [
      (name) => members.some((member) => !unreachableFrom(name).includes(member)),
      'Some members still reach it',
      'Repair its links to the others.',
    ],
    [
      (name) => unreachableFrom(name).some((peer) => others.includes(peer)),
      'Links between other members are down',
      'Repair the network.',
    ],
    [
      (name) => conditions.get(name) === 'away',
      'Some members are rebuilding and need its data',
      'Start the dead host again if its disk still exists. Otherwise use "quorate cluster remove", which may need --force.',
    ],
  ]
  for (const [applies, what, advice] of rules)
    if (others.some(applies)) return `${what}: ${named(others.filter(applies))}. ${advice}`
  const left = new Set(others.filter((name) => !transitions.leaving.includes(name)).map((name) => hosts.get(name))).size
  if (left >= Math.max(hostsMin, nMax)) return null
  const limit = hostsMin >= nMax ? `--hosts-min is ${hostsMin}` : `buckets have n=${nMax}`
  return `Only ${left} of the hosts would remain, and ${limit}. Start a new host with --join.`
}

/** `ownedBy` gives the partition replicas that a member holds now, for all replication factors in use. */
export function obstacleInPlan(
  { table, gone, replies }: Survey,
  plan: Prediction,
  ownedBy: (member: string) => number,
): string | null {
  const byForce = 'Start the dead host again, or use "quorate cluster remove --force".'
  const resyncing = plan.away.filter((name) => !gone.includes(name))
  if (resyncing.length > 0) return `Some members are resyncing or being removed: ${named(resyncing)}. ${byForce}`
  if (plan.quorumsAtRisk > 0)
    return `It may hold the only copies of writes, because a bucket has w=1 or several replicas are on it. ${byForce}`
  if (plan.needsForce) return `It has half of the members or more. ${byForce}`
  for (const resource of ['disk', 'memory'] as const) {
    const rooms = plan.members.flatMap(({ name, after }) => {
      const room = replies.get(name)?.[resource]
      return room ? [{ ...room, name, after, owned: table.transitions.mayPropose(name) ? ownedBy(name) : 0 }] : []
    })
    const total = (of: 'dataBytes' | 'owned'): number => rooms.reduce((sum, one) => sum + (one.owned && one[of]), 0)
    const bytesEach = total('dataBytes') / Math.max(1, total('owned'))
    // A joining node has received a part of its share already.
    const cramped = rooms.filter(
      ({ after, owned, dataBytes, freeBytes }) =>
        ROOM_FACTOR * ((after - owned) * bytesEach - (owned === 0 ? dataBytes : 0)) > freeBytes,
    )
    if (cramped.length === 0) continue
    const [lacks, names] = [resource === 'disk' ? 'disk space' : 'memory', named(cramped.map(({ name }) => name))]
    return `Some members lack the ${lacks} for its data: ${names}. Start a new host with --join, give them more, or delete data.`
  }
  return null
}
