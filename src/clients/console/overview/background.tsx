// The repair that runs in the background: hinted handoff and anti-entropy.

import { useRef, useState } from 'preact/hooks'
import { request } from '../api/http.ts'
import type { Polled } from '../state/feed.ts'
import { useAction } from '../state/hooks.ts'
import { byName, counted, formatBytes, formatCount, formatSpan, listed, sum } from '../ui/format.ts'
import { Bar, Button, Card, Empty, Failure, Notice } from '../ui/parts.tsx'

/** Three times the default interval between rounds. */
const RECENT_SYNC_MS = 30_000

interface HintsProps {
  readonly polled: Polled
  readonly title?: string
  /** Chooses the backlogs to show. `holder` keeps the hints for `node`. */
  readonly only?: (backlog: { readonly holder: string; readonly node: string }) => boolean
}

export function Hints({ polled, title = 'Hints', only = () => true }: HintsProps) {
  const held = polled.reports.flatMap(({ name, vitals }) =>
    (vitals?.hints ?? []).map((one) => ({ ...one, holder: name })).filter(only),
  )
  const targets = [...new Set(held.map(({ node }) => node))].sort(byName)
  // Delivery is measured against the largest backlog that this page has seen.
  const peaks = useRef(new Map<string, number>())
  const backlogOf = (target: string): number =>
    sum(held.filter(({ node }) => node === target).map(({ hints }) => hints))
  peaks.current = new Map(
    targets.map((target) => [target, Math.max(backlogOf(target), peaks.current.get(target) ?? 0)]),
  )
  return (
    <Card title={title} note="Writes kept for a replica that missed them.">
      {targets.length === 0 && <Empty title="No hints are waiting" />}
      <ul class="progress">
        {targets.map((target) => {
          const parts = held.filter(({ node }) => node === target)
          const isAway = polled.cluster.members.some(({ name, status }) => name === target && status === 'unreachable')
          const backlog = backlogOf(target)
          const peak = peaks.current.get(target) ?? 1
          return (
            <li key={target}>
              <strong>{`${counted(backlog, 'hint')} for ${target}`}</strong>
              <span class="note">
                {isAway ? 'waiting for it' : `${formatCount(peak - backlog)} delivered while shown here`}
              </span>
              <Bar share={1 - backlog / peak} label={`Hints delivered to ${target}`} />
              <small>
                {formatBytes(sum(parts.map(({ bytes }) => bytes)))} on{' '}
                {parts.length > 2 ? counted(parts.length, 'member') : listed(parts.map(({ holder }) => holder))}, the
                oldest for {formatSpan(Math.max(...parts.map(({ oldestMs }) => oldestMs)))}
              </small>
            </li>
          )
        })}
      </ul>
    </Card>
  )
}

export function Repair({ polled, mayStart }: { polled: Polled; mayStart: boolean }) {
  const action = useAction()
  const [failed, setFailed] = useState<readonly string[] | null>(null)
  const all = polled.reports.flatMap(({ vitals }) => vitals?.repair ?? [])
  const ages = all.flatMap(({ oldestSyncMs }) => oldestSyncMs ?? [])
  const synced = ages.filter((ageMs) => ageMs < RECENT_SYNC_MS).length
  const start = async (): Promise<void> => {
    setFailed(null)
    setFailed((await request<{ failed: string[] }>('v1/repair', { method: 'POST', timeoutMs: 3_600_000 })).failed)
  }
  const who = polled.isShared ? `One member of ${polled.node}` : polled.node
  const button = mayStart && ages.length > 0 && (
    <Button
      disabled={action.isBusy}
      title={`${who} syncs with every reachable member`}
      onClick={() => action.run(start)}
    >
      {action.isBusy ? 'Running…' : 'Run now'}
    </Button>
  )
  return (
    <Card title="Repair" note="Replicas compare and sync. Keys are counted since each member started." actions={button}>
      {ages.length === 0 ? (
        <Empty title="There is no other member to sync with" />
      ) : (
        <ul class="progress">
          <li>
            <strong>{`${synced} of ${ages.length} synced in the last 30 s`}</strong>
            <span class="note">{all.some(({ running }) => running) ? 'running' : ''}</span>
            <Bar share={synced / ages.length} label="Members that synced with all others recently" />
            <small>The oldest sync between two members was {formatSpan(Math.max(...ages))} ago.</small>
          </li>
        </ul>
      )}
      <dl class="facts">
        <dt>Keys repaired by anti-entropy</dt>
        <dd class="number">{formatCount(sum(all.map(({ keysRepaired }) => keysRepaired)))}</dd>
        <dt>Keys repaired by reads</dt>
        <dd class="number">{formatCount(sum(all.map(({ readRepairs }) => readRepairs)))}</dd>
      </dl>
      {failed && (
        <Notice tone={failed.length > 0 ? 'warn' : 'ok'}>{failed.join('; ') || `${who} finished its round.`}</Notice>
      )}
      <Failure error={action.error} />
    </Card>
  )
}
