// Asks the user a yes-or-no question on a terminal.

import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { escapeText } from '../../command/text.ts'
import type { CommandIo } from './command-io.ts'

/** Whether a user can answer a question. Only stdin counts, because redirecting the output to a log is not consent. */
export function isInteractive(io: CommandIo): boolean {
  return io.stdin.isTTY === true
}

/** Only `y` and `yes` agree. Any other answer, and the end of the input, decline. */
export async function confirm(io: CommandIo, question: string): Promise<boolean> {
  show(io, `${escapeText(question)} [y/N] `)
  const lines = createInterface({ input: io.stdin, terminal: false })
  try {
    const answer = await lines[Symbol.asyncIterator]().next()
    return answer.done !== true && /^y(es)?$/i.test(answer.value.trim())
  } finally {
    lines.close()
  }
}

function show(io: CommandIo, prompt: string): void {
  try {
    // If stderr is redirected, write the prompt to the terminal. The flag `r+` never creates a file.
    if (!io.stderr.isTTY) return writeFileSync('/dev/tty', prompt, { flag: 'r+' })
  } catch {
    // The process has no controlling terminal. It must still wait for an answer.
  }
  io.stderr.write(prompt)
}
