// Turns the keys of a round into the entries that a page may get: keys, and with a delimiter also folders.
//
// A folder belongs on the page if any of its keys is live, and the listing then continues beyond it. To ask again after
// each folder would take a round trip for each. So a replica skips the rest of a folder after the first key that is live
// in its own copy. If the replicas agree, all those of the folder's first live key have listed that key.
//
// A stale replica may skip too early. So a folder in which no key proves live counts as read only up to its earliest
// skip, and the next round begins there.

import { folderOf, type Grouping } from '../../../core/key-order.ts'
import type { Candidate } from './candidates.ts'
import type { Order } from './scan-order.ts'

/** A key, or a folder. */
export interface Entry {
  /** The key, or the name of the folder. */
  readonly key: string
  readonly isFolder: boolean
  /** The key itself, or those that the round has found in the folder, in order. */
  readonly candidates: Candidate[]
  /** The earliest key after which a replica has skipped the rest of the folder. */
  skippedAfter: string | null
}

/** The entries of a round, in order. `skips` are the keys after which replicas have skipped, in any order. */
export function entriesOf(
  candidates: readonly Candidate[],
  skips: readonly string[],
  grouping: Grouping,
  compare: Order<Pick<Entry, 'key'>>,
): Entry[] {
  const entries: Entry[] = []
  const folders = new Map<string, Entry>()
  const addFolder = (key: string): Entry => {
    const entry = { key, isFolder: true, candidates: [], skippedAfter: null }
    entries.push(entry)
    return entry
  }
  for (const candidate of candidates) {
    const folder = folderOf(candidate.key, grouping)
    if (folder !== null) folders.getOrInsertComputed(folder, addFolder).candidates.push(candidate)
    else entries.push({ key: candidate.key, isFolder: false, candidates: [candidate], skippedAfter: null })
  }
  const sortedCount = entries.length
  for (const key of skips) {
    const folder = folderOf(key, grouping)
    if (folder === null) continue
    // A replica may skip after a key of a partition for which it was not asked, so the folder may have no candidate.
    const entry = folders.getOrInsertComputed(folder, addFolder)
    if (entry.skippedAfter === null || compare({ key }, { key: entry.skippedAfter }) < 0) entry.skippedAfter = key
  }
  return entries.length > sortedCount ? entries.sort(compare) : entries
}
