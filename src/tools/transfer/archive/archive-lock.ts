// Keeps an archive to one command that adds points. The lock ends with its process, however that ends.
//
// Node has no call for the system's lock on a plain file, but SQLite takes one, here on `.lock`. Its `unix-excl` mode asks
// for a write lock at once. The default mode would upgrade a read lock, which SMB refuses, and with which two contenders
// can both fail. Both modes lock the same bytes, so they exclude each other.
//
// A build of Node without SQLite uses the lock of a node's directory, a socket, which many file systems refuse. Neither
// kind sees the other, so a directory keeps the kind that it got first. Each holder looks for the other kind's file after
// it has created its own, which settles a race for a new directory.

import { randomUUID } from 'node:crypto'
import { lstat, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type * as NodeSqlite from 'node:sqlite'
import { pathToFileURL } from 'node:url'
import { DirectoryInUse, lockExisting, lockNumbers } from '../../../server/io/directory-lock.ts'
import { asOwnerOf } from '../../../server/io/effective-user.ts'
import { syncParents } from '../../../server/io/sync-folder.ts'
import { reasonOf, systemCode } from '../../../server/io/system-error.ts'
import { UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { handOverFiles, OWNER_ADVICE } from './owner.ts'

type Sqlite = typeof NodeSqlite

const LOCK = '.lock'
const SQLITE_BUSY = 5
const SQLITE_READONLY = 8
const SQLITE_CANTOPEN = 14

/** Creates the directory if it is missing. Returns null if another command holds the lock. */
export async function lockArchive(path: string): Promise<AsyncDisposable | null> {
  try {
    await mkdir(path, { recursive: true, mode: 0o700 })
    await syncParents(path)
    await handOverFiles(path)
    const lock = await takeLock(path)
    if (lock === null) await requireFileLocks(path)
    return lock
  } catch (error) {
    throw lockFailure(path, error)
  }
}

/** Tries again, after `lockArchive` has returned null. An attempt that fails disturbs no other command. */
export function retryLock(path: string): Promise<AsyncDisposable | null> {
  return takeLock(path).catch((error: unknown) => Promise.reject(lockFailure(path, error)))
}

async function takeLock(path: string): Promise<AsyncDisposable | null> {
  await using held = new AsyncDisposableStack()
  const sqlite = sqliteIfBuilt()
  const names = await readdir(path)
  const usesFile = sqlite !== undefined && (names.includes(LOCK) || lockNumbers(names).length === 0)
  if (usesFile) {
    if (!names.includes(LOCK)) await createEmpty(path, LOCK)
    if (held.use(await lockFile(sqlite, join(path, LOCK))) === null) return null
    if (lockNumbers(await readdir(path)).length === 0) return held.move()
  } else refuseLockFile(names)
  try {
    held.adopt(await asOwnerOf(path, () => lockExisting(path, {})), (lock) => lock.release())
  } catch (error) {
    if (error instanceof DirectoryInUse) return null
    throw error
  }
  if (!usesFile) refuseLockFile(await readdir(path))
  return held.move()
}

function sqliteIfBuilt(): Sqlite | undefined {
  return 'sqlite' in process.versions ? process.getBuiltinModule('node:sqlite') : undefined
}

function refuseLockFile(names: readonly string[]): void {
  if (!names.includes(LOCK)) return
  throw new Error(
    `its file ${LOCK} needs a build of Node with SQLite; use one, or delete that file while no "quorate archive" is running there`,
  )
}

async function createEmpty(path: string, name: string): Promise<void> {
  await asOwnerOf(path, (base) => writeFile(join(base, name), '', { flag: 'wx', mode: 0o644 })).catch(
    (error: unknown) => {
      if (systemCode(error) !== 'EEXIST') throw error
    },
  )
}

/** Null if the system refuses the lock. Nothing is ever written to the file, and SQLite does not create it. */
async function lockFile(sqlite: Sqlite, file: string): Promise<Disposable | null> {
  if (!(await lstat(file)).isFile()) throw new Error(`its ${LOCK} is not a plain file; delete it`)
  using held = new DisposableStack()
  try {
    const database = held.use(new sqlite.DatabaseSync(`${pathToFileURL(file).href}?vfs=unix-excl&mode=rw`))
    // If SQLite may only read the file, it begins the transaction without a lock. Only a change then fails.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE; PRAGMA user_version = 1')
    return held.move()
  } catch (error) {
    const code = error instanceof Error && 'errcode' in error ? error.errcode : null
    if (code === SQLITE_BUSY) return null
    if (code !== SQLITE_READONLY && code !== SQLITE_CANTOPEN) throw error
    throw new Error(`this user cannot write its file ${LOCK}; ${OWNER_ADVICE}`, { cause: error })
  }
}

/** SQLite also reports a file system without locks as busy. A file that no other process knows tells the two apart. */
async function requireFileLocks(path: string): Promise<void> {
  const sqlite = sqliteIfBuilt()
  if (sqlite === undefined) return
  const name = `${LOCK}-${randomUUID()}`
  await using cleanUp = new AsyncDisposableStack()
  cleanUp.defer(() => rm(join(path, name), { force: true }).catch(() => {}))
  await createEmpty(path, name)
  if (cleanUp.use(await lockFile(sqlite, join(path, name))) !== null) return
  throw new Error(
    'its file system refuses all locks; mount it with local ones, as with "nolock" on NFS or "nobrl" on SMB',
  )
}

function lockFailure(path: string, error: unknown): UsageError {
  return new UsageError(`cannot write ${quote(path)}: ${escapeText(reasonOf(error))}`)
}
