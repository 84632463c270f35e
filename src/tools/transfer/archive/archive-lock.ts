// Keeps an archive to one command that adds points. The lock ends with its process, however that ends.
//
// Node has no call for the system's lock on a plain file, but SQLite takes one. A build of Node without SQLite uses the
// lock of a node's directory instead. That is the second choice, because it is a socket, which some file systems and
// copying tools refuse. Neither kind of lock sees the other.

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { DirectoryInUse, lockExisting } from '../../../server/io/directory-lock.ts'
import { syncParents } from '../../../server/io/sync-folder.ts'
import { EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'

const SQLITE_BUSY = 5

/** Creates the directory if it is missing. Returns null if another command holds the lock. */
export async function lockArchive(path: string): Promise<AsyncDisposable | null> {
  await using held = new AsyncDisposableStack()
  try {
    await mkdir(path, { recursive: true, mode: 0o700 })
    await syncParents(path)
    const sqlite = 'sqlite' in process.versions ? process.getBuiltinModule('node:sqlite') : undefined
    if (sqlite === undefined) held.adopt(await lockExisting(path, {}), (lock) => lock.release())
    else held.use(new sqlite.DatabaseSync(join(path, '.lock'))).exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
    return held.move()
  } catch (error) {
    const isBusy = error instanceof Error && 'errcode' in error && error.errcode === SQLITE_BUSY
    if (isBusy || error instanceof DirectoryInUse) return null
    throw unwritableFile(path, error, EXIT.usage)
  }
}
