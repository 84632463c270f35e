// Preserves the files that corruption has affected. Recovery marks them, and they are renamed to `quarantine-*` at the
// point at which they would otherwise be removed.
// Invariant: a node never removes or overwrites a quarantined file.

import type { Disk } from '../../../support/ports/disk.ts'
import { MANIFEST, MARKER, numberOf, QUARANTINE } from '../format/file-header.ts'

/**
 * Durably creates a corruption marker for each of these files that exists. After a crash, a later recovery may find
 * such a file already superseded by new checkpoints, or attribute the corruption to another file. Only the marker then
 * keeps it from being removed.
 */
export async function markCorrupted(disk: Disk, names: Iterable<string>): Promise<void> {
  const there = new Set(await disk.list())
  for (const name of names) {
    const marker = MARKER + name
    if (!there.has(name) || there.has(marker) || name === MANIFEST) continue
    const file = await disk.open(marker, 'create')
    await file.close()
    there.add(marker)
  }
  await disk.syncDirectory()
}

/**
 * Removes files in the given order, quarantining the corrupt ones instead. If `corrupted` is not empty, it then removes
 * the markers of all segments and checkpoints.
 */
export async function removeOrQuarantine(
  disk: Disk,
  names: readonly string[],
  corrupted: ReadonlySet<string>,
): Promise<void> {
  const there = new Set(await disk.list())
  for (const name of names) {
    if (!there.has(name)) continue
    if (!corrupted.has(name)) await disk.remove(name)
    else await disk.rename(name, quarantineNameOf(name, there))
  }
  if (names.length > 0) await disk.syncDirectory()
  if (corrupted.size === 0) return
  // Remove the markers only after that sync. Without it, a power loss could undo a rename and still keep the removal of
  // its marker.
  for (const name of there) if (isMarker(name)) await disk.remove(name)
  await disk.syncDirectory()
}

/** Durably renames one file, if it exists, and then removes its marker. */
export async function quarantine(disk: Disk, name: string): Promise<void> {
  const there = new Set(await disk.list())
  if (there.has(name)) await disk.rename(name, quarantineNameOf(name, there))
  await disk.syncDirectory()
  if (there.has(MARKER + name)) await disk.remove(MARKER + name)
}

/** Undoes `quarantine`. The marker is durable first, so that the file cannot be removed after a crash. */
export async function unquarantine(disk: Disk, name: string): Promise<void> {
  if (!(await disk.list()).includes(MARKER + name)) await (await disk.open(MARKER + name, 'create')).close()
  await disk.syncDirectory()
  await disk.rename(QUARANTINE + name, name)
  await disk.syncDirectory()
}

/** Whether this marks a segment or a checkpoint. The marker of a value file lasts for as long as that file is in use. */
export function isMarker(name: string): boolean {
  const marked = name.startsWith(MARKER) ? name.slice(MARKER.length) : ''
  return numberOf('segment', marked) !== null || numberOf('checkpoint', marked) !== null
}

/**
 * Returns the name that a file gets in quarantine. Appends a counter if needed, so that an earlier quarantined file is
 * not overwritten.
 */
export function quarantineNameOf(file: string, taken: ReadonlySet<string>): string {
  const wanted = QUARANTINE + file
  let name = wanted
  for (let i = 2; taken.has(name); i++) name = `${wanted}.${i}`
  return name
}
