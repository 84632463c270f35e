// Formats the JSON lines of a node's log for a person at a terminal. Text in a field can come from a client or a peer,
// so it is escaped before pino-pretty lays it out.

import type { Writable } from 'node:stream'
import { styleText } from 'node:util'
import { escapeText } from './terminal-text.ts'

/** Takes one line of the log and returns its text, with a line end. */
export type LogFormatter = (line: string) => string

/** Uses colours if `stream` shows them. */
export async function readableLog(stream: Writable): Promise<LogFormatter> {
  // Loaded here, because a node that logs JSON does not need it.
  const { prettyFactory } = await import('pino-pretty')
  const format = prettyFactory({
    colorize: styleText('red', 'text', { stream }) !== 'text',
    singleLine: true,
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'node',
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

/** A stack keeps its lines, which pino-pretty indents below the entry. */
function escaped(name: string, value: unknown): unknown {
  if (typeof value !== 'string') return value
  return name === 'stack' ? value.split('\n').map(escapeText).join('\n') : escapeText(value)
}
