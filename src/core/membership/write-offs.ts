// When an operator replaces a member that is dead, the member is *written off* until it is seen again or the
// replacement is cancelled. A write-off moves no data by itself, and is not part of any digest
// (../removal/replacements.ts).

import { MalformedBytes } from '../bytes.ts'

/** The states of a write-off. A later state in this list overrides an earlier one. */
const STATES = ['unforced', 'forced', 'ended'] as const

export interface WriteOff {
  /** Counts the requests, so that a new one overrides the end of an earlier one. */
  readonly request: number
  readonly state: (typeof STATES)[number]
}

/** The write-offs by storage identity, because a name can join again with new storage. */
export type WriteOffs = ReadonlyMap<string, WriteOff>

/** Returns `mine` itself if `theirs` adds nothing. */
export function mergeWriteOffs(mine: WriteOffs, theirs: WriteOffs): WriteOffs {
  const later = [...theirs].filter(([storage, writeOff]) => {
    const known = mine.get(storage)
    return known === undefined || (writeOff.request - known.request || rankOf(writeOff) - rankOf(known)) > 0
  })
  return later.length === 0 ? mine : new Map([...mine, ...later])
}

export function rankOf({ state }: WriteOff): number {
  return STATES.indexOf(state)
}

/** Throws `MalformedBytes`. */
export function writeOffOf(request: number, rank: number): WriteOff {
  const state = STATES[rank]
  if (state === undefined) throw new MalformedBytes('invalid write-off')
  return { request, state }
}
