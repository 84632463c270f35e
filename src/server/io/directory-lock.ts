// Keeps a data directory to one process. The holder listens on a Unix socket in it, which refuses connections the
// moment that process dies, however it dies. On the holder's kernel, a stale lock is therefore known for certain and
// taken over at once, without trusting process ids.
//
// On a network volume, the socket also refuses connections from other hosts while its holder is alive. A lock of
// another kernel is therefore taken over only once its stamp has stopped changing (`lock-stamp.ts`). Its holder may
// merely be frozen, so the new holder then waits until the old one must check its lock again (`lock-check.ts`). A lock
// without a stamp is judged by its socket alone.
//
// Invariant: locks are numbered, a number is taken by link(2) only after the one before was seen dead, and the highest
// is never removed. Of all processes that find the same dead lock, one takes the next number, and the others find that
// number or a higher one taken. A lock's stamp is created before the link, and removed with the release.

import { randomBytes } from 'node:crypto'
import { chmod, link, lstat, readdir, rm } from 'node:fs/promises'
import { createConnection, createServer, type Server } from 'node:net'
import { constants } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { QuorateError } from '../../errors.ts'
import { directoryFailure, prepareDirectory, PRIVATE_FILE_MODE } from './data-directory.ts'
import { DiskWatchdog } from './disk-watchdog.ts'
import { foreignStamps, isStamp, LockStamp, watchStamps } from './lock-stamp.ts'
import { shortPath } from './short-path.ts'
import { describeCode, errnoOf, systemCode } from './system-error.ts'

export interface DirectoryLock {
  readonly number: number
  /**
   * The inode of its socket. The open socket keeps the inode in use, so a later lock with the same number has a
   * different inode.
   */
  readonly inode: bigint
  /** The name of its stamp's file. */
  readonly stamp: string
  /** Whether it was taken from a holder on another kernel, which may only have been frozen. */
  readonly isFromOtherKernel: boolean
  /** Releases the lock. It may be called repeatedly, and never rejects. */
  release(): Promise<void>
}

export interface LockOptions {
  /** Times the stamp's calls. */
  readonly watchdog?: DiskWatchdog
  /** Called before a wait for the holder on another kernel. */
  readonly onWait?: () => void
}

/** A running process holds the lock. */
export class DirectoryInUse extends QuorateError {}

/** How long a holder may write after it has last found that the lock is its own. */
export const CHECK_VALID_MS = 3000
/** The time from the takeover of another kernel's lock to the first change, with a margin for changes in progress. */
const HANDOVER_MS = CHECK_VALID_MS + 500

const ATTEMPTS_MAX = 50
const LOCK_NAME = /^\.lock\.(\d{1,15})$/
/** Covers `.lock.<number>` and `.taking.<pid>.<8 digits>`. */
const NAME_BYTES_MAX = 28
/**
 * What bind(2) and link(2) report in a writable directory if the file system has no sockets or no hard links. gVisor
 * gives the last two for a link to a socket.
 */
const UNSUPPORTED_CODES = ['ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EPERM', 'EINVAL', 'EBADF', 'EXDEV'] as const

/**
 * Locks the directory, and creates it if it is missing. Rejects with `config` if a running process holds it, or if it
 * cannot be used.
 */
export async function lockDirectory(path: string, options: LockOptions = {}): Promise<DirectoryLock> {
  await prepareDirectory(path)
  try {
    return await lockExisting(path, options)
  } catch (error) {
    throw unsupportedFailure(path, error) ?? (await directoryFailure(path, error))
  }
}

/**
 * Locks a directory that exists. Rejects with `config` if a running process holds it, and with the system's error for
 * other failures.
 */
export async function lockExisting(path: string, options: LockOptions): Promise<DirectoryLock> {
  const alias = await shortPath(path, NAME_BYTES_MAX)
  try {
    return await acquire(path, alias.path, options)
  } finally {
    await alias.dispose()
  }
}

/** The numbers of the locks among a directory's entries. */
export function lockNumbers(names: readonly string[]): number[] {
  return names.flatMap((name) => {
    const digits = LOCK_NAME.exec(name)?.[1]
    return digits === undefined ? [] : [Number(digits)]
  })
}

export async function inodeOfLock(path: string, number: number): Promise<bigint> {
  return (await lstat(join(path, `.lock.${number}`), { bigint: true })).ino
}

