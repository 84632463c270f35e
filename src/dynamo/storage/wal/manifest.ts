// The manifest records the storage's identity, the newest WAL segment, and the batch at which the WAL was cleanly
// closed. It lets recovery detect a missing newest segment and a truncated closed WAL.
// Invariant: it is replaced atomically, and is durable before `writeManifest` resolves.

import type { Disk } from '../../../support/ports/disk.ts'
import { encodeHeader, MANIFEST, type StorageKeys, TEMPORARY } from '../format/file-header.ts'
import { isNoSpace, NoSpaceError } from '../space/no-space.ts'

/**
 * `closedAt` is the number of the clean-shutdown batch, or 0 while the WAL is open. If this rejects with
 * `NoSpaceError`, the previous manifest is still in place.
 */
export async function writeManifest(disk: Disk, keys: StorageKeys, segment: number, closedAt: number): Promise<void> {
  const temporary = MANIFEST + TEMPORARY
  const rest = { lsn: 0, from: 0, to: 0, repeats: false }
  const header = encodeHeader({ kind: 'manifest', ...keys, number: segment, batch: closedAt, ...rest })
  const file = await disk.open(temporary, 'create').catch((error: unknown) => {
    throw isNoSpace(error) ? new NoSpaceError(error) : error
  })
  let refused: unknown = null
  try {
    await file.append([header]).catch((error: unknown) => {
      if (!isNoSpace(error)) throw error
      refused = error
    })
    if (refused === null) await file.sync()
  } finally {
    await file.close()
  }
  if (refused !== null) {
    await disk.remove(temporary)
    throw new NoSpaceError(refused)
  }
  await disk.rename(temporary, MANIFEST)
  await disk.syncDirectory()
}
