// Offers a bucket setting that a view needs: a button for an administrator, and a note for anyone else.

import type { Settings } from '../api/types.ts'
import { useAction } from '../state/hooks.ts'
import { Button, Failure } from '../ui/parts.tsx'

/** Changes the settings that the page shows. It is undefined if the token may not. */
export type Configure = ((changes: Partial<Settings>) => Promise<void>) | undefined

interface Props {
  readonly changes: Partial<Settings>
  readonly label: string
  readonly configure: Configure
}

export function TurnOn({ changes, label, configure }: Props) {
  const action = useAction()
  if (configure === undefined)
    return (
      <span>
        An administrator can turn on <code>{Object.keys(changes).join(', ')}</code>.
      </span>
    )
  return (
    <>
      <Button class="link" disabled={action.isBusy} onClick={() => action.run(() => configure(changes))}>
        {label}
      </Button>
      <Failure error={action.error} />
    </>
  )
}
