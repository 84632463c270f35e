// The Overview screen. The summary comes first, and the evidence for it below.

import { isAdmin, mayReadAny } from '../api/scopes.ts'
import type { Identity } from '../api/types.ts'
import { Transfers } from '../members/transfers.tsx'
import type { Polled } from '../state/feed.ts'
import { saidOnce } from '../ui/advice.ts'
import { Icon } from '../ui/icon.tsx'
import { Card, Notice, Status } from '../ui/parts.tsx'
import { Hints, Repair } from './background.tsx'
import { Charts } from './charts.tsx'
import { Events } from './events.tsx'
import { Advice } from './finding-list.tsx'
import { type Finding, findingsOf } from './health.ts'
import { Callers } from './callers.tsx'
import { HotKeys } from './hot-keys.tsx'
import { MemberTable } from './member-table.tsx'
import { RefusedCommands } from './refused-commands.tsx'
import { RingCard } from './ring.tsx'
import { Storage } from './storage.tsx'

export function OverviewScreen(props: { polled: Polled; identity: Identity; isStale: boolean }) {
  const { polled, identity, isStale } = props
  const findings = findingsOf(polled)
  const [worst] = findings
  const others = saidOnce(findings).slice(1)
  const isFirstOfScreen = ({ what, screen }: Finding): boolean =>
    findings.find((one) => one.screen === screen)?.what === what
  return (
    <>
      {!isStale && (
        <section class={`health ${worst.tone}`} aria-label="Health">
          <Icon name={worst.tone} />
          <div>
            <h1 aria-live="polite">{worst.what}</h1>
            <p>
              <Advice finding={worst} hasLink />
            </p>
            {others.length > 0 && (
              <ul>
                {others.map((finding) => (
                  <li>
                    <Status tone={finding.tone} /> <strong>{finding.what}</strong>{' '}
                    <Advice finding={finding} hasLink={isFirstOfScreen(finding)} />
                  </li>
                ))}
              </ul>
            )}
          </div>
        </section>
      )}
      {polled.isMonitored ? (
        <Charts history={polled.history} />
      ) : (
        <Notice tone="info">
          Traffic, memory, disk, hints, repair and events need a token with the <code>monitor</code> scope.
        </Notice>
      )}
      <div class="split">
        <MemberTable polled={polled} />
        <RingCard polled={polled} />
      </div>
      <RefusedCommands polled={polled} />
      {polled.isMonitored && (
        <div class="split">
          <Events polled={polled} />
          <Storage polled={polled} />
        </div>
      )}
      {polled.isMonitored && (
        <div class="thirds">
          <Hints polled={polled} />
          <Repair polled={polled} mayStart={isAdmin(identity)} />
          <Card title="Transfers" note="Partitions that move between members.">
            <Transfers polled={polled} />
          </Card>
        </div>
      )}
      {polled.isMonitored && <Callers />}
      {mayReadAny(identity) && <HotKeys />}
    </>
  )
}
