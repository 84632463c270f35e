// Explains why a file that the user named cannot be read.

import { getSystemErrorMessage } from 'node:util'
import { CommandError, EXIT } from './exit-status.ts'
import { escapeText, quote } from './terminal-text.ts'

export function unreadableFile(path: string, error: unknown): CommandError {
  const errno = error instanceof Error && 'errno' in error ? error.errno : null
  const message = error instanceof Error ? error.message : String(error)
  const reason = typeof errno === 'number' ? getSystemErrorMessage(errno) : escapeText(message)
  return new CommandError(EXIT.usage, `cannot read ${quote(path)}: ${reason}`)
}
