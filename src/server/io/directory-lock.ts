// Keeps a data directory to one process. The holder listens on a Unix socket in it, which refuses connections the
// moment that process dies, however it dies. A stale lock is therefore known for certain and taken over at once,
// without trusting process ids. Invariant: locks are numbered, a number is taken by link(2) only after the one before
// was seen dead, and the highest is never removed. Of all processes that find the same dead lock, one takes the next
// number, and a late one sees that it was overtaken.

import { randomBytes } from 'node:crypto'
import { chmod, link, lstat, lutimes, readdir, rm } from 'node:fs/promises'
import { createConnection, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { QuorateError } from '../../errors.ts'
import { directoryFailure, prepareDirectory, PRIVATE_FILE_MODE } from './data-directory.ts'
import { shortPath } from './short-path.ts'
import { systemCode } from './system-error.ts'

export type Release = () => Promise<void>

const ATTEMPTS_MAX = 50
const LOCK_NAME = /^\.lock\.(\d{1,15})$/
/** Covers `.lock.<number>` and `.taking.<pid>.<8 digits>`. */
const NAME_BYTES_MAX = 28

/**
 * Creates the directory if it is missing. Rejects with `config` if a running process holds it, or if it cannot be used.
 */
export async function lockDirectory(path: string): Promise<Release> {
  await prepareDirectory(path)
  try {
    return await lockExisting(path)
  } catch (error) {
    throw await directoryFailure(path, error)
  }
}

/** Rejects with `config` if a running process holds the directory, and otherwise with the system's error. */
export async function lockExisting(path: string): Promise<Release> {
  const alias = await shortPath(path, NAME_BYTES_MAX)
  try {
    const server = await hold(path, alias.path)
    // The socket file stays, because a lock number must never be reused.
    return () => new Promise((resolve) => server.close(() => resolve()))
  } finally {
    await alias.dispose()
  }
}

/** Identifies the directory's lock, of any process; null if there is none. Rejects with the system's error. */
export async function lockIdOf(path: string): Promise<string | null> {
  const numbers = await lockNumbers(path)
  if (numbers.length === 0) return null
  const name = `.lock.${Math.max(...numbers)}`
  // The holder's socket keeps the inode in use, so a later lock of the same name has another one.
  return `${name} ${(await lstat(join(path, name), { bigint: true })).ino}`
}

/** Updates the lock's time, which nothing reads. That is a write which needs no space and changes no data. */
export async function touchLock(path: string): Promise<void> {
  const now = new Date()
  for (const number of await lockNumbers(path)) await lutimes(join(path, `.lock.${number}`), now, now)
}

/** `base` is a short alias of `path`. */
async function hold(path: string, base: string): Promise<Server> {
  const mine = `${base}/.taking.${process.pid}.${randomBytes(4).toString('hex')}`
  const server = await listen(mine)
  try {
    // Some file systems have no modes for sockets; the lock works without one.
    await chmod(mine, PRIVATE_FILE_MODE).catch(() => {})
    await acquire(path, base, mine)
    return server
  } catch (error) {
    server.close()
    throw error
  } finally {
    await rm(mine, { force: true }).catch(() => {})
  }
}

async function acquire(path: string, base: string, mine: string): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const last = Math.max(0, ...(await lockNumbers(base)))
    if (last > 0 && (await isHeld(path, base, `.lock.${last}`))) break
    const taken = last + 1
    if (!(await linked(mine, `${base}/.lock.${taken}`))) continue
    // If this process was slow, others may have taken this number, died, and been cleared away by a later holder.
    const now = await lockNumbers(base)
    if (now.some((number) => number > taken)) {
      await rm(`${base}/.lock.${taken}`, { force: true })
      continue
    }
    for (const number of now) if (number < taken) await rm(`${base}/.lock.${number}`, { force: true })
    return
  }
  throw new QuorateError(
    'config',
    `${path} is in use by another process. Stop that node, or choose another directory with --data`,
  )
}

async function lockNumbers(base: string): Promise<readonly number[]> {
  return (await readdir(base)).flatMap((name) => {
    const digits = LOCK_NAME.exec(name)?.[1]
    return digits === undefined ? [] : [Number(digits)]
  })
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

/** Rejects if there is no way to tell, as with another user's lock: it may be live, so it is never taken over. */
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

/** False if the name is taken. */
async function linked(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to)
    return true
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return false
    throw error
  }
}
