// The Members screen: each member with the changes that it allows, and the progress of the current change.

import { useState } from 'preact/hooks'
import { isAdmin } from '../api/scopes.ts'
import type { Identity, Member } from '../api/types.ts'
import { MemberName, MemberState, sortedMembers } from '../overview/member-state.tsx'
import type { Snapshot } from '../state/feed.ts'
import { Store, useStore } from '../state/store.ts'
import { formatCount } from '../ui/format.ts'
import { Button, Card, Notice, Table } from '../ui/parts.tsx'
import { type Change, ChangeDialog } from './change-dialog.tsx'
import { isMoving, Transfers } from './transfers.tsx'

/** The last change that was started from this page. */
const last = new Store<{ started: (Change & { readonly atMs: number }) | null }>({ started: null })

/** A leave may begin and end between two polls, so the member's state does not always tell. */
export function wasToldToLeave(member: string): boolean {
  const { started } = last.state
  return started?.kind === 'leave' && started.member.name === member
}

const DONE = { leave: 'has left the cluster', remove: 'has been removed', weight: 'has its new weight' }

export function MembersScreen({ snapshot, identity }: { snapshot: Snapshot; identity: Identity }) {
  const [change, setChange] = useState<Change | null>(null)
  const { started } = useStore(last)
  const members = sortedMembers(snapshot)
  const mayChange = isAdmin(identity)
  const isDone =
    started !== null &&
    snapshot.askedAtMs > started.atMs &&
    !isMoving(snapshot) &&
    (started.kind === 'weight' || !members.some(({ name }) => name === started.member.name))
  const action = (member: Member, kind: Change['kind'], label: string, whyNot: string | false) => (
    <Button
      class={kind === 'remove' ? 'danger' : ''}
      aria-label={`${label} ${member.name}`}
      disabled={whyNot !== false}
      title={whyNot || undefined}
      onClick={() => setChange({ kind, member })}
    >
      {label}…
    </Button>
  )
  const isAlone = members.length === 1 && 'A cluster needs at least one member.'
  const contact = members.find(({ status }) => status === 'alive' || status === 'self') ?? members[0]
  return (
    <>
      <header class="heading">
        <h1>Members</h1>
        <p class="note">
          {mayChange
            ? 'Every change shows its plan first. Nothing moves until you confirm it.'
            : 'Changing the members needs a token with the admin scope.'}
        </p>
      </header>
      {(started || isMoving(snapshot)) && (
        <Card title="Progress">
          {isMoving(snapshot) ? (
            <Transfers snapshot={snapshot} />
          ) : isDone ? (
            <Notice tone="ok">{`${started.member.name} ${DONE[started.kind]}, and all data has moved.`}</Notice>
          ) : (
            <Notice tone="info">The change has been accepted.</Notice>
          )}
        </Card>
      )}
      <section class="card">
        <Table
          label="Members"
          head={[
            'Member',
            'State',
            'Zone',
            'Address',
            'Version',
            '>Weight',
            '>Partitions',
            ...(mayChange ? ['>Change'] : []),
          ]}
        >
          <tbody class="stacked">
            {members.map((member) => (
              <tr key={member.name}>
                <th scope="row">
                  <MemberName snapshot={snapshot} name={member.name} />
                </th>
                <td>
                  <MemberState snapshot={snapshot} member={member} />
                </td>
                <td data-label="Zone">{member.zone ?? '–'}</td>
                <td data-label="Address">{member.clientUrl.replace(/^http:\/\//, '')}</td>
                <td data-label="Version">
                  {member.version ?? '–'}
                  {member.version !== null && member.featureLevel === 0 && <small>feature level 0</small>}
                </td>
                <td class="number" data-label="Weight">
                  {member.weight}
                </td>
                <td class="number" data-label="Partitions">
                  {formatCount(member.ownedPartitions)}
                </td>
                {mayChange && (
                  <td class="actions">
                    {action(member, 'weight', 'Weight', member.status === 'leaving' && 'It is leaving.')}
                    {action(member, 'leave', 'Leave', isAlone || whyNotLeave(member))}
                    {action(
                      member,
                      'remove',
                      'Remove',
                      member.name === snapshot.node && 'It serves this page, so let it leave.',
                    )}
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </Table>
      </section>
      {mayChange && (
        <div class="thirds">
          <Card title="Add a member">
            <p class="note">
              Start a node with <code>quorate start --join {contact?.peerAddress}</code>, or any member’s peer address.
              It appears here and receives its share of the data.
            </p>
          </Card>
          <Card title="Leave">
            <p class="note">
              For a member that is running. It hands off its data first and then exits, so no copy is lost.
            </p>
          </Card>
          <Card title="Remove">
            <p class="note">
              For a member that is gone for good. The others rebuild its replicas from their own copies.
            </p>
          </Card>
        </div>
      )}
      {change && (
        <ChangeDialog
          change={change}
          snapshot={snapshot}
          onClose={() => setChange(null)}
          onStarted={() => {
            last.set({ started: { ...change, atMs: Date.now() } })
            setChange(null)
          }}
        />
      )}
    </>
  )
}

function whyNotLeave({ status }: Member): string | false {
  if (status === 'unreachable') return 'An unreachable member cannot hand off its data.'
  return status === 'leaving' && 'It is already leaving.'
}
