// Gets the user's consent before a command destroys data: an answer on a terminal, or `--yes`.

import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { UsageError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import type { CommandIo } from './command-io.ts'

/**
 * Returns the function that asks the user, or null if `--yes` has answered already. Throws if nobody can be asked. Only
 * stdin must be a terminal, so that the output may go to a log.
 */
export function askerOf(io: CommandIo, yes = false): ((question: string) => Promise<boolean>) | null {
  if (yes) return null
  if (io.stdin.isTTY) return (question) => confirm(io, question)
  throw new UsageError(
    'this needs confirmation, but stdin is not a terminal; nothing was changed; add --yes to go ahead',
  )
}

/** Only `y` and `yes` agree. Any other answer, and the end of the input, decline. */
async function confirm(io: CommandIo, question: string): Promise<boolean> {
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
