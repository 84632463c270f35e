// What each bucket mode does, in the words that the console uses to explain it.

import type { Mode, Settings } from '../api/types.ts'

/** A cache is an `lww` bucket with eviction. It is offered as a mode, because that is how users choose it. */
export type Kind = Mode | 'cache'

export const KINDS: Readonly<Record<Kind, { readonly title: string; readonly does: string; readonly suits: string }>> =
  {
    siblings: {
      title: 'Siblings',
      does: 'Concurrent writes are all kept, and your code merges them.',
      suits: 'Sessions and documents',
    },
    lww: {
      title: 'Last write wins',
      does: 'Of concurrent writes the latest is kept, and the others are dropped.',
      suits: 'Settings, or one writer per key',
    },
    cache: {
      title: 'Cache',
      does: 'The last write wins, and rarely used keys are evicted when memory is short.',
      suits: 'Anything that you can compute again',
    },
    atomic: {
      title: 'Atomic',
      does: 'Conditions and increments are exact. The minority side of a partition gets errors.',
      suits: 'Locks, balances and unique names',
    },
    counter: {
      title: 'Counter',
      does: 'Every increment counts, also on both sides of a partition.',
      suits: 'Page views and usage totals',
    },
    set: {
      title: 'Set',
      does: 'Adds and removes merge by themselves. An add wins over a concurrent remove.',
      suits: 'Tags and memberships',
    },
    map: {
      title: 'Map',
      does: 'Fields merge one by one. The latest value of a field wins.',
      suits: 'Profiles and shopping baskets',
    },
  }

export function kindOf({ conflict, eviction }: Settings): Kind {
  return eviction ? 'cache' : conflict
}

export function isDataType(mode: Mode): mode is 'counter' | 'set' | 'map' {
  return mode === 'counter' || mode === 'set' || mode === 'map'
}
