// Deletes or clears a bucket after the user has confirmed it in writing.

import { useState } from 'preact/hooks'
import { ApiError, request, segment } from '../api/http.ts'
import { useAction } from '../state/hooks.ts'
import { CheckField, Dialog, Form, Submit, TextField } from '../ui/form.tsx'

const ACTIONS = {
  delete: { verb: 'Delete', method: 'DELETE', suffix: '', drops: 'keys and settings on every member' },
  clear: { verb: 'Clear', method: 'POST', suffix: '/clear', drops: 'keys on every member, and keeps its settings' },
} as const

export function DeleteBucketDialog(props: {
  bucket: string
  kind: keyof typeof ACTIONS
  onClose: () => void
  onDeleted: () => void
}) {
  const { bucket, kind, onClose, onDeleted } = props
  const { verb, method, suffix, drops } = ACTIONS[kind]
  const [typed, setTyped] = useState('')
  const [withoutAbsent, setWithoutAbsent] = useState(false)
  const action = useAction()
  const isBlocked = action.error instanceof ApiError && action.error.code === 'members-unreachable'
  const query = withoutAbsent ? '?withoutAbsent=true' : ''
  // Not every name can be typed.
  const word = /^[!-~]{1,40}$/.test(bucket) ? bucket : kind
  const remove = (): Promise<void> =>
    request(`v1/buckets/${segment(bucket)}${suffix}${query}`, { method }).then(onDeleted)
  return (
    <Dialog title={verb} name={bucket} onClose={onClose}>
      <Form onSubmit={() => typed === word && action.run(remove)}>
        <p>This drops the bucket’s {drops}. It cannot be undone.</p>
        <TextField label={`Type ${word} to confirm`} value={typed} onChange={setTyped} autofocus />
        {(isBlocked || withoutAbsent) && (
          <CheckField
            label="Go ahead without the unreachable members"
            hint="They drop what they hold of this bucket when they return."
            value={withoutAbsent}
            onChange={setWithoutAbsent}
          />
        )}
        <Submit action={action} onCancel={onClose} isDanger isReady={typed === word}>
          {verb} bucket
        </Submit>
      </Form>
    </Dialog>
  )
}
