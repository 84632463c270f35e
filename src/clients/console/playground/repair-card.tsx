// Pauses hinted handoff and anti-entropy, and counts what each repair has done, so that each can be watched on its own.

import { useState } from 'preact/hooks'
import type { DevRepairStatus } from '../../../support/schemas/status.ts'
import { request } from '../api/http.ts'
import type { Polled } from '../state/feed.ts'
import { asError, useLoad } from '../state/hooks.ts'
import { CheckField } from '../ui/form.tsx'
import { formatCount, sum } from '../ui/format.ts'
import { Card, Failure, Loading } from '../ui/parts.tsx'

const PATH = 'v1/dev/repair'
const POLL_MS = 1500

type Switches = Pick<DevRepairStatus, 'handoff' | 'antiEntropy'>

/** What the user has asked for. It is shown until a poll that began after `confirmedAtMs` reports the switches. */
interface Wanted {
  readonly switches: Switches
  readonly confirmedAtMs: number
}

let lastChange: Promise<unknown> = Promise.resolve()

/** Changes are sent one after the other, so that quick clicks take effect in their order. */
function send(switches: Switches): Promise<unknown> {
  const change = lastChange.then(() => request(PATH, { method: 'PUT', json: switches }))
  lastChange = change.catch(() => {})
  return change
}

export function RepairCard({ polled, hints }: { polled: Polled; hints: number }) {
  const [wanted, setWanted] = useState<Wanted | null>(null)
  const [error, setError] = useState<Error>()
  const poll = useLoad(
    async (signal) => ({ askedAtMs: Date.now(), ...(await request<DevRepairStatus>(PATH, { signal })) }),
    [],
    POLL_MS,
  )
  const isPollOutdated = wanted !== null && wanted.confirmedAtMs >= (poll.value?.askedAtMs ?? 0)
  const shown = isPollOutdated ? wanted.switches : poll.value

  const change = (switches: Switches): void => {
    setError(undefined)
    setWanted({ switches, confirmedAtMs: Infinity })
    send(switches)
      .catch((failure: unknown) => setError(asError(failure)))
      .finally(() =>
        setWanted((last) => (last?.switches === switches ? { switches, confirmedAtMs: Date.now() } : last)),
      )
  }

  const repairs = polled.reports.flatMap(({ vitals }) => vitals?.repair ?? [])
  return (
    <Card title="Repairs" note="Pause both, write across a cut link, heal it, and resume one at a time.">
      <Failure error={error ?? poll.error} />
      {shown ? (
        <>
          <CheckField
            label="Hinted handoff"
            hint="Delivers the writes that a replica missed, as soon as it is reachable."
            value={shown.handoff}
            onChange={(handoff) => change({ handoff, antiEntropy: shown.antiEntropy })}
          />
          <CheckField
            label="Anti-entropy"
            hint="Compares the replicas every ten seconds, and copies what differs."
            value={shown.antiEntropy}
            onChange={(antiEntropy) => change({ handoff: shown.handoff, antiEntropy })}
          />
        </>
      ) : (
        !poll.error && <Loading what="the repairs" />
      )}
      <p class="note">Read repair always runs: a read mends each stale replica that it asks.</p>
      <dl class="facts">
        <dt>Hints waiting</dt>
        <dd class="number">{formatCount(hints)}</dd>
        <dt>Keys repaired by reads</dt>
        <dd class="number">{formatCount(sum(repairs.map(({ readRepairs }) => readRepairs)))}</dd>
        <dt>Keys repaired by anti-entropy</dt>
        <dd class="number">{formatCount(sum(repairs.map(({ keysRepaired }) => keysRepaired)))}</dd>
      </dl>
    </Card>
  )
}
