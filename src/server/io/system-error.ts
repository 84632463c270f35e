// Reads the code of an error that a system call raised, and puts it into words for an operator.

import { constants } from 'node:os'
import { dirname } from 'node:path'
import { getSystemErrorMap, getSystemErrorMessage } from 'node:util'
import { messageOf } from '../../errors.ts'

/** The errors of file systems that Node knows only as "Unknown system error". */
const UNNAMED = [
  { errno: -constants.errno.EDQUOT, code: 'EDQUOT', text: 'disk quota exceeded' },
  { errno: -constants.errno.ESTALE, code: 'ESTALE', text: 'stale file handle' },
]

/** `ENOENT`, `EACCES` and so on; null for an error that did not come from the operating system. */
export function systemCode(error: unknown): string | null {
  const isFromSystem = error instanceof Error && 'syscall' in error && 'code' in error
  if (!isFromSystem || typeof error.code !== 'string') return null
  return unnamed(error)?.code ?? error.code
}

/** For example `permission denied (EACCES)`. */
export function describeCode(code: string): string {
  const text =
    UNNAMED.find((known) => known.code === code)?.text ??
    [...getSystemErrorMap().values()].find(([name]) => name === code)?.[1]
  return text === undefined ? code : `${text} (${code})`
}

/** Why `path` could not be created. It names the folder, unless the file's own name is the obstacle. */
export function creationFailure(path: string, error: unknown): string {
  const concernsName = ['ENAMETOOLONG', 'EEXIST', 'EISDIR'].includes(systemCode(error) ?? '')
  const subject = concernsName ? JSON.stringify(path) : `a file in the folder ${JSON.stringify(dirname(path))}`
  return `cannot create ${subject}: ${reasonOf(error)}`
}

/** The system's words for the error, or else its message. */
export function reasonOf(error: unknown): string {
  const errno = errnoOf(error)
  if (typeof errno !== 'number' || errno >= 0) return messageOf(error)
  return unnamed(error)?.text ?? getSystemErrorMessage(errno)
}

/**
 * Sets the code and the description of an error that Node knows only as "Unknown system error", and returns the error.
 * The message keeps the call and the path.
 */
export function nameError<T>(error: T): T {
  const known = unnamed(error)
  if (known === undefined || !(error instanceof Error)) return error
  const message = error.message.replace(/^[^,]*/, `${known.code}: ${known.text}`)
  return Object.assign(error, { code: known.code, message })
}

function unnamed(error: unknown): (typeof UNNAMED)[number] | undefined {
  return UNNAMED.find(({ errno }) => errno === errnoOf(error))
}

export function errnoOf(error: unknown): unknown {
  return error instanceof Error && 'errno' in error ? error.errno : null
}
