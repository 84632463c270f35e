// The manifest records the storage's identity, the newest WAL segment, and the batch at which the WAL was cleanly
// closed. It lets recovery detect a missing newest segment and a truncated closed WAL. It also holds the second copy
// of some catalog entries (`format/catalog-copy.ts`), unless the disk is too full for that.
// Invariant: it is replaced atomically, and is durable before `writeManifest` resolves.

import { codeOf } from '../../../errors.ts'
import type { Disk } from '../../../support/ports/disk.ts'
import { type CatalogCopy, encodeCatalogCopy } from '../format/catalog-copy.ts'
import { encodeHeader, HEADER_BYTES, MANIFEST, type StorageKeys, TEMPORARY } from '../format/file-header.ts'
import { isNoSpace, NoSpaceError } from '../space/no-space.ts'

/**
 * Replaces the manifest. `closedAt` is the number of the clean-shutdown batch, or 0 while the WAL is open. If this
 * rejects with `NoSpaceError`, the previous manifest is still in place.
 */
export async function writeManifest(
  disk: Disk,
  keys: StorageKeys,
  segment: number,
  closedAt: number,
  copy: CatalogCopy | null,
): Promise<void> {
  const temporary = MANIFEST + TEMPORARY
  const rest = { lsn: 0, from: 0, to: 0, repeats: false }
  const header = encodeHeader({ kind: 'manifest', ...keys, number: segment, batch: closedAt, ...rest })
  const chunks = copy === null ? [header] : [header, ...encodeCatalogCopy(keys, { ...copy, segment })]
  const file = await disk.open(temporary, 'create').catch((error: unknown) => {
    throw isNoSpace(error) ? new NoSpaceError(error) : error
  })
  let refused: unknown = null
  try {
    await file.append(chunks).catch((error: unknown) => {
      if (!isNoSpace(error)) throw error
      refused = error
    })
    if (refused === null) await file.sync()
  } finally {
    await file.close()
  }
  if (refused !== null) {
    await disk.remove(temporary)
    if (copy !== null) return writeManifest(disk, keys, segment, closedAt, null)
    throw new NoSpaceError(refused)
  }
  try {
    await disk.rename(temporary, MANIFEST)
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
    // Another program has deleted the temporary file.
    return writeManifest(disk, keys, segment, closedAt, copy)
  }
  await disk.syncDirectory()
}

/**
 * Replaces the copy in the manifest of an open WAL. A full disk must still accept the deletion of a bucket, so without
 * space for a new manifest the outdated copy is cut off.
 */
export async function renewCatalogCopy(
  disk: Disk,
  keys: StorageKeys,
  segment: number,
  copy: CatalogCopy | null,
): Promise<void> {
  try {
    return await writeManifest(disk, keys, segment, 0, copy)
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error
  }
  if (!(await disk.list()).includes(MANIFEST)) return
  const file = await disk.open(MANIFEST, 'existing')
  try {
    if (file.size > HEADER_BYTES) await file.truncate(HEADER_BYTES)
    await file.sync()
  } finally {
    await file.close()
  }
}
