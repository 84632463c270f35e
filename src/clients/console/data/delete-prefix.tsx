// Counts the keys with a prefix, and deletes them after the user has confirmed it in writing. Closing the dialog stops it.

import { useEffect, useState } from 'preact/hooks'
import { KEY_OPTIONS } from '../../../support/key-options.ts'
import { request, segment } from '../api/http.ts'
import type { Mode } from '../api/types.ts'
import { useAction, useLoad } from '../state/hooks.ts'
import { Dialog, Form, Submit, TextField } from '../ui/form.tsx'
import { counted } from '../ui/format.ts'
import { Failure, Notice } from '../ui/parts.tsx'

interface Props {
  readonly bucket: string
  readonly mode: Mode
  readonly prefix: string
  readonly onClose: () => void
  /** Also called after a failure, because some keys may be gone. */
  readonly onDeleted: () => void
}

export function DeletePrefixDialog({ bucket, mode, prefix, onClose, onDeleted }: Props) {
  const [seenMode] = useState(mode)
  const [typed, setTyped] = useState('')
  const [found, setFound] = useState(0)
  const [deleted, setDeleted] = useState<number | null>(null)
  const [mayComeBack, setMayComeBack] = useState(false)
  const [closed] = useState(() => new AbortController())
  useEffect(() => () => closed.abort(), [closed])
  const action = useAction()
  const total = useLoad(
    (signal) => runPages(bucket, seenMode, { prefix, dryRun: 'true' }, signal, setFound),
    [bucket, prefix],
  )
  // Not every prefix can be typed.
  const word = /^[!-~]{1,40}$/.test(prefix) ? prefix : 'delete'
  // Even with no keys, a cache may have negative entries to drop.
  const isReady = typed === word && total.value !== undefined
  const remove = async (): Promise<void> => {
    const before = deleted ?? 0
    setDeleted(before)
    const deletion = runPages(bucket, seenMode, { prefix }, closed.signal, (count) => setDeleted(before + count))
    const { hintsPending } = await deletion.finally(onDeleted)
    setMayComeBack(hintsPending)
    if (!closed.signal.aborted && !hintsPending) onClose()
  }
  return (
    <Dialog title="Delete the keys that begin with" name={prefix} onClose={onClose}>
      <Form onSubmit={() => isReady && action.run(remove)}>
        {total.isLoading && <p role="status">Counting: {counted(found, 'key')} so far.</p>}
        {total.value !== undefined && (
          <p>
            This deletes {counted(total.value.count, 'key')}, and any that get this prefix meanwhile. It cannot be
            undone.
          </p>
        )}
        <Failure error={total.error} retry={total.reload} />
        <TextField label={`Type ${word} to confirm`} value={typed} onChange={setTyped} autofocus />
        {deleted !== null && (
          <p role="status">
            Deleted {action.error && 'at least '}
            {counted(deleted, 'key')} so far. {action.error && 'Delete again to remove the rest.'}
          </p>
        )}
        {(mayComeBack || total.value?.hintsPending) && (
          <Notice tone="warn">
            Writes to this bucket wait as hints, so keys may come back. Delete again when all members are up.
          </Notice>
        )}
        <Submit action={action} onCancel={onClose} isDanger isReady={isReady}>
          Delete keys
        </Submit>
      </Form>
    </Dialog>
  )
}

/** A page that has begun is awaited, so that the list of keys is right when it is loaded again. */
async function runPages(
  bucket: string,
  mode: Mode,
  query: Readonly<Record<string, string>>,
  signal: AbortSignal,
  onProgress: (count: number) => void,
): Promise<{ count: number; hintsPending: boolean }> {
  let count = 0
  let hintsPending = false
  for (let cursor: string | null = ''; cursor !== null && !signal.aborted;) {
    const path: string = `v1/kv/${segment(bucket)}?${new URLSearchParams({ ...query, cursor }).toString()}`
    const page = await request<{ deleted: number; cursor: string | null; hintsPending?: true }>(path, {
      method: 'DELETE',
      headers: { [KEY_OPTIONS.expectConflict.header]: mode },
    })
    count += page.deleted
    hintsPending ||= page.hintsPending === true
    cursor = page.cursor
    onProgress(count)
  }
  return { count, hintsPending }
}
