// Finds out where the name of an export or a backup leads: to a file that can be replaced as a whole, or to a stream
// that can only be written from start to end. A descriptor is a stream even if a file is behind it, because the process
// that opened it has chosen the position, and may write there before and after the command.

import { constants, fstatSync, fsync, lstatSync, readdirSync, readlinkSync, type Stats, write } from 'node:fs'
import { stat } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { promisify } from 'node:util'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { isClosedPipe, unwritableFile, unwritableStream } from '../command/file-errors.ts'
import { escapeDocument, quote } from '../command/text.ts'
import { followLinks } from '../../server/io/follow-links.ts'
import { open } from '../../server/io/open-file.ts'
import { syncParents, throwIfDiskFailed } from '../../server/io/sync-folder.ts'
import { systemCode } from '../../server/io/system-error.ts'
import type { Environment } from './environment.ts'

export interface FileDestination extends AsyncDisposable {
  readonly type: 'file'
  /** The file's path, after following symbolic links. */
  readonly path: string
}

export interface StreamDestination extends AsyncDisposable {
  readonly type: 'stream'
  readonly isTerminal: boolean
  /** Whether the summary goes to stderr instead of stdout. */
  readonly displacesSummary: boolean
  /** Whether stderr goes to the same file or pipe, as with `2>&1`. */
  readonly getsMessages: boolean
  /** Writes all of `data`, or throws a CommandError. */
  write(data: Buffer): Promise<void>
  /** Makes the output durable if a file or a disk is behind the stream, or throws a CommandError. */
  sync(): Promise<void>
}

export type Destination = FileDestination | StreamDestination

const STDOUT = 1
const STDERR = 2
/** The pause before another write to a non-blocking descriptor that was full. */
const RETRY_MS = 5
const CLOSED_PIPE = new Error('its reader has closed the pipe')

/**
 * Opens the destination. Call it before connecting to the cluster, so that a name such as /dev/fd/20 cannot refer to
 * one of this process's sockets.
 */
export async function openDestination(name: string, env: Environment): Promise<Destination> {
  if (name === '-' || name === '/dev/stdout') return standardOutput(env)
  try {
    if (name === '') throw new Error('the name is empty')
    const target = await followLinks(name)
    if (target.type === 'own-descriptor') {
      if (target.fd === STDOUT) return standardOutput(env)
      requireInherited(target.fd)
      return descriptorStream(name, target.fd, async () => {})
    }
    const found = await stat(name).catch(() => null)
    if (found?.isDirectory()) throw new Error('it is a directory; name a file in it')
    if (target.type === 'path' && (found === null || found.isFile()))
      return { type: 'file', path: target.path, [Symbol.asyncDispose]: async () => {} }
    const handle = await open(name, constants.O_WRONLY | (found?.isFile() ? constants.O_APPEND : 0))
    return descriptorStream(name, handle.fd, () => handle.close())
  } catch (error) {
    throw error instanceof CommandError ? error : unwritableFile(name, error, EXIT.usage)
  }
}

function standardOutput({ output }: Environment): StreamDestination {
  return {
    type: 'stream',
    isTerminal: output.isTerminal,
    displacesSummary: true,
    getsMessages: output.fd !== undefined && getsMessages(fstatSync(output.fd)),
    async write(data) {
      if (!(await output.write(data))) throw unwritableStream('standard output', CLOSED_PIPE)
    },
    async sync() {
      if (output.fd !== undefined) await syncDescriptor('standard output', output.fd)
    },
    [Symbol.asyncDispose]: async () => {},
  }
}

function descriptorStream(name: string, fd: number, close: () => Promise<void>): StreamDestination {
  const stats = fstatSync(fd)
  const isTerminal = isatty(fd)
  return {
    type: 'stream',
    isTerminal,
    displacesSummary: isSameFile(stats, STDOUT) || !(stats.isFile() || getsMessages(stats)),
    getsMessages: getsMessages(stats),
    async write(data) {
      try {
        await writeAll(fd, isTerminal ? Buffer.from(escapeDocument(data.toString())) : data)
      } catch (error) {
        throw unwritableStream(quote(name), isClosedPipe(error) ? CLOSED_PIPE : error)
      }
    },
    sync: () => syncDescriptor(quote(name), fd),
    [Symbol.asyncDispose]: close,
  }
}

async function syncDescriptor(name: string, fd: number): Promise<void> {
  const stats = fstatSync(fd)
  if (!stats.isFile() && !stats.isBlockDevice()) return
  try {
    await promisify(fsync)(fd).catch(throwIfDiskFailed)
    // The shell may have just created the file, so its directory needs a sync too. Only Linux tells the file's path.
    if (stats.isFile()) await syncParents(`/proc/self/fd/${fd}`)
  } catch (error) {
    throw unwritableStream(name, error)
  }
}

/** Writes all of `data` without blocking the event loop, which has to keep a snapshot alive while a reader stalls. */
async function writeAll(fd: number, data: Buffer): Promise<void> {
  for (let at = 0; at < data.length;) {
    try {
      at += (await promisify(write)(fd, data.subarray(at))).bytesWritten
    } catch (error) {
      if (systemCode(error) !== 'EAGAIN') throw error
      await delay(RETRY_MS)
    }
  }
}

/** Whether stderr goes to this file or pipe. A terminal or /dev/null does not count: it stores nothing to damage. */
function getsMessages(stats: Stats): boolean {
  return !stats.isCharacterDevice() && isSameFile(stats, STDERR)
}

function isSameFile({ dev, ino }: Stats, fd: number): boolean {
  const other = fstatSync(fd)
  return ino !== 0 && ino === other.ino && dev === other.dev
}

/**
 * Throws unless the process inherited the descriptor. Any other descriptor may belong to Node's event loop, which would
 * swallow the output.
 */
function requireInherited(fd: number): void {
  if (fd <= STDERR || process.platform !== 'linux') return
  const links = new Map(readdirSync('/proc/self/fd').map((number) => [Number(number), linkOf(number)]))
  const target = links.get(fd)?.target ?? null
  const isReadHere = [...links.values()].some((link) => link?.target === target && !link.isWritable)
  if (target === null || target.startsWith('anon_inode:') || (target.startsWith('pipe:') && isReadHere))
    throw new Error(`the command was not started with descriptor ${fd} open for writing`)
}

/** Null if the descriptor was closed since it was listed. */
function linkOf(fd: string): { readonly target: string; readonly isWritable: boolean } | null {
  const path = `/proc/self/fd/${fd}`
  try {
    return { target: readlinkSync(path), isWritable: (lstatSync(path).mode & constants.S_IWUSR) !== 0 }
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return null
    throw error
  }
}
