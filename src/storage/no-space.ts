// ENOSPC is the only disk error that storage retries, because it can be reported before anything has taken effect.

/** The operation changed nothing, or was durably undone, so it may be retried. */
export class NoSpaceError extends Error {
  readonly code = 'ENOSPC'

  constructor(cause: unknown) {
    super(cause instanceof Error ? cause.message : String(cause), { cause })
    this.name = 'NoSpaceError'
  }
}

export function isNoSpace(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOSPC'
}
