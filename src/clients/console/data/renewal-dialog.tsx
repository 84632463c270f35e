// Asks again before a write drops an expiry that the user has not seen. The answer holds for later renewals too, or a key
// that is renewed all the time, such as a lock, could never be deleted.

import type { Version } from '../api/keys.ts'
import { Dialog } from '../ui/form.tsx'
import { Button } from '../ui/parts.tsx'
import { expiryInWords } from './value-view.tsx'

export interface Renewal {
  readonly verb: 'Delete' | 'Save'
  /** The key's version with its new expiry. */
  readonly version: Version
  readonly proceed: () => void
}

export function RenewalDialog({ name, renewal, onClose }: { name: string; renewal: Renewal; onClose: () => void }) {
  const { verb, version, proceed } = renewal
  const confirm = (): void => {
    onClose()
    proceed()
  }
  return (
    <Dialog title={verb} name={name} onClose={onClose}>
      <p>
        <strong>Someone has renewed this key since you read it</strong>, so it may still be in use.{' '}
        {version.expiresMs === null
          ? 'It no longer expires.'
          : `It now expires on ${expiryInWords(version.expiresMs)}.`}{' '}
        {verb === 'Save' && 'Saving replaces that with the expiry that you chose.'}
      </p>
      <footer>
        <Button autofocus onClick={onClose}>
          Cancel
        </Button>
        <Button class="primary danger" onClick={confirm}>
          {verb} anyway
        </Button>
      </footer>
    </Dialog>
  )
}
