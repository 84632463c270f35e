// Creates the process's pino logger and decides its field names and which fields are masked.
// Invariant: a log line is one line of JSON and contains no secret, context token or stored value.

import { type DestinationStream, type LevelWithSilent, type Logger, pino, stdTimeFunctions } from 'pino'

export interface LoggerOptions {
  /** The member's name, logged as `node` on every line. */
  readonly node: string
  readonly level: LevelWithSilent
  /** Receives each line. It must not throw, because a logging failure must not stop the node. */
  readonly destination: DestinationStream
}

const MASKED = ['secret', '*.secret', 'context', '*.context', 'headers.authorization', 'headers["quorate-context"]']

/** JSON allows these in a string, but log collectors end lines at some of them, and terminals obey the others. */
const UNSAFE = /[\x7f-\x9f\p{Bidi_Control}\p{Zl}\p{Zp}]/gu

function escapeLine(line: string): string {
  return line.replace(UNSAFE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function createLogger(options: LoggerOptions): Logger {
  return pino(
    {
      level: options.level,
      base: { node: options.node },
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      hooks: { streamWrite: escapeLine },
      redact: { paths: MASKED, censor: '***' },
    },
    options.destination,
  )
}
