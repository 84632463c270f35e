// The buttons that change a member, and the progress of the change that they started.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { Member } from '../api/types.ts'
import type { Snapshot } from '../state/feed.ts'
import { Store, useStore } from '../state/store.ts'
import { Button, Card, Notice } from '../ui/parts.tsx'
import { type Change, ChangeDialog } from './change-dialog.tsx'
import { isMoving, Transfers } from './transfers.tsx'

/** The last change that was started from this page. */
const last = new Store<{ started: (Change & { readonly atMs: number }) | null }>({ started: null })

const DONE = {
  leave: 'has left the cluster',
  remove: 'has been removed',
  replace: 'has been replaced',
  weight: 'has its new weight',
}

/** A leave may begin and end between two polls, so the member's state does not always tell. */
export function wasToldToLeave(member: string): boolean {
  const { started } = last.state
  return (started?.kind === 'leave' || started?.kind === 'replace') && started.member.name === member
}

interface Actions {
  readonly buttonsOf: (member: Member) => ComponentChildren
  /** The open dialog, if any. The screen renders it outside its tables. */
  readonly dialog: ComponentChildren
}

export function useActions(snapshot: Snapshot): Actions {
  const [change, setChange] = useState<Change | null>(null)
  const isAlone = snapshot.cluster.members.length === 1 && 'A cluster needs at least one member.'
  const buttonsOf = (member: Member): ComponentChildren => {
    const button = (kind: Change['kind'], label: string, whyNot: string | false) => (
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
    return (
      <>
        {button('weight', 'Weight', member.status === 'leaving' && 'It is leaving.')}
        {button('leave', 'Leave', isAlone || whyNotLeave(member))}
        {button('replace', 'Replace', member.status === 'leaving' && 'It is leaving.')}
        {button('remove', 'Remove', snapshot.servers.includes(member.name) && 'It serves this page, so let it leave.')}
      </>
    )
  }
  const dialog = change && (
    <ChangeDialog
      change={change}
      snapshot={snapshot}
      onClose={() => setChange(null)}
      onStarted={() => {
        last.set({ started: { ...change, atMs: Date.now() } })
        setChange(null)
      }}
    />
  )
  return { buttonsOf, dialog }
}

/** With `member`, the outcome of a change to another member is left out. */
export function Progress({ snapshot, member }: { snapshot: Snapshot; member?: string }) {
  const { started } = useStore(last)
  if (isMoving(snapshot))
    return (
      <Card title="Progress">
        <Transfers snapshot={snapshot} />
      </Card>
    )
  const awaited = snapshot.cluster.replacements.filter((one) => member === undefined || one.member === member)
  const contact = snapshot.cluster.members.find(({ name }) => name === snapshot.node)
  if (awaited.length > 0)
    return (
      <Card title="Progress">
        {awaited.map((one) => (
          <Notice tone="info">
            {one.member} will be replaced once {one.with} joins. Start it with the settings of the other nodes and{' '}
            <code>{`--name ${one.with} --join ${contact?.peerAddress}`}</code>.
          </Notice>
        ))}
      </Card>
    )
  if (started === null || (member !== undefined && member !== started.member.name)) return null
  const isDone =
    snapshot.askedAtMs > started.atMs &&
    (started.kind === 'weight' || !snapshot.cluster.members.some(({ name }) => name === started.member.name))
  return (
    <Card title="Progress">
      {isDone ? (
        <Notice tone="ok">{`${started.member.name} ${DONE[started.kind]}, and the change has finished.`}</Notice>
      ) : (
        <Notice tone="info">The change has been accepted.</Notice>
      )}
    </Card>
  )
}

function whyNotLeave({ status }: Member): string | false {
  if (status === 'unreachable') return 'An unreachable member cannot hand off its data.'
  return status === 'leaving' && 'It is already leaving.'
}
