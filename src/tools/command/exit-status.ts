// The exit statuses that scripts may rely on, and the one error that carries them out of a command.

export const EXIT = { done: 0, failed: 1, usage: 2, notFound: 3, quorumNotMet: 4 } as const

/**
 * Ends a command with an exit status. `message` goes to stderr and `json` to stdout. The message may have several
 * lines, so text from users and nodes enters it through `quote` or `escapeText`; any other control character is escaped
 * when it is printed.
 */
export class CommandError extends Error {
  readonly status: number
  readonly json: unknown
  /** The `code` of the node's error response. It is set only where a caller needs it for a decision. */
  readonly problemCode: string | undefined
  constructor(message: string, status: number = EXIT.failed, json?: unknown, problemCode?: string) {
    super(message)
    this.name = 'CommandError'
    this.status = status
    this.json = json
    this.problemCode = problemCode
  }
}

/** The command line is wrong. */
export class UsageError extends CommandError {
  constructor(message: string, json?: unknown) {
    super(message, EXIT.usage, json)
  }
}

/** A request got no HTTP answer. */
export class NoAnswerError extends CommandError {
  readonly origin: string
  /** Whether the TLS handshake failed in a way that no retry can fix. */
  readonly isTlsFailure: boolean
  constructor(origin: string, message: string, isTlsFailure = false) {
    super(message)
    this.origin = origin
    this.isTlsFailure = isTlsFailure
  }
}

/** For `catch`: makes an error of this class the result, and throws any other. */
export function asResult<Expected>(errorClass: new (...args: never[]) => Expected): (error: unknown) => Expected {
  return (error) => {
    if (error instanceof errorClass) return error
    throw error
  }
}

/** For `catch`, where a command can do without the result. Any other error than a CommandError is a bug. */
export function ignoreFailure(error: unknown): null {
  if (error instanceof CommandError) return null
  throw error
}
