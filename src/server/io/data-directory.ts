// Creates the data directory, keeps it private to the user that runs the node, and explains why it cannot be used.
// Invariant: permissions are only ever removed, and only from Quorate's own files and from a directory that holds
// nothing else.

import { constants, type Dirent } from 'node:fs'
import { access, chmod, mkdir, readdir, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { shellWord } from '../../support/shell-word.ts'
import { QuorateError } from '../../errors.ts'
import { syncParents } from './sync-folder.ts'
import { describeCode, systemCode } from './system-error.ts'

export const PRIVATE_FILE_MODE = 0o600
const PRIVATE_DIRECTORY_MODE = 0o700
const GROUP_AND_OTHERS = 0o077
const STICKY = 0o1000

/** The names that the storage module writes (`storage/format/file-header.ts`), and those of `repair/set-aside.ts`. */
const DATA_FILE =
  /^(?:quarantine-|damage-in-)?(?:manifest|(?:log|checkpoint|values|reread)-\d{8,15}|set-aside-.*\.jsonl)(?:\.tmp|\.\d+)?$/
const KEPT_FOR_OPERATOR = /^(?:quarantine|set-aside)-/
/** The lock's files, the directories of the node's further processes, and what the root of a volume holds. */
const OTHER_EXPECTED_ENTRY = /^(?:\.lock\.\d+|\.(?:taking|heartbeat)\..+|p\d+(?:\.left(?:\.\d+)?)?|\.left|lost\+found)$/

export interface PermissionReport {
  /** Paths from which group and other permissions were removed. */
  readonly restricted: readonly string[]
  /** Data files that group or others can still access, because this user may not change their mode. */
  readonly exposed: readonly string[]
}

/** Creates the directory and its missing parents. Rejects with `config` unless this process can list and write it. */
export async function prepareDirectory(path: string): Promise<void> {
  try {
    // A recursive mkdir can report ENOENT whatever the cause was; the second call reports the real one.
    await mkdir(path, { recursive: true, mode: PRIVATE_DIRECTORY_MODE }).catch(() =>
      mkdir(path, { mode: PRIVATE_DIRECTORY_MODE }),
    )
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK)
    const entries = await readdir(path, { withFileTypes: true })
    refuseLinks(path, entries)
    const isNew = !entries.some(({ name }) => name === 'manifest')
    if (isNew) await syncParents(path)
  } catch (error) {
    throw await directoryFailure(path, error)
  }
}

/**
 * Throws if a data file that the node needs is a symbolic link. The lock does not protect a link's target from another
 * node, and removing the link would not erase its data.
 */
function refuseLinks(path: string, entries: readonly Dirent[]): void {
  const links = entries.filter((entry) => entry.isSymbolicLink() && DATA_FILE.test(entry.name))
  const needed = links.find(({ name }) => !KEPT_FOR_OPERATOR.test(name))
  if (needed === undefined) return
  const advice = 'Replace each link by the file itself, or point --data at the directory that has the files'
  throw new QuorateError(
    'config',
    `cannot use ${path} as the data directory: ${needed.name} is a symbolic link. ${advice}`,
  )
}

/**
 * Removes group and other permissions from existing data. Rejects with `config` if a data file cannot be read and
 * written.
 */
export async function restrictPermissions(path: string): Promise<PermissionReport> {
  const entries = await readdir(path, { withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile() && DATA_FILE.test(entry.name))
  const restricted: string[] = []
  const exposed: string[] = []
  for (const { name } of files) {
    const file = join(path, name)
    await access(file, constants.R_OK | constants.W_OK).catch(async (error: unknown) => {
      throw await directoryFailure(path, error, file)
    })
    const { mode } = await stat(file)
    if ((mode & GROUP_AND_OTHERS) === 0) continue
    if (await restrict(file, mode)) restricted.push(file)
    else exposed.push(file)
  }
  // `--data .` or `--data /tmp` must not lock others out of a directory that they use too.
  const { mode, uid } = await stat(path)
  const holdsOnlyData = entries.every(({ name }) => DATA_FILE.test(name) || OTHER_EXPECTED_ENTRY.test(name))
  const isDedicated = holdsOnlyData && uid === process.geteuid?.() && (mode & STICKY) === 0
  if (isDedicated && (mode & GROUP_AND_OTHERS) !== 0 && (await restrict(path, mode))) restricted.push(path)
  return { restricted, exposed }
}

/**
 * Removes group and other permissions. Resolves with false if the mode cannot be changed: the file has another owner,
 * or the file system has no modes.
 */
function restrict(path: string, mode: number): Promise<boolean> {
  return chmod(path, mode & 0o7777 & ~GROUP_AND_OTHERS).then(
    () => true,
    () => false,
  )
}

/**
 * Turns a system error about `subject` (the directory or a file in it) into a `config` error. Other errors are returned
 * as they are.
 */
export async function directoryFailure(path: string, error: unknown, subject: string = path): Promise<unknown> {
  const code = systemCode(error)
  if (code === null) return error
  const message = `cannot use ${path} as the data directory: ${await causeOf(code, path, subject)}`
  return new QuorateError('config', message, { cause: error })
}

async function causeOf(code: string, path: string, subject: string): Promise<string> {
  const reason = describeCode(code)
  const existing = await nearestExisting(subject)
  switch (code) {
    case 'EEXIST':
    case 'ENOTDIR':
      return existing.isDirectory
        ? `it is a symbolic link to a path that does not exist (${code}). Create its target, or choose another path with --data`
        : `${existing.path} is a file, not a directory (${code}). Choose another path with --data`
    case 'EACCES':
    case 'EPERM': {
      const user = process.geteuid?.() ?? 0
      const mode = (existing.mode & 0o777).toString(8).padStart(4, '0')
      const facts = `${reason}. ${existing.path} is owned by uid ${existing.uid} with mode ${mode}, and this process runs as uid ${user}`
      if (existing.path !== resolve(subject))
        return `${facts}. Give this user access to it, or choose another path with --data`
      return existing.uid === user
        ? `${facts}. Restore the owner's permissions (chmod -R u+rwX ${shellWord(path)})`
        : `${facts}. Run the node as the owner or, if no node is using the directory, change the owner (chown -R ${user} ${shellWord(path)})`
    }
    case 'EROFS':
      return `${reason}. Mount it writable, or choose another path with --data`
    case 'ENOSPC':
      return `${reason}. Free disk space and start again`
    case 'EDQUOT':
      return `${reason}. Raise the quota or free disk space, and start again`
    default:
      return reason
  }
}

interface Existing {
  readonly path: string
  readonly uid: number
  readonly mode: number
  readonly isDirectory: boolean
}

/** The path itself, or its closest ancestor that this process can see: that is where access ends. */
async function nearestExisting(start: string): Promise<Existing> {
  for (let path = resolve(start); ; path = dirname(path)) {
    try {
      const stats = await stat(path)
      return { path, uid: stats.uid, mode: stats.mode, isDirectory: stats.isDirectory() }
    } catch (error) {
      if (path === dirname(path)) throw error
    }
  }
}
