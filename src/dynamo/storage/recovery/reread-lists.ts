// Lists the files that a later start should try to read again.
//
// A read error may be transient, but a node that starts in spite of one writes a new history, into which the old files
// no longer fit. So it quarantines all of them together, and lists them in `reread-<the first segment of the new
// history>`. A later start can recover that set as a state of its own (`node/reread.ts`).
// Invariant: every change since the oldest list is in a newer list's files, or in the present ones.

import { messageOf, QuorateError, reportIfBug } from '../../../errors.ts'
import type { Disk, ReadableDisk } from '../../../support/ports/disk.ts'
import { MANIFEST, numberOf, plainNameOf, rereadName, TEMPORARY } from '../format/file-header.ts'
import type { StoredFile } from '../directory/inventory.ts'
import { quarantineNameOf } from '../directory/quarantine.ts'
import { recover, type Recovered, type RecoveryWork } from './recovery.ts'
import type { StorageState } from '../storage-state.ts'

/**
 * The most bytes read from a list, which is enough for over 100,000 names. Files listed beyond that count as missing.
 */
const LIST_BYTES_MAX = 4 << 20

export type Reread =
  | { readonly type: 'intact'; readonly state: StorageState }
  | { readonly type: 'damaged'; readonly what: string }

/** The lists among these sorted names, oldest first. */
export function rereadListsIn(names: readonly string[]): string[] {
  return names.filter((name) => numberOf('reread', name) !== null)
}

/**
 * Writes a list after a read error, or removes the lists that no longer apply. Call it before any file of this recovery
 * is quarantined.
 */
export async function updateRereadLists(disk: Disk, recovered: Recovered): Promise<void> {
  const { inventory, files, corrupted, hasReadErrors } = recovered
  const lists = rereadListsIn(inventory.names)
  const interrupted = lists.filter((list) => hasFilesInUse(list, files))
  if (corrupted.length === 0) return removeRereadLists(disk, interrupted)
  // The start that wrote such a list has served nothing, so the list still names all the data.
  if (interrupted.length > 0) return
  if (hasReadErrors) return writeList(disk, recovered)
  // The corruption may have destroyed deletes, which the older files would undo.
  return removeRereadLists(disk, lists)
}

function hasFilesInUse(list: string, files: readonly StoredFile[]): boolean {
  return files.some(({ kind, number }) => kind === 'segment' && number < (numberOf('reread', list) ?? 0))
}

async function writeList(disk: Disk, { inventory, files, start }: Recovered): Promise<void> {
  const taken = new Set(inventory.names)
  const names = [MANIFEST, ...files.map(({ name }) => name)].filter((name) => taken.has(name))
  const list = rereadName(start.segment)
  const file = await disk.open(list + TEMPORARY, 'create')
  try {
    await file.append([Buffer.from(names.map((name) => `${quarantineNameOf(name, taken)}\n`).join(''))])
    await file.sync()
  } finally {
    await file.close()
  }
  await disk.rename(list + TEMPORARY, list)
  await disk.syncDirectory()
}

/** Removes the lists one by one, oldest first, to keep the invariant. The files that they name stay in quarantine. */
export async function removeRereadLists(disk: Disk, lists: readonly string[]): Promise<void> {
  for (const list of lists) {
    await disk.remove(list)
    await disk.syncDirectory()
  }
}

/** Recovers the files of a list, and changes nothing. */
export async function reread(list: string, work: RecoveryWork): Promise<Reread> {
  try {
    const { state, isNew, corrupted } = await recover({ ...work, disk: await viewOf(work.disk, list) })
    const [first] = corrupted
    if (first) return { type: 'damaged', what: `${first.file}: ${first.what}` }
    return isNew ? { type: 'damaged', what: 'the files are missing' } : { type: 'intact', state }
  } catch (error) {
    if (!(error instanceof QuorateError)) reportIfBug(error)
    return { type: 'damaged', what: messageOf(error) }
  }
}

async function readList(disk: ReadableDisk, list: string): Promise<string[]> {
  const file = await disk.open(list, 'existing')
  try {
    const bytes = await file.read(0, Math.min(file.size, LIST_BYTES_MAX))
    return Buffer.from(bytes).toString().split('\n')
  } finally {
    await file.close()
  }
}

/** Shows the listed files under the names that they had before the quarantine. */
async function viewOf(disk: ReadableDisk, list: string): Promise<ReadableDisk> {
  const listed = new Set(await readList(disk, list))
  const present = (await disk.list()).filter((name) => listed.has(name))
  const quarantined = new Map(present.map((name) => [plainNameOf(name) ?? name, name]))
  return {
    list: () => Promise.resolve([...quarantined.keys()]),
    open: (name, mode) => disk.open(quarantined.get(name) ?? name, mode),
  }
}
