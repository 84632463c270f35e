// Offers a bucket setting that a view needs: a button for an administrator, and a note for anyone else.

import { request, segment } from '../api/http.ts'
import type { Settings } from '../api/types.ts'
import { useAction } from '../state/hooks.ts'
import { Button, Failure } from '../ui/parts.tsx'

interface Props {
  readonly bucket: string
  readonly changes: Partial<Settings>
  readonly label: string
  /** Undefined if the token may not change settings. */
  readonly onChanged: (() => void) | undefined
}

export function TurnOn({ bucket, changes, label, onChanged }: Props) {
  const action = useAction()
  if (onChanged === undefined)
    return (
      <span>
        An administrator can turn on <code>{Object.keys(changes).join(', ')}</code>.
      </span>
    )
  const save = (): Promise<void> =>
    request(`v1/buckets/${segment(bucket)}`, { method: 'PUT', json: changes }).then(onChanged)
  return (
    <>
      <Button class="link" disabled={action.isBusy} onClick={() => action.run(save)}>
        {label}
      </Button>
      <Failure error={action.error} />
    </>
  )
}
