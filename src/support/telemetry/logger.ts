// Creates the process's pino logger and decides its field names and which fields are masked.
// Invariant: a log line is one line of JSON and contains no secret, context token or stored value.

import { type DestinationStream, type LevelWithSilent, type Logger, pino, stdTimeFunctions } from 'pino'
import { escapeText } from '../escape-text.ts'

export interface LoggerOptions {
  /** The member's name, logged as `node` on every line. */
  readonly node: string
  readonly level: LevelWithSilent
  /** Receives each line. It must not throw, because a logging failure must not stop the node. */
  readonly destination: DestinationStream
}

const MASKED = ['secret', '*.secret', 'context', '*.context', 'headers.authorization', 'headers["quorate-context"]']

export function createLogger(options: LoggerOptions): Logger {
  return pino(
    {
      level: options.level,
      base: { node: options.node },
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      // JSON allows characters in a string at which log collectors end a line, and others that terminals obey.
      hooks: { streamWrite: (line) => `${escapeText(line.trimEnd())}\n` },
      redact: { paths: MASKED, censor: '***' },
    },
    options.destination,
  )
}
