// Asks the user a yes-or-no question on a terminal.

import { createInterface } from 'node:readline'
import { escapeText } from '../../command/text.ts'
import type { CommandIo } from './command-io.ts'

/** Whether a user can see a question and answer it. */
export function isInteractive(io: CommandIo): boolean {
  return io.stdin.isTTY === true && io.stderr.isTTY === true
}

/** Only `y` and `yes` agree. Any other answer, and the end of the input, decline. */
export async function confirm(io: CommandIo, question: string): Promise<boolean> {
  io.stderr.write(`${escapeText(question)} [y/N] `)
  const lines = createInterface({ input: io.stdin, terminal: false })
  try {
    const answer = await lines[Symbol.asyncIterator]().next()
    return answer.done !== true && /^y(es)?$/i.test(answer.value.trim())
  } finally {
    lines.close()
  }
}
