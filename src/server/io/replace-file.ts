// Changes a small file so that readers see the old content or the new, and concurrent changes do not undo each other.
// The new content is written to `<file>.lock`, which is created exclusively and then renamed over the file.

import { type FileHandle, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { followLinks } from './follow-links.ts'
import { open } from './open-file.ts'
import { creationFailure, nameError, systemCode } from './system-error.ts'
import { readSmallFile } from './watched-files.ts'

const LOCK_WAIT_MS = 10_000
const LOCK_RETRY_MS = 20

/**
 * `change` gets null if the file does not exist; if it throws, nothing changes. A new file has mode 0600. An existing
 * one keeps its mode and owner, so that its readers keep their access, and a symbolic link to it stays a link.
 */
export async function replaceFile(path: string, change: (content: Buffer | null) => string): Promise<void> {
  const found = await followLinks(path)
  if (found.type !== 'path') throw new Error('it stands for a descriptor, which cannot be replaced; name a file')
  const target = found.path
  const lockPath = `${target}.lock`
  const lock = await takeLock(lockPath)
  try {
    const before = await unlessMissing(stat(target))
    await lock.writeFile(change(before === null ? null : await readSmallFile(target)))
    if (before !== null) {
      const created = await lock.stat()
      if (created.uid !== before.uid || created.gid !== before.gid) await lock.chown(before.uid, before.gid)
      await lock.chmod(before.mode & 0o777)
    }
    await lock.sync()
    await lock.close()
    await rename(lockPath, target)
  } catch (error) {
    await lock.close()
    await rm(lockPath, { force: true })
    throw nameError(error)
  }
  // Windows cannot open a directory.
  if (process.platform === 'win32') return
  await using directory = await open(dirname(target), 'r')
  await directory.sync()
}

async function takeLock(lockPath: string): Promise<FileHandle> {
  for (const giveUpAt = performance.now() + LOCK_WAIT_MS; ; await delay(LOCK_RETRY_MS)) {
    try {
      return await open(lockPath, 'wx', 0o600)
    } catch (error) {
      if (systemCode(error) !== 'EEXIST') throw new Error(creationFailure(lockPath, error), { cause: error })
      if (performance.now() > giveUpAt)
        throw new Error(`${lockPath} exists; if no other command is changing the file, remove it`, { cause: error })
    }
  }
}

async function unlessMissing<T>(promise: Promise<T>): Promise<T | null> {
  try {
    return await promise
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return null
    throw error
  }
}
