// ENOSPC is the only disk error that storage retries, because it can be reported before anything has taken effect.

import { codeOf, messageOf } from '../../../errors.ts'

/** An ENOSPC from an operation that changed nothing, or was durably undone, and so may be retried. */
export class NoSpaceError extends Error {
  readonly code = 'ENOSPC'

  constructor(cause: unknown) {
    super(messageOf(cause), { cause })
    this.name = 'NoSpaceError'
  }
}

export function isNoSpace(error: unknown): boolean {
  return codeOf(error) === 'ENOSPC'
}
