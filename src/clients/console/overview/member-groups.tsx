// A table of members, grouped by host if some host has several members, and otherwise by zone.

import type { ComponentChildren } from 'preact'
import type { Member } from '../api/types.ts'
import type { Polled } from '../state/feed.ts'
import { hasSharedHost, hostOf } from '../state/hosts.ts'
import { byName } from '../ui/format.ts'
import { Table } from '../ui/parts.tsx'
import { sortedMembers } from './member-state.tsx'

interface Props {
  readonly polled: Polled
  readonly head: readonly string[]
  /** False for a table that has a column for the zone. */
  readonly showsZones: boolean
  readonly row: (member: Member) => ComponentChildren
}

export function MemberGroups({ polled, head, showsZones, row }: Props) {
  const members = sortedMembers(polled)
  const byHost = hasSharedHost(members)
  const byZone = showsZones && members.some(({ zone }) => zone !== null)
  const titleOf = (member: Member): string => {
    const host = hostOf(member)
    const { zone } = member
    if (byHost) return `Host ${host}`
    return !byZone ? '' : zone === null ? 'No zone' : `Zone ${zone}`
  }
  // A host's zone is its own name by default, which is not worth repeating.
  const zonesOf = (group: readonly Member[]): string[] =>
    byHost && byZone ? group.flatMap((one) => (one.zone === null || one.zone === hostOf(one) ? [] : [one.zone])) : []
  return (
    <Table label="Members" head={head}>
      {[...new Set(members.map(titleOf))].sort(byName).map((title) => {
        const group = members.filter((member) => titleOf(member) === title)
        const notes = [...[...new Set(zonesOf(group))].map((zone) => `zone ${zone}`), reachable(group)]
        return (
          <tbody key={title} class="stacked">
            {title && (
              <tr class="group">
                <th scope="rowgroup" colSpan={head.length}>
                  {title} <span class="note">{notes.join(', ')}</span>
                </th>
              </tr>
            )}
            {group.map(row)}
          </tbody>
        )
      })}
    </Table>
  )
}

export function reachable(members: readonly Member[]): string {
  return `${members.filter(({ status }) => status !== 'unreachable').length} of ${members.length} reachable`
}
