// Asks before an edit that is not saved is dropped (`state/unsaved.ts`).

import { useStore } from '../state/store.ts'
import { unsaved } from '../state/unsaved.ts'
import { Dialog } from '../ui/form.tsx'
import { Button } from '../ui/parts.tsx'

export function DiscardDialog() {
  const { question } = useStore(unsaved)
  if (question === null) return null
  // A dialog also reports that it has closed after it was answered.
  const answer = (choice: 'discard' | 'keep') => (): void => {
    const open = unsaved.state.question
    unsaved.set({ question: null })
    open?.[choice]()
  }
  return (
    <Dialog title="Discard your change?" onClose={answer('keep')}>
      <p>You have edited this value and have not saved it.</p>
      <footer>
        <Button autofocus onClick={answer('keep')}>
          Keep editing
        </Button>
        <Button class="primary danger" onClick={answer('discard')}>
          Discard
        </Button>
      </footer>
    </Dialog>
  )
}
