// The text of whatever was thrown.

import { inspect } from 'node:util'
import { isNativeError } from 'node:util/types'

export function messageOf(error: unknown): string {
  // Under Jest, Node's own errors are not instances of the global `Error`.
  if (!(error instanceof Error) && !isNativeError(error)) return typeof error === 'string' ? error : inspect(error)
  const causes = error.message === '' && 'errors' in error ? error.errors : null
  return Array.isArray(causes) ? causes.map(messageOf).join(', ') : error.message
}
