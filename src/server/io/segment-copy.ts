// Keeps a late write of a lock's former holder out of the WAL. A host that is cut off from its volume sends its last
// write when the network returns, whatever has become of its lock. That WAL batch would then have the same number as
// one of the new holder's, and the next start would find the WAL corrupt. So the new holder replaces the newest segment
// by a copy, and the former holder's descriptor leads to a file that no longer has a name.

import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { PRIVATE_FILE_MODE } from './data-directory.ts'
import { open } from './open-file.ts'
import { syncFolder } from './sync-folder.ts'
import { reasonOf } from './system-error.ts'

const SEGMENT = /^log-\d+$/
const CHUNK_BYTES = 4 << 20
/** The time allowed for the copy. Together with the wait for the lock, it keeps the delay of a start below 15 s. */
const COPY_MS_MAX = 2500

/**
 * Replaces the newest WAL segment by a copy, and returns null. If the disk is too full, too slow or damaged, it returns
 * the reason instead of throwing, because the node must still start.
 */
export async function replaceNewestSegment(directory: string): Promise<string | null> {
  const segments = (await readdir(directory)).filter((name) => SEGMENT.test(name))
  const newest = segments.sort((a, b) => a.length - b.length || (a < b ? -1 : 1)).at(-1)
  if (newest === undefined) return null
  const path = join(directory, newest)
  // Recovery removes a file of this name if a crash leaves it behind.
  const temporary = `${path}.tmp`
  try {
    await rm(temporary, { force: true })
    await copyInTime(path, temporary)
    await rename(temporary, path)
    await syncFolder(directory)
    return null
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {})
    return reasonOf(error)
  }
}

async function copyInTime(from: string, to: string): Promise<void> {
  const signal = AbortSignal.timeout(COPY_MS_MAX)
  await using source = await open(from)
  await using copy = await open(to, 'wx', PRIVATE_FILE_MODE)
  const buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  for (;;) {
    const { bytesRead } = await source.read(buffer, 0, CHUNK_BYTES, null)
    if (bytesRead === 0) return
    if (signal.aborted) throw new Error(`the copy took more than ${COPY_MS_MAX} ms`)
    await copy.writeFile(buffer.subarray(0, bytesRead))
    await copy.datasync()
  }
}
