// Keeps the files of an archive usable by the owner of its directory, although root may run commands in it.

import { constants } from 'node:fs'
import { lstat, readdir, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { asOwnerOf } from '../../../server/io/effective-user.ts'
import { open } from '../../../server/io/open-file.ts'
import { syncFolder } from '../../../server/io/sync-folder.ts'

const ARCHIVE_FILE = /^(?:\.lock$|\.requests$|(?:\d{9}|before-undo|undo)-\d{8}T\d{6}Z)/

export const OWNER_ADVICE: string =
  'run the command as the owner of the directory, or run "quorate archive" there once as root, which gives the files of root to that owner'

/** Writes a small file durably, as the directory's owner. */
export async function writeOwnedFile(directory: string, name: string, bytes: Uint8Array): Promise<void> {
  await asOwnerOf(directory, (base) => writeFile(join(base, name), bytes, { mode: 0o600, flush: true }))
  await syncFolder(directory)
}

/** As root, gives root's files in the archive to the directory's owner. The process must not hold the archive's lock. */
export async function handOverFiles(directory: string): Promise<void> {
  const { uid, gid } = await stat(directory)
  if (process.getuid?.() !== 0 || uid === 0) return
  const handOver = async (path: string): Promise<void> => {
    if ((await lstat(path)).uid !== 0) return
    // A link of either kind may lead to a file that is no part of the archive.
    await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    const stats = await file.stat()
    if (stats.isDirectory() || (stats.isFile() && stats.nlink === 1)) await file.chown(uid, gid)
  }
  for (const name of await readdir(directory))
    if (ARCHIVE_FILE.test(name)) await handOver(join(directory, name)).catch(() => {})
}
