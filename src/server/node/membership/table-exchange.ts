// Exchanges member tables at once instead of waiting for gossip, so that a command can report what the members know.

import type { Transitions } from '../../../core/membership/transitions.ts'
import { decodeTable } from '../../../dynamo/cluster/members/table-encoding.ts'
import type { Components } from '../components.ts'
import { poll } from '../status/poll.ts'

/** Resolves with the ring members that did not answer. */
export async function exchangeMemberTables(components: Components): Promise<string[]> {
  const transitions = components.membership.table?.transitions
  if (!transitions) return []
  const others = ringMembersOf(transitions).filter((member) => member !== components.options.name)
  const answered = await Promise.all(others.map((member) => exchangeMemberTableWith(components, member)))
  return others.filter((_, i) => !answered[i])
}

/** Resolves with whether the member has answered. */
export async function exchangeMemberTableWith(
  { membership, links, options }: Components,
  member: string,
): Promise<boolean> {
  if (!links.reachable(member)) return false
  const { failureTimeoutMs } = options.timings
  const reply = await poll(links, member, { type: 'members', table: membership.encoded }, failureTimeoutMs)
  if (reply) membership.receive(member, decodeTable(reply.table))
  return reply !== null
}

export function ringMembersOf({ layouts }: Transitions): readonly string[] {
  return layouts.at(-1)?.ringMembers.map(({ name }) => name) ?? []
}
