// Deletes or clears a bucket after the user has confirmed it in writing.

import { useState } from 'preact/hooks'
import { BucketChanged, changeBucket } from '../api/buckets.ts'
import { ApiError } from '../api/http.ts'
import { useAction } from '../state/hooks.ts'
import { CheckField, Dialog, Form, Submit, TextField } from '../ui/form.tsx'

const ACTIONS = {
  delete: { verb: 'Delete', method: 'DELETE', suffix: '', drops: 'keys and settings on every member' },
  clear: { verb: 'Clear', method: 'POST', suffix: '/clear', drops: 'keys on every member, and keeps its settings' },
} as const

export function DeleteBucketDialog(props: {
  bucket: string
  /** The ETag of the settings that the page shows. Only the one with which the dialog opens counts. */
  etag: string
  kind: keyof typeof ACTIONS
  onClose: () => void
  onDeleted: () => void
}) {
  const { bucket, kind, onClose, onDeleted } = props
  const { verb, method, suffix, drops } = ACTIONS[kind]
  const [etag] = useState(props.etag)
  const [typed, setTyped] = useState('')
  const [withoutAbsent, setWithoutAbsent] = useState(false)
  const action = useAction()
  const isBlocked = action.error instanceof ApiError && action.error.code === 'members-unreachable'
  // Not every name can be typed.
  const word = /^[!-~]{1,40}$/.test(bucket) ? bucket : kind
  const isOutdated = action.error instanceof BucketChanged
  const isReady = typed === word && !isOutdated
  const query = withoutAbsent ? '?withoutAbsent=true' : ''
  const remove = (): Promise<void> => changeBucket(bucket, etag, { method }, suffix + query).then(onDeleted)
  return (
    <Dialog title={verb} name={bucket} onClose={onClose}>
      <Form onSubmit={() => isReady && action.run(remove)}>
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
        {isOutdated && <p>Cancel, and look at the bucket again.</p>}
        <Submit action={action} onCancel={onClose} isDanger isReady={isReady}>
          {verb} bucket
        </Submit>
      </Form>
    </Dialog>
  )
}
