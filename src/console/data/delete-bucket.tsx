// Deletes a bucket after the user has confirmed it in writing.

import { useState } from 'preact/hooks'
import { request, segment } from '../api/http.ts'
import { useAction } from '../state/hooks.ts'
import { Dialog, Form, TextField } from '../ui/form.tsx'
import { Failure } from '../ui/parts.tsx'
import { Visible } from '../ui/text.tsx'

export function DeleteBucketDialog(props: { bucket: string; onClose: () => void; onDeleted: () => void }) {
  const { bucket, onClose, onDeleted } = props
  const [typed, setTyped] = useState('')
  const action = useAction()
  // Not every name can be typed.
  const word = /^[!-~]{1,40}$/.test(bucket) ? bucket : 'delete'
  const remove = (): Promise<void> => request(`v1/buckets/${segment(bucket)}`, { method: 'DELETE' }).then(onDeleted)
  return (
    <Dialog
      title={
        <>
          Delete <Visible text={bucket} />
        </>
      }
      onClose={onClose}
    >
      <Form onSubmit={() => typed === word && action.run(remove)}>
        <p>This drops the bucket’s keys and settings on every member. It cannot be undone.</p>
        <TextField label={`Type ${word} to confirm`} value={typed} onChange={setTyped} autofocus />
        <Failure error={action.error} />
        <footer>
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button class="primary danger" disabled={typed !== word || action.isBusy}>
            Delete bucket
          </button>
        </footer>
      </Form>
    </Dialog>
  )
}
