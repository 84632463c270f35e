// Sends one request through the chosen member, with the chosen quorums.

import { useState } from 'preact/hooks'
import type { Level } from '../api/types.ts'
import { useAction } from '../state/hooks.ts'
import { useStore } from '../state/store.ts'
import { CheckField, Form, SelectField, TextField } from '../ui/form.tsx'
import { Button, Card, Failure } from '../ui/parts.tsx'
import { BUCKET, type KeyRequest, lab, relay } from './lab.ts'

const LEVELS = ['one', 'quorum', 'all']

interface Props {
  readonly names: readonly string[]
  readonly chosen: string
  readonly onChoose: (member: string) => void
}

export function RequestCard({ names, chosen, onChoose }: Props) {
  const { key, log } = useStore(lab)
  const [text, setText] = useState('milk')
  const [r, setR] = useState('quorum')
  const [w, setW] = useState('quorum')
  const [sloppy, setSloppy] = useState(true)
  const [sendsContext, setSendsContext] = useState(true)
  const action = useAction()
  // Each member stands for a client of its own, which knows only the responses that came through that member.
  const context = log.find(
    (one) => one.request.key === key && one.exchange.receipt?.node === chosen && one.context,
  )?.context
  const send = (method: KeyRequest['method']): void =>
    action.run(() =>
      relay(chosen, {
        method,
        key,
        sloppy,
        r: r as Level,
        ...(method !== 'GET' && { w: w as Level, context: sendsContext ? context : undefined }),
        ...(method === 'PUT' && { text }),
      }),
    )
  return (
    <Card title="Send a request" note={`Keys are in the bucket “${BUCKET}”.`}>
      <Form onSubmit={() => send('PUT')}>
        <div class="row entry">
          <SelectField label="Through" options={names} value={chosen} onChange={onChoose} />
          <SelectField label="R" options={LEVELS} value={r} onChange={setR} />
          <SelectField label="W" options={LEVELS} value={w} onChange={setW} />
        </div>
        <div class="row entry">
          <TextField label="Key" value={key} onChange={(next) => lab.set({ key: next })} required />
          <TextField label="Value" value={text} onChange={setText} />
        </div>
        <CheckField
          label="Sloppy quorum"
          hint="Fallbacks may answer for unreachable replicas."
          value={sloppy}
          onChange={setSloppy}
        />
        <CheckField
          label="Send the context"
          hint={
            context
              ? `A write replaces what ${chosen} last returned for this key.`
              : `${chosen} has returned none for this key yet, so a write replaces nothing.`
          }
          value={sendsContext}
          onChange={setSendsContext}
        />
        <Failure error={action.error} />
        <div class="row">
          <button class="primary" aria-disabled={action.isBusy}>
            Write
          </button>
          <Button aria-disabled={action.isBusy} onClick={() => send('GET')}>
            Read
          </Button>
          <Button aria-disabled={action.isBusy} onClick={() => send('DELETE')}>
            Delete
          </Button>
        </div>
      </Form>
    </Card>
  )
}
