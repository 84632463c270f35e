// Explains why a file that the user named cannot be read or written.

import { codeOf } from '../../errors.ts'
import { reasonOf } from '../../server/io/system-error.ts'
import { CommandError, EXIT, UsageError } from './exit-status.ts'
import { escapeText, quote } from './text.ts'

export function unreadableFile(path: string, error: unknown): CommandError {
  return new UsageError(`cannot read ${quote(path)}: ${escapeText(reasonOf(error))}`)
}

export function unwritableFile(path: string, error: unknown, status: number): CommandError {
  return new CommandError(`cannot write ${quote(path)}: ${escapeText(reasonOf(error))}`, status)
}

/** `name` is a description, or a path that is already quoted. */
export function unwritableStream(name: string, error: unknown): CommandError {
  return new CommandError(`cannot write to ${name}: ${escapeText(reasonOf(error))}`, EXIT.failed)
}

/** Whether a write failed because the reader has gone. A socket with unread data reports ECONNRESET, not EPIPE. */
export function isClosedPipe(error: unknown): boolean {
  return codeOf(error) === 'EPIPE' || codeOf(error) === 'ECONNRESET'
}
