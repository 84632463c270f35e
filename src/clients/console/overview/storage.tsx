// Where a member keeps its data: in memory, or in value files. Members do not report this to each other, so it is known
// only of those that serve this page.

import type { ComponentChildren } from 'preact'
import { request } from '../api/http.ts'
import type { Polled } from '../state/feed.ts'
import { useLoad } from '../state/hooks.ts'
import { Store, useStore } from '../state/store.ts'
import { byName, counted, formatBytes, formatSpan } from '../ui/format.ts'
import type { NodeStats } from '../../../support/schemas/status.ts'
import { Card, Failure, Notice } from '../ui/parts.tsx'

type Reading = NodeStats['storage'] & { readonly atMs: number }

const POLL_MS = 3000
/** An older reading is shown with its age. */
const FRESH_MS = 30_000

/** The latest reading of each member, because behind a shared port each poll may reach another one. */
const latest = new Store<{ readings: ReadonlyMap<string, Reading> }>({ readings: new Map() })

/** Shows `member`, or without it every member that has answered. `children` stand in for a missing reading. */
export function Storage(props: { polled: Polled; member?: string; children?: ComponentChildren }) {
  const { polled, member, children } = props
  const { readings } = useStore(latest)
  const poll = async (signal: AbortSignal): Promise<void> => {
    const { node, storage } = await request<NodeStats & { node: string }>('v1/stats', { signal })
    latest.set({ readings: new Map(latest.state.readings).set(node, { ...storage, atMs: Date.now() }) })
  }
  const { error } = useLoad(poll, [], POLL_MS)
  const shown = [...readings]
    .filter(([name]) => polled.cluster.members.some((one) => one.name === name) && name === (member ?? name))
    .sort(([a], [b]) => byName(a, b))
  const whose = member === undefined ? `The data of ${polled.node}. ` : ''
  return (
    <Card title="Storage" note={`${whose}Values move to disk when memory runs short.`}>
      {shown.length === 0 && (error ? <Failure error={error} /> : children)}
      {shown.map(([name, reading]) => (
        <div key={name} class="stack tight">
          {member === undefined && (shown.length > 1 || polled.isShared) && <h3>{name}</h3>}
          <ReadingView reading={reading} />
        </div>
      ))}
    </Card>
  )
}

function ReadingView({ reading: { bytes, values, atMs } }: { reading: Reading }) {
  const { liveBytes, deadBytes, unreadable } = values
  const ageMs = Date.now() - atMs
  return (
    <>
      <dl class="facts">
        <dt>Keys and values in memory</dt>
        <dd class="number">{formatBytes(bytes)}</dd>
        <dt>Values on disk</dt>
        <dd class="number">{formatBytes(liveBytes)}</dd>
        <dt>Dead bytes that await compaction</dt>
        <dd class="number">{formatBytes(deadBytes)}</dd>
      </dl>
      {ageMs > FRESH_MS && <small>These figures are {formatSpan(ageMs)} old.</small>}
      {unreadable > 0 && (
        <Notice tone="bad">
          No reachable member has an intact copy of {counted(unreadable, 'value')}. Bring back the members that are
          down, or restore only the keys that <code>quorate backup</code> names as lost.
        </Notice>
      )}
    </>
  )
}
