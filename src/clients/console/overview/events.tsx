// The recent events of the cluster or of one member, newest first.

import { useState } from 'preact/hooks'
import type { ClusterEvent } from '../api/types.ts'
import type { Polled } from '../state/feed.ts'
import { formatTime } from '../ui/format.ts'
import { Button, Card, Empty, Status } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'
import type { Tone } from '../ui/icon.tsx'

const SHOWN_AT_FIRST = 8

const KINDS: Readonly<Record<ClusterEvent['kind'], readonly [Tone, string]>> = {
  started: ['info', 'Started'],
  down: ['bad', 'Down'],
  up: ['ok', 'Back'],
  membership: ['info', 'Members'],
  bucket: ['info', 'Settings'],
  repair: ['ok', 'Repair'],
  alert: ['warn', 'Alert'],
  cleared: ['ok', 'Cleared'],
}

export function Events({ polled, member }: { polled: Polled; member?: string }) {
  const [showsAll, setShowsAll] = useState(false)
  const events = polled.events.filter((event) => member === undefined || event.member === member).reverse()
  const toggle = events.length > SHOWN_AT_FIRST && (
    <Button onClick={() => setShowsAll(!showsAll)}>{showsAll ? 'Show fewer' : `Show all ${events.length}`}</Button>
  )
  return (
    <Card
      title="Recent events"
      note={
        polled.isShared
          ? 'The latest events that the members of this host have seen while they were running, newest first.'
          : `The latest events that ${polled.node} has seen while it was running, newest first.`
      }
      actions={toggle}
    >
      {events.length === 0 && (
        <Empty title={member === undefined ? 'No events were reported' : 'None of them is about this member'} />
      )}
      <ul class="events">
        {events.slice(0, showsAll ? undefined : SHOWN_AT_FIRST).map(({ atMs, kind, text }) => {
          // A node that was upgraded after it served this page may know more kinds.
          const [tone, word] = KINDS[kind] ?? ['info', 'Event']
          return (
            <li key={`${atMs} ${kind} ${text}`}>
              <time class="note" dateTime={new Date(atMs).toISOString()}>
                {formatTime(atMs)}
              </time>
              <Status tone={tone}>{word}</Status>
              <Visible text={kind === 'cleared' ? `No longer true: ${text}` : text} />
            </li>
          )
        })}
      </ul>
    </Card>
  )
}
