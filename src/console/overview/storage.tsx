// Where the serving node keeps its data: in memory, or in value files.

import { request } from '../api/http.ts'
import { useLoad } from '../state/hooks.ts'
import { counted, formatBytes } from '../ui/format.ts'
import { Card, Failure, Notice } from '../ui/parts.tsx'

interface Stats {
  readonly storage: {
    readonly bytes: number
    /** Absent if the node was rolled back after it served this page. */
    readonly values?: Readonly<Record<'liveBytes' | 'deadBytes' | 'unreadable', number>>
  }
}

const POLL_MS = 3000

export function Storage({ node }: { node: string }) {
  const { value, error } = useLoad(
    (signal) => request<Stats>('v1/stats', { signal }),
    [],
    () => POLL_MS,
  )
  const { liveBytes = 0, deadBytes = 0, unreadable = 0 } = value?.storage.values ?? {}
  return (
    <Card title="Storage" note={`The data of ${node}. Values move to disk when memory runs short.`}>
      <Failure error={error} />
      {value && (
        <dl class="facts">
          <dt>Keys and values in memory</dt>
          <dd>{formatBytes(value.storage.bytes)}</dd>
          <dt>Values on disk</dt>
          <dd>{formatBytes(liveBytes)}</dd>
          <dt>Dead bytes that await compaction</dt>
          <dd>{formatBytes(deadBytes)}</dd>
        </dl>
      )}
      {unreadable > 0 && (
        <Notice tone="bad">
          No reachable member has an intact copy of {counted(unreadable, 'value')}. Bring back the members that are
          down, or restore a backup.
        </Notice>
      )}
    </Card>
  )
}
