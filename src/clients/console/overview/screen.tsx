// The Overview screen. The verdict comes first, and the evidence for it below.

import { isAdmin, mayReadAny } from '../api/scopes.ts'
import type { Identity } from '../api/types.ts'
import { Transfers } from '../members/transfers.tsx'
import type { Snapshot } from '../state/feed.ts'
import { Icon } from '../ui/icon.tsx'
import { Card, Notice, Status } from '../ui/parts.tsx'
import { Hints, Repair } from './background.tsx'
import { Charts } from './charts.tsx'
import { Events } from './events.tsx'
import { findingsOf } from './health.ts'
import { HotKeys } from './hot-keys.tsx'
import { MemberTable } from './member-table.tsx'
import { RefusedCommands } from './refused-commands.tsx'
import { RingCard } from './ring.tsx'
import { Storage } from './storage.tsx'

export function OverviewScreen(props: { snapshot: Snapshot; identity: Identity; isStale: boolean }) {
  const { snapshot, identity, isStale } = props
  const [worst, ...others] = findingsOf(snapshot)
  return (
    <>
      {!isStale && (
        <section class={`health ${worst.tone}`} aria-label="Health">
          <Icon name={worst.tone} />
          <div>
            <h1 aria-live="polite">{worst.what}</h1>
            <p>{worst.advice}</p>
            {others.length > 0 && (
              <ul>
                {others.map(({ tone, what, advice }) => (
                  <li>
                    <Status tone={tone} /> <strong>{what}</strong> {advice}
                  </li>
                ))}
              </ul>
            )}
          </div>
        </section>
      )}
      {snapshot.isMonitored ? (
        <Charts history={snapshot.history} />
      ) : (
        <Notice tone="info">
          Traffic, memory, disk, hints, repair and events need a token with the <code>monitor</code> scope.
        </Notice>
      )}
      <div class="split">
        <MemberTable snapshot={snapshot} />
        <RingCard snapshot={snapshot} />
      </div>
      <RefusedCommands snapshot={snapshot} />
      {snapshot.isMonitored && (
        <div class="split">
          <Events snapshot={snapshot} />
          <Storage snapshot={snapshot} />
        </div>
      )}
      {snapshot.isMonitored && (
        <div class="thirds">
          <Hints snapshot={snapshot} />
          <Repair snapshot={snapshot} mayStart={isAdmin(identity)} />
          <Card title="Transfers" note="Partitions that move between members.">
            <Transfers snapshot={snapshot} />
          </Card>
        </div>
      )}
      {mayReadAny(identity) && <HotKeys />}
    </>
  )
}
