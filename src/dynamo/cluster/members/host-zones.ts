// Assigns zones when a node with several processes enters a cluster without zones. A node that runs with `--processes`
// takes its own name as its zone. All members without a zone count as one zone, so the ring would give the first such
// node a replica of every partition, however large the cluster is. The same change therefore gives each of those
// members a zone of its own, which adds no constraint to their placement.

import type { Change } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'

/**
 * The fewest members without a zone for which zones are assigned. With fewer other members, each host has a replica of
 * every partition anyway at the default n.
 */
const UNZONED_MIN = 3

export function isHostZone({ name, zone }: { readonly name: string; readonly zone: string }): boolean {
  return zone === nodeNameOf(name)
}

/** The changes to propose together with `change`. There are none in a cluster with zones that an operator has named. */
export function zonesToAdd(table: MemberTable, change: Change): readonly Change[] {
  if ((change.type !== 'set' && change.type !== 'join') || !isHostZone(change)) return []
  const { next, awaitedAttributes } = table.transitions
  const others = next.ringMembers.filter(({ name }) => name !== change.name)
  if (others.some((member) => member.zone !== '' && !isHostZone(member))) return []
  // A member that has restarted with a zone proposes it by itself.
  const hasOwnChange = (name: string): boolean =>
    table.member(name)?.zone !== '' || awaitedAttributes.some((awaited) => awaited.name === name)
  const unzoned = others.filter(({ name, zone }) => zone === '' && !hasOwnChange(name))
  if (unzoned.length < UNZONED_MIN) return []
  return unzoned.map(({ name, weight }) => ({ type: 'set', name, weight, zone: nodeNameOf(name) }))
}
