// Says what became of a key after a write or an expiry. A write's success does not tell that, because a concurrent write
// may survive it, so the words come from the read that follows.

import { Status } from '../ui/parts.tsx'

export type KeyEvent = 'saved' | 'deleted' | 'gone' | 'expired'

/** `values` is how many the key has after the event. It is undefined if the read has failed. */
export function Outcome({ event, values }: { event: KeyEvent; values: number | undefined }) {
  switch (event) {
    case 'saved':
      if (values === undefined || values === 1) return <Status tone="ok">Saved</Status>
      return <Status tone="warn">{values > 1 ? 'Saved beside another value' : 'Saved, but gone again'}</Status>
    case 'deleted':
      if (values === 0) return <Status tone="ok">Deleted</Status>
      if (values === undefined) return <Status tone="warn">The values that you saw are gone</Status>
      return <Status tone="warn">A value that someone wrote meanwhile remains</Status>
    case 'gone':
      return values === 0 ? <Status tone="idle">The key was already gone</Status> : null
    case 'expired':
      return values === 0 ? <Status tone="idle">Expired</Status> : null
  }
}
