// The first changes that a start makes to the data directory: it removes what a crash has left behind, and marks the
// files that corruption has affected. These changes follow recovery, which only reads, and the node's decision to
// start.
// Invariant: nothing is removed or truncated because it could not be read.

import { reportIfBug } from '../../../errors.ts'
import type { Disk, DiskFile } from '../../../support/ports/disk.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import { MANIFEST, numberOf, plainNameOf, TEMPORARY } from '../format/file-header.ts'
import type { StoredFile } from '../directory/inventory.ts'
import type { MeteredDisk } from '../space/metered-disk.ts'
import { markCorrupted, quarantine, removeOrQuarantine } from '../directory/quarantine.ts'
import type { Recovered } from './recovery.ts'
import { updateRereadLists } from './reread-lists.ts'

/**
 * Makes the changes that recovery has listed. `disk` must have measured its files. Resolves with the number of bytes of
 * incomplete writes that were dropped.
 */
export async function cleanUp(disk: MeteredDisk, recovered: Recovered, logger: Logger): Promise<number> {
  const { inventory, leftovers, corrupted } = recovered
  for (const name of inventory.names) if (name === `${plainNameOf(name)}${TEMPORARY}`) await disk.remove(name)
  let tornBytes = 0
  if (leftovers.tail) tornBytes += await truncate(disk, leftovers.tail.name, leftovers.tail.offset, logger)
  if (leftovers.unusedSegment) tornBytes += await removeUnused(disk, leftovers.unusedSegment, logger)
  if (corrupted.length > 0) await markCorrupted(disk, [...recovered.toQuarantine, ...affectedValues(disk, recovered)])
  else await removeOutdated(disk, leftovers.outdated, inventory.marked)
  await updateRereadLists(disk, recovered)
  // The WAL is about to write a new manifest.
  if (recovered.toQuarantine.has(MANIFEST)) await quarantine(disk, MANIFEST)
  return tornBytes
}

/** The value files with bytes to which no recovered record refers. Those may be the values of the lost records. */
function affectedValues(disk: MeteredDisk, { state }: Recovered): string[] {
  const { byFile } = state.memtable.references
  return [...disk.sizes()].flatMap(([name, bytes]) => {
    const number = numberOf('values', name)
    return number !== null && (byFile.get(number) ?? 0) < bytes ? [name] : []
  })
}

async function removeOutdated(disk: Disk, outdated: readonly StoredFile[], marked: ReadonlySet<string>): Promise<void> {
  if (outdated.length + marked.size === 0) return
  // The previous process may have been killed before it synced the rename of their replacement. Sync first, so that a
  // power loss cannot destroy both the files and their replacement.
  await disk.syncDirectory()
  const names = outdated.map(({ name }) => name)
  // Only a file's header proves that it belongs to this storage, so a file without one is quarantined.
  const unproven = outdated.filter(({ header }) => header === null).map(({ name }) => name)
  await removeOrQuarantine(disk, names, new Set([...marked, ...unproven]))
}

async function removeUnused(disk: Disk, { name, bytes }: StoredFile, logger: Logger): Promise<number> {
  await disk.remove(name)
  await disk.syncDirectory()
  logger.warn({ file: name, bytes }, 'removed a WAL segment that was never used')
  return bytes
}

async function truncate(disk: Disk, name: string, offset: number, logger: Logger): Promise<number> {
  const file = await disk.open(name, 'existing')
  const bytes = (await endOfContent(file, offset)) - offset
  await file.truncate(offset)
  await file.sync()
  await file.close()
  // Preallocated zeros are not worth a report.
  if (bytes > 0) logger.warn({ file: name, offset, bytes }, 'truncated an incomplete last batch of the WAL')
  return bytes
}

/** The offset after the last non-zero byte, or `offset` if only zeros follow it. */
async function endOfContent(file: DiskFile, offset: number): Promise<number> {
  const STEP = 1 << 20
  let end = offset
  for (let at = offset; at < file.size; at += STEP) {
    // Recovery has read these bytes and found no batch, so an error here affects only the count.
    const bytes = await file.read(at, STEP).catch(reportIfBug)
    const last = bytes?.findLastIndex((byte) => byte !== 0) ?? STEP - 1
    if (last >= 0) end = Math.min(at + last + 1, file.size)
  }
  return end
}
