// The buttons that change a member, and the progress of the change that they started.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { shellWord } from '../../../support/shell-word.ts'
import type { Member } from '../api/types.ts'
import type { Polled } from '../state/feed.ts'
import { Store, useStore } from '../state/store.ts'
import { Button, Card, Notice } from '../ui/parts.tsx'
import { type Change, ChangeDialog } from './change-dialog.tsx'
import { isMoving, Transfers } from './transfers.tsx'

type Started = Change & { readonly atMs: number }

/** The last change that was started from this page. */
const last = new Store<{ started: Started | null }>({ started: null })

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

export function useActions(polled: Polled): Actions {
  const [change, setChange] = useState<Change | null>(null)
  const isAlone = polled.cluster.members.length === 1 && 'A cluster needs at least one member.'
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
        {button('remove', 'Remove', polled.servers.includes(member.name) && 'It serves this page, so let it leave.')}
      </>
    )
  }
  const dialog = change && (
    <ChangeDialog
      change={change}
      polled={polled}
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
export function Progress({ polled, member }: { polled: Polled; member?: string }) {
  const { started } = useStore(last)
  const content = isMoving(polled) ? <Transfers polled={polled} /> : noticesOf(polled, started, member)
  return content && <Card title="Progress">{content}</Card>
}

/** Describes the pending replacements, or else the change that was started from this page. */
function noticesOf(polled: Polled, started: Started | null, member: string | undefined) {
  const awaited = polled.cluster.replacements.filter((one) => member === undefined || one.member === member)
  const contact = polled.cluster.members.find(({ name }) => name === polled.node)
  if (awaited.length > 0)
    return awaited.map((one) => (
      <Notice tone="info">
        {one.member} will be replaced once {one.with} joins. Start it with the settings of {one.member} and{' '}
        <code>{`--name ${one.with} --join ${shellWord(contact?.peerAddress ?? 'HOST')}`}</code>.
      </Notice>
    ))
  if (started === null || (member !== undefined && member !== started.member.name)) return null
  const isDone =
    polled.askedAtMs > started.atMs &&
    (started.kind === 'weight' || !polled.cluster.members.some(({ name }) => name === started.member.name))
  if (!isDone) return <Notice tone="info">The change has been accepted.</Notice>
  return <Notice tone="ok">{`${started.member.name} ${DONE[started.kind]}, and the change has finished.`}</Notice>
}

function whyNotLeave({ status }: Member): string | false {
  if (status === 'unreachable') return 'An unreachable member cannot hand off its data.'
  return status === 'leaving' && 'It is already leaving.'
}
