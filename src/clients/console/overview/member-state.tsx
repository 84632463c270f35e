// A member's name with its colour, and its state in one word.

import type { Member } from '../api/types.ts'
import type { Polled } from '../state/feed.ts'
import { hrefOf } from '../state/route.ts'
import { byName, formatSpan } from '../ui/format.ts'
import { Status } from '../ui/parts.tsx'
import type { Tone } from '../ui/icon.tsx'
import { beingRemoved, notServing } from './health.ts'

/** Mid-tones that work on both themes. Red is left out, because it marks unreachable members. */
const COLOURS = ['#5b6cf0', '#2aa6a0', '#d9a13b', '#a377d9', '#58a7e0', '#7fae4e', '#d983b4', '#8a94a6']

export function sortedMembers({ cluster }: Polled): Member[] {
  return cluster.members.toSorted((a, b) => byName(a.name, b.name))
}

export function colourOf(polled: Polled, member: string): string {
  const index = sortedMembers(polled).findIndex(({ name }) => name === member)
  return COLOURS[Math.max(0, index) % COLOURS.length] ?? ''
}

export function MemberName({ polled, name }: { polled: Polled; name: string }) {
  return (
    <span class="member">
      <i class="swatch" style={{ background: colourOf(polled, name) }} />
      {name}
    </span>
  )
}

export function MemberLink({ polled, name }: { polled: Polled; name: string }) {
  return (
    <a href={hrefOf({ screen: 'members', member: name })}>
      <MemberName polled={polled} name={name} />
    </a>
  )
}

export function MemberState({ polled, member }: { polled: Polled; member: Member }) {
  const [tone, word] = stateOf(polled, member)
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
  { cluster, reports, node }: Polled,
  { name, status, reachableFrom, slow }: Member,
): readonly [Tone, string] {
  const report = reports.find((one) => one.name === name)
  if (beingRemoved(cluster).includes(name)) return ['warn', 'Being removed']
  if (status === 'unreachable')
    return reachableFrom === 'others' ? ['warn', `Cut off from ${node}`] : ['bad', 'Unreachable']
  if (status === 'joining') return ['info', 'Joining']
  if (status === 'leaving') return ['info', 'Leaving']
  const fault = report?.vitals && notServing(name, report.vitals)
  if (fault) return [fault.tone, fault.word]
  if (report?.vitals?.full) return ['bad', 'Full']
  if (slow) return ['warn', 'Slow']
  if (status === 'filling' || report?.progress?.open) return ['info', 'Receiving data']
  return report?.progress === null ? ['warn', 'Not answering'] : ['ok', 'Up']
}