/** `base` is a short alias of `path`. */
async function acquire(path: string, base: string, options: LockOptions): Promise<DirectoryLock> {
  const { watchdog = new DiskWatchdog(), onWait } = options
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const last = Math.max(0, ...lockNumbers(await readdir(path)))
    if (last > 0 && (await isHeld(path, base, `.lock.${last}`))) break
    const stamps = await foreignStamps(path, last)
    const isFromOtherKernel = stamps.length > 0
    if (isFromOtherKernel) {
      onWait?.()
      const seen = await watchStamps(path, stamps)
      if (seen === 'changed') throw inUse(path, 'another process, on another host')
      if (seen === 'removed') continue
    }
    const lock = await take(path, base, last + 1, watchdog)
    if (lock === null) continue
    if (isFromOtherKernel) await delay(HANDOVER_MS)
    return { ...lock, isFromOtherKernel }
  }
  throw inUse(path, 'another process')
}

type TakenLock = Omit<DirectoryLock, 'isFromOtherKernel'>

/** Takes the lock with this number. Returns null if another process has taken this number or a higher one. */
async function take(path: string, base: string, number: number, watchdog: DiskWatchdog): Promise<TakenLock | null> {
  const mine = `${base}/.taking.${process.pid}.${randomBytes(4).toString('hex')}`
  const server = await listen(mine)
  let stamp: LockStamp | undefined
  let lock: TakenLock | null = null
  // The socket file stays, because a lock number must never be reused.
  const release = async (): Promise<void> => {
    await new Promise((resolve) => server.close(resolve))
    await stamp?.stop()
  }
  try {
    // Some file systems have no modes for sockets; the lock works without one.
    await chmod(mine, PRIVATE_FILE_MODE).catch(() => {})
    stamp = await LockStamp.start(path, number, watchdog)
    if ((await linked(mine, `${base}/.lock.${number}`)) && (await clearOthers(path, number, stamp.name)))
      lock = { number, inode: await inodeOfLock(path, number), stamp: stamp.name, release }
    return lock
  } finally {
    if (lock === null) await release()
    await rm(mine, { force: true }).catch(() => {})
  }
}

/**
 * Removes the earlier locks and all other stamps. If there is a later lock, it removes this one and returns false.
 */
async function clearOthers(path: string, taken: number, ownStamp: string): Promise<boolean> {
  const remove = (name: string): Promise<void> => rm(join(path, name), { force: true })
  const names = await readdir(path)
  const numbers = lockNumbers(names)
  // If this process was slow, others may have taken this number, died, and been cleared away by a later holder.
  if (numbers.some((number) => number > taken)) {
    await remove(`.lock.${taken}`)
    return false
  }
  for (const number of numbers) if (number < taken) await remove(`.lock.${number}`)
  for (const name of names) if (isStamp(name) && name !== ownStamp) await remove(name).catch(() => {})
  return true
}

function inUse(path: string, holder: string): QuorateError {
  const advice = 'Stop that node, or choose another directory with --data'
  return new DirectoryInUse('config', `${path} is in use by ${holder}. ${advice}`)
}

/** Null unless the error shows that the file system cannot hold a lock. */
function unsupportedFailure(path: string, error: unknown): QuorateError | null {
  const call = error instanceof Error && 'syscall' in error ? error.syscall : null
  const code = UNSUPPORTED_CODES.find((name) => errnoOf(error) === -constants.errno[name])
  if (code === undefined || (call !== 'listen' && call !== 'link')) return null
  const feature = call === 'listen' ? 'a Unix socket' : 'a hard link'
  const message =
    `cannot use ${path} as the data directory: its lock needs ${feature}, which this file system refuses: ` +
    `${describeCode(code)}. Choose a directory on another file system with --data (in a clone, ` +
    '"npm start -- --data DIR"), and move any data there. In WSL, choose one in your Linux home folder instead of ' +
    '/mnt, and in a container, use a named volume and a runtime other than gVisor'
  return new QuorateError('config', message, { cause: error })
}

function listen(path: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy())
    // The listener stays attached, so that a failed accept (EMFILE) does not end the process.
    server.on('error', reject)
    server.listen(path, () => {
      server.unref()
      resolve(server)
    })
  })
}

/**
 * Whether a running process listens on the lock's socket. Rejects if there is no way to tell, as with another user's
 * lock, which may be live and so is never taken over.
 */
async function isHeld(path: string, base: string, name: string): Promise<boolean> {
  const error = await new Promise<Error | null>((resolve) => {
    const socket = createConnection(`${base}/${name}`)
    socket.once('connect', () => {
      socket.destroy()
      resolve(null)
    })
    socket.once('error', resolve)
  })
  const code = systemCode(error)
  // EAGAIN is a full backlog, and ECONNRESET a holder that closed this connection.
  if (error === null || code === 'EAGAIN' || code === 'ECONNRESET') return true
  if (code === 'ECONNREFUSED' || code === 'ENOENT' || code === 'ENOTSOCK') return false
  throw await directoryFailure(path, error, join(path, name))
}

/** Creates a hard link. Returns false if the name `to` is taken. */
async function linked(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to)
    return true
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return false
    throw error
  }
}
