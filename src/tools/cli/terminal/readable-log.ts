// Opens a node's log, and formats its JSON lines for a person at a terminal. Text in a field can come from a client or a
// peer, so it is escaped before pino-pretty lays it out.

import type { Writable } from 'node:stream'
import { styleText } from 'node:util'
import { escapeText } from '../../command/text.ts'
import type { Settings } from '../../../support/config/settings.ts'
import type { LineWriter } from '../../../server/io/line-writer.ts'
import { createLogger } from '../../../support/telemetry/logger.ts'

/** Takes one line of the log and returns its text, with a line end. */
export type LogFormatter = (line: string) => string

/** Opens a node's log. `destination` writes the JSON lines of other processes to the same log, in the same format. */
export async function openLog(
  { name, logFormat, logLevel, processes }: Settings,
  log: LineWriter,
): Promise<{ logger: ReturnType<typeof createLogger>; destination: Pick<LineWriter, 'write'> }> {
  const isText = logFormat === 'text' || (logFormat === 'auto' && process.stderr.isTTY)
  const format = isText ? await readableLog(process.stderr, processes !== 1) : null
  const destination = format === null ? log : { write: (line: string) => log.write(format(line)) }
  const logger = createLogger({ node: name, level: logLevel, destination })
  log.onDropped = (lines, cause) =>
    logger.warn({ lines, cause }, 'log lines were dropped while the log could not be written')
  return { logger, destination }
}

/** Returns a formatter of JSON log lines for a person to read. It uses colours if `stream` shows them. */
export async function readableLog(stream: Writable, showsMember = false): Promise<LogFormatter> {
  // Loaded here, because a node that logs JSON does not need it.
  const { prettyFactory } = await import('pino-pretty')
  const format = prettyFactory({
    colorize: styleText('red', 'text', { stream }) !== 'text',
    singleLine: true,
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'node',
    ...(showsMember && { messageFormat: '[{node}] {msg}' }),
  })
  return (line) => {
    const entry = parseEntry(line)
    // Node itself writes plain text to stderr, such as the report of a crash.
    return entry === null ? `${escapeText(line.trimEnd())}\n` : format(entry)
  }
}

function parseEntry(line: string): object | null {
  try {
    const entry: unknown = JSON.parse(line, escaped)
    return typeof entry === 'object' && entry !== null && 'msg' in entry ? entry : null
  } catch {
    return null
  }
}

/**
 * A JSON reviver that escapes names and strings. A stack trace keeps its line breaks, and pino-pretty indents it below
 * the entry.
 */
function escaped(name: string, value: unknown): unknown {
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return Object.fromEntries(Object.entries(value).map(([field, item]) => [escapeText(field), item]))
  if (typeof value !== 'string') return value
  return name === 'stack' ? value.split('\n').map(escapeText).join('\n') : escapeText(value)
}
