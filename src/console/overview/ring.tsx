// The ring: one sector for each partition, and one track for each position in its preference list.

import { useMemo, useState } from 'preact/hooks'
import type { Ring } from '../api/types.ts'
import type { Snapshot } from '../state/feed.ts'
import { byName, counted, formatCount, formatShare } from '../ui/format.ts'
import { Card, Loading, Status } from '../ui/parts.tsx'
import { colourOf, MemberName } from './member-state.tsx'

const OUTER = 99
const INNER = 60

export function RingCard({ snapshot }: { snapshot: Snapshot }) {
  return (
    <Card title="Ring" note="Each sector is a partition, and each track one of its replicas.">
      {snapshot.ring ? <RingView snapshot={snapshot} ring={snapshot.ring} /> : <Loading what="the ring" />}
    </Card>
  )
}

function RingView({ snapshot, ring }: { snapshot: Snapshot; ring: Ring }) {
  const [chosen, setChosen] = useState<string | null>(null)
  const [partition, setPartition] = useState<number | null>(null)
  const paths = useMemo(() => pathsOf(ring), [ring])
  const isAway = (member: string): boolean =>
    snapshot.cluster.members.some(({ name, status }) => name === member && status === 'unreachable')
  const point = (event: PointerEvent & { currentTarget: SVGSVGElement }): void => {
    const { left, top, width, height } = event.currentTarget.getBoundingClientRect()
    const [x, y] = [event.clientX - left - width / 2, event.clientY - top - height / 2]
    const turn = (Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1
    setPartition((200 * Math.hypot(x, y)) / width < INNER ? null : Math.floor(turn * ring.partitions))
  }
  const owner = ring.members.find(({ name }) => name === chosen)
  const replicas = partition === null ? undefined : ring.preferenceLists[partition]
  const lines = replicas
    ? [`#${partition}`, ...replicas.slice(0, 3).map((index) => ring.members[index]?.name ?? '')]
    : owner
      ? [formatCount(owner.owned), 'partitions on', owner.name]
      : [formatCount(ring.partitions), 'partitions', `${counted(ring.n, 'replica')} each`]
  return (
    <div class="ring">
      <svg
        viewBox="-100 -100 200 200"
        role="img"
        aria-label={`${ring.partitions} partitions with ${counted(ring.n, 'replica')} each`}
        onPointerMove={point}
        onPointerLeave={() => setPartition(null)}
      >
        {ring.members.map(({ name }, index) => (
          <path
            d={paths[index]}
            fill={colourOf(snapshot, name)}
            opacity={(owner ? owner.name !== name : isAway(name)) ? 0.1 : 1}
          />
        ))}
        {replicas && <path class="pointed" d={sector(partition ?? 0, 1, ring.partitions, INNER, OUTER)} />}
        {lines.map((line, index) => (
          <text
            class={index === 0 ? 'figure' : ''}
            y={index === 0 ? 14 - 6 * lines.length : 18 - 6 * lines.length + 13 * index}
          >
            {line.length > 18 ? `${line.slice(0, 17)}…` : line}
          </text>
        ))}
      </svg>
      <ul aria-label="Share of the partitions">
        {ring.members
          .toSorted((a, b) => byName(a.name, b.name))
          .map(({ name, owned }) => (
            <li key={name}>
              <button
                type="button"
                class="quiet"
                aria-pressed={name === chosen}
                title={`Highlight the ${owned} partitions of ${name}`}
                onClick={() => setChosen(name === chosen ? null : name)}
              >
                <MemberName snapshot={snapshot} name={name} />
                {isAway(name) && <Status tone="bad" />}
                <span class="note">{formatShare(owned, ring.partitions)}</span>
              </button>
            </li>
          ))}
      </ul>
    </div>
  )
}

/** One path for each member. Neighbouring sectors are joined, so that no seam shows between them. */
function pathsOf({ members, preferenceLists, partitions, n }: Ring): string[] {
  const paths = members.map(() => '')
  const track = (OUTER - INNER) / n
  for (let rank = 0; rank < n; rank++) {
    const outer = OUTER - rank * track
    for (let first = 0, end = 1; first < partitions; first = end++) {
      const member = preferenceLists[first]?.[rank]
      while (end < partitions && end - first < partitions / 4 && preferenceLists[end]?.[rank] === member) end++
      if (member !== undefined) paths[member] += sector(first, end - first, partitions, outer - 0.86 * track, outer)
    }
  }
  return paths
}

function sector(first: number, count: number, partitions: number, inner: number, outer: number): string {
  const at = (partition: number, radius: number): string => {
    // Slightly less than a full turn, because an arc that ends where it starts is not drawn.
    const angle = (1.99999 * Math.PI * partition) / partitions
    return `${(radius * Math.sin(angle)).toFixed(3)} ${(-radius * Math.cos(angle)).toFixed(3)}`
  }
  const [last, large] = [first + count, Number(2 * count > partitions)]
  return `M${at(first, outer)}A${outer} ${outer} 0 ${large} 1 ${at(last, outer)}L${at(last, inner)}A${inner} ${inner} 0 ${large} 0 ${at(first, inner)}Z`
}
