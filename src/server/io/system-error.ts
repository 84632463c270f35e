// Reads the code of an error that a system call raised, and puts it into words for an operator.

import { dirname } from 'node:path'
import { getSystemErrorMap, getSystemErrorMessage } from 'node:util'
import { messageOf } from '../../errors.ts'

/** `ENOENT`, `EACCES` and so on; null for an error that did not come from the operating system. */
export function systemCode(error: unknown): string | null {
  const isFromSystem = error instanceof Error && 'syscall' in error && 'code' in error
  return isFromSystem && typeof error.code === 'string' ? error.code : null
}

/** For example `permission denied (EACCES)`. */
export function describeCode(code: string): string {
  const text = [...getSystemErrorMap().values()].find(([name]) => name === code)?.[1]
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
  const errno = error instanceof Error && 'errno' in error ? error.errno : null
  return typeof errno === 'number' && errno < 0 ? getSystemErrorMessage(errno) : messageOf(error)
}
