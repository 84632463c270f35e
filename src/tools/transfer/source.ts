// Opens the file that an import or a restore reads.

import { createReadStream } from 'node:fs'
import { type FileHandle, mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { unreadableFile } from '../command/file-errors.ts'
import { escapeText, quote } from '../command/text.ts'
import { followLinks } from '../../server/io/follow-links.ts'
import { open } from '../../server/io/open-file.ts'
import { reasonOf } from '../../server/io/system-error.ts'
import type { Environment } from './environment.ts'

/**
 * Whether `file` names standard input and must be read as that stream. Standard input may be a socket, or the pipe of
 * another user, and neither can be opened by a name such as /dev/stdin.
 */
export async function isStandardInput(file: string): Promise<boolean> {
  if (file === '-') return true
  // Errors are ignored here, because opening the file reports them later.
  const target = await followLinks(file).catch(() => null)
  const found = await stat(file).catch(() => null)
  return target?.type === 'own-descriptor' && target.fd === 0 && found?.isFile() !== true
}

/** Returns a handle that can be read at any position. */
export async function openBackup(file: string, env: Environment): Promise<FileHandle> {
  if (await isStandardInput(file)) return temporaryCopy(file, env.input)
  try {
    const found = await stat(file)
    if (found.isDirectory()) throw new Error('it is a directory')
    if (found.isFile()) return await open(file, 'r')
  } catch (error) {
    const isPartial = (await stat(`${file}.partial`).catch(() => null)) !== null
    const unreadable = unreadableFile(file, error)
    if (!isPartial) throw unreadable
    throw new UsageError(`${unreadable.message}; the backup is incomplete, and "quorate backup --resume" continues it`)
  }
  // The listener only prevents an unhandled event. Iterating over the stream throws the error, even an earlier one.
  const chunks = createReadStream(file).on('error', () => {})
  try {
    return await temporaryCopy(file, chunks)
  } finally {
    chunks.destroy()
  }
}

/** A pipe can be read only once, so it is copied to a file. That file has no name, so nothing is left after a kill. */
async function temporaryCopy(file: string, chunks: Readable): Promise<FileHandle> {
  const handle = await namelessFile().catch(failCopy)
  try {
    for await (const chunk of chunks as AsyncIterable<Buffer>) await handle.appendFile(chunk).catch(failCopy)
    return handle
  } catch (error) {
    await handle.close()
    throw error instanceof CommandError ? error : unreadableFile(file, error)
  }
}

/** An empty temporary file, which disappears when it is closed. */
export async function namelessFile(): Promise<FileHandle> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-restore-'))
  try {
    return await open(join(folder, 'data'), 'wx+', 0o600)
  } finally {
    await rm(folder, { recursive: true })
  }
}

function failCopy(error: unknown): never {
  throw new CommandError(
    `cannot copy the piped backup to the temporary folder ${quote(tmpdir())}: ${escapeText(reasonOf(error))}; set TMPDIR to a writable folder with room for it, or restore from a file`,
  )
}
