// Splits the output of a child process into lines. Only a line feed ends a line. `node:readline` also ends one at a
// carriage return, U+2028 and U+2029, with which text from a client could start a line of its own.

import type { Readable } from 'node:stream'

/** Calls `onLine` with each line, without its line feed. A last line that lacks one is passed on too. */
export function onLines(stream: Readable, onLine: (line: string) => void): void {
  let rest = ''
  stream.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) onLine(line)
  })
  stream.on('end', () => rest === '' || onLine(rest))
}
