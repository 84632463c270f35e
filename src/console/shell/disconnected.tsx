// Says that the serving node has stopped answering, and links to the consoles of the other members.

import { ApiError } from '../api/http.ts'
import type { Snapshot } from '../state/feed.ts'
import { formatTime, sentence } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'

export function Disconnected({ error, snapshot }: { error: Error; snapshot: Snapshot | undefined }) {
  const node = snapshot?.node ?? 'The node'
  const isSilent = !(error instanceof ApiError) || error.status === 0
  const others = (snapshot?.cluster.members ?? []).filter(
    ({ name, status, clientUrl }) => name !== node && status !== 'unreachable' && /^https?:\/\//.test(clientUrl),
  )
  return (
    <section class="health bad" role="alert">
      <Icon name="bad" />
      <div>
        <h2>{`${node}, which serves this page, ${isSilent ? 'is unreachable' : 'cannot report on the cluster'}.`}</h2>
        <p>
          {!isSilent && `${sentence(error.message)} `}
          The console keeps trying.
          {snapshot && ` What you see is from ${formatTime(snapshot.askedAtMs)}.`}
        </p>
        {others.length > 0 && (
          <p class="row">
            Open it on another member:
            {others.slice(0, 5).map(({ name, clientUrl }) => (
              <a href={`${clientUrl}/console`}>{name}</a>
            ))}
          </p>
        )}
      </div>
    </section>
  )
}
