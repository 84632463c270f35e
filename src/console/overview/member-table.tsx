// The members by zone, with their reachability, memory and disk.

import type { Member, Vitals } from '../api/types.ts'
import type { Snapshot } from '../state/feed.ts'
import { byName, counted, formatBytes, formatCount } from '../ui/format.ts'
import { Bar, Card, Table } from '../ui/parts.tsx'
import { isNearlyFull, shareOf } from './health.ts'
import { MemberName, MemberState, sortedMembers } from './member-state.tsx'

export function MemberTable({ snapshot }: { snapshot: Snapshot }) {
  const members = sortedMembers(snapshot)
  const zones = [...new Set(members.map(({ zone }) => zone))].sort((a, b) => byName(a ?? '', b ?? ''))
  const hasZones = zones.some((zone) => zone !== null)
  const head = ['Member', 'State', ...(snapshot.isMonitored ? ['Memory', 'Disk', '>Keys'] : [])]
  return (
    <Card title="Members" note={`${reachable(members)}${hasZones ? `, in ${counted(zones.length, 'zone')}` : ''}.`}>
      <Table label="Members" head={head}>
        {zones.map((zone) => {
          const inZone = members.filter((member) => member.zone === zone)
          return (
            <tbody key={zone} class="stacked">
              {hasZones && (
                <tr class="group">
                  <th scope="rowgroup" colSpan={head.length}>
                    {zone === null ? 'No zone' : `Zone ${zone}`} <span class="note">{reachable(inZone)}</span>
                  </th>
                </tr>
              )}
              {inZone.map((member) => (
                <Row key={member.name} snapshot={snapshot} member={member} />
              ))}
            </tbody>
          )
        })}
      </Table>
    </Card>
  )
}

function Row({ snapshot, member }: { snapshot: Snapshot; member: Member }) {
  const vitals = snapshot.reports.find(({ name }) => name === member.name)?.vitals
  const isOld = member.featureLevel === 0 && member.status !== 'unreachable'
  return (
    <tr>
      <th scope="row">
        <MemberName snapshot={snapshot} name={member.name} />
      </th>
      <td>
        <MemberState snapshot={snapshot} member={member} />
      </td>
      {vitals ? (
        <>
          <td data-label="Memory">
            <Gauge label={`Memory of ${member.name}`} usage={vitals.memory} isTight={isNearlyFull(vitals, 'memory')} />
          </td>
          <td data-label="Disk">
            {vitals.disk ? (
              <Gauge label={`Disk of ${member.name}`} usage={vitals.disk} isTight={isNearlyFull(vitals, 'disk')} />
            ) : (
              <span class="note">Memory only</span>
            )}
          </td>
          <td class="number" data-label="Keys">
            {formatCount(vitals.keys)}
          </td>
        </>
      ) : (
        snapshot.isMonitored && (
          <td colSpan={3} class="note">
            {isOld ? 'Its version does not report these.' : 'No report.'}
          </td>
        )
      )}
    </tr>
  )
}

function Gauge({ label, usage, isTight }: { label: string; usage: Vitals['memory']; isTight: boolean }) {
  return (
    <div class="gauge">
      <span>
        {formatBytes(usage.usedBytes)}{' '}
        {usage.bytesMax > 0 && <span class="note">of {formatBytes(usage.bytesMax)}</span>}
      </span>
      <Bar share={shareOf(usage)} label={label} tone={isTight ? 'warn' : 'info'} />
    </div>
  )
}

function reachable(members: readonly Member[]): string {
  return `${members.filter(({ status }) => status !== 'unreachable').length} of ${members.length} reachable`
}
