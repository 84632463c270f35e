// Says that the serving node has stopped answering, and links to the consoles of the other members.

import { ApiError } from '../api/http.ts'
import { wasToldToLeave } from '../members/actions.tsx'
import type { Polled } from '../state/feed.ts'
import { consoleOf } from '../state/route.ts'
import { formatTime, sentence } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'

export function Disconnected({ error, polled }: { error: Error; polled: Polled | undefined }) {
  const node = polled?.node ?? 'The node'
  const isSilent = !(error instanceof ApiError) || error.status === 0
  const members = polled?.cluster.members ?? []
  const others = members.filter((member) => !polled?.servers.includes(member.name) && consoleOf(member) !== null)
  const own = members.find(({ name }) => name === polled?.servers[0])
  const hasLeft = polled !== undefined && own === undefined
  const [tone, state] = hasLeft
    ? (['info', 'has left the cluster'] as const)
    : own?.status === 'leaving' || wasToldToLeave(node)
      ? (['warn', 'was leaving the cluster and no longer answers'] as const)
      : (['bad', isSilent ? 'is unreachable' : 'cannot report on the cluster'] as const)
  return (
    <section class={`health ${tone}`} role="alert">
      <Icon name={tone} />
      <div>
        <h2>{`${node}, which serves this page, ${state}.`}</h2>
        <p>
          {!isSilent && `${sentence(error.message)} `}
          {!hasLeft && 'The console keeps trying.'}
          {polled && ` What you see is from ${formatTime(polled.askedAtMs)}.`}
        </p>
        {others.length > 0 && (
          <p class="row">
            Open the console on another member:
            {others.slice(0, 5).map((member) => (
              <a href={consoleOf(member) ?? ''}>{member.name}</a>
            ))}
          </p>
        )}
      </div>
    </section>
  )
}
