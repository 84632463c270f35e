// A member's name with its colour, and its state in one word.

import type { Member } from '../api/types.ts'
import type { Snapshot } from '../state/feed.ts'
import { hrefOf } from '../state/route.ts'
import { byName, formatSpan } from '../ui/format.ts'
import { Status } from '../ui/parts.tsx'
import type { Tone } from '../ui/tone.ts'
import { beingRemoved, notServing } from './health.ts'

/** Mid-tones that work on both themes. Red is left out, because it marks unreachable members. */
const COLOURS = ['#5b6cf0', '#2aa6a0', '#d9a13b', '#a377d9', '#58a7e0', '#7fae4e', '#d983b4', '#8a94a6']

export function sortedMembers({ cluster }: Snapshot): Member[] {
  return cluster.members.toSorted((a, b) => byName(a.name, b.name))
}

export function colourOf(snapshot: Snapshot, member: string): string {
  const index = sortedMembers(snapshot).findIndex(({ name }) => name === member)
  return COLOURS[Math.max(0, index) % COLOURS.length] ?? ''
}

export function MemberName({ snapshot, name }: { snapshot: Snapshot; name: string }) {
  return (
    <span class="member">
      <i class="swatch" style={{ background: colourOf(snapshot, name) }} />
      {name}
    </span>
  )
}

export function MemberLink({ snapshot, name }: { snapshot: Snapshot; name: string }) {
  return (
    <a href={hrefOf({ screen: 'members', member: name })}>
      <MemberName snapshot={snapshot} name={name} />
    </a>
  )
}

export function MemberState({ snapshot, member }: { snapshot: Snapshot; member: Member }) {
  const [tone, word] = stateOf(snapshot, member)
  const { status, lastHeartbeatMs } = member
  return (
    <>
      <Status tone={tone}>{word}</Status>
      {status === 'unreachable' && lastHeartbeatMs !== null && (
        <small>{`last heard ${formatSpan(lastHeartbeatMs)} ago`}</small>
      )}
    </>
  )
}

function stateOf(
  { cluster, reports, node }: Snapshot,
  { name, status, reachableFrom, slow }: Member,
): readonly [Tone, string] {
  const report = reports.find((one) => one.name === name)
  if (beingRemoved(cluster).includes(name)) return ['warn', 'Being removed']
  if (status === 'unreachable')
    return reachableFrom === 'others' ? ['warn', `Cut off from ${node}`] : ['bad', 'Unreachable']
  if (status === 'joining') return ['info', 'Joining']
  if (status === 'leaving') return ['info', 'Leaving']
  const fault = report?.vitals?.notReady && notServing(name, report.vitals.notReady)
  if (fault) return [fault.tone, fault.word]
  if (report?.vitals?.full) return ['bad', 'Full']
  if (slow) return ['warn', 'Slow']
  if (status === 'filling' || report?.progress?.open) return ['info', 'Receiving data']
  return report?.progress === null ? ['warn', 'Not answering'] : ['ok', 'Up']
}
