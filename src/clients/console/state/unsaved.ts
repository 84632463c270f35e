// Knows whether the page has an edit that is not saved, and holds back a step that would drop it until the user agrees.

import { useLayoutEffect } from 'preact/hooks'
import { Store } from './store.ts'

/** The two answers to "discard the edit?". */
interface Question {
  readonly discard: () => void
  readonly keep: () => void
}

export const unsaved = new Store<{ hasEdit: boolean; question: Question | null }>({ hasEdit: false, question: null })

/** Is called by the editor. The browser itself asks before the tab is closed or reloaded. */
export function useUnsaved(hasEdit: boolean): void {
  useLayoutEffect(() => {
    if (!hasEdit) return
    const ask = (event: Event): void => {
      if (unsaved.state.hasEdit) event.preventDefault()
    }
    unsaved.set({ hasEdit: true })
    addEventListener('beforeunload', ask)
    return () => {
      unsaved.set({ hasEdit: false })
      removeEventListener('beforeunload', ask)
    }
  }, [hasEdit])
}

/** Takes a step that drops the edit: at once if there is none, and otherwise if the user agrees. */
export function dropEdit(discard: () => void, keep = (): void => {}): void {
  if (unsaved.state.hasEdit) unsaved.set({ question: { discard, keep } })
  else discard()
}
