// Reads the commands and flags that secure a running cluster from docs/operations/security.md, so that the scenario
// does what the guide tells an operator to do.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const GUIDE = new URL('../../../docs/operations/security.md', import.meta.url)
const HEADING = '## Securing a running cluster'

export interface Guide {
  /** The arguments of each `quorate token create`. */
  readonly tokenCommands: readonly (readonly string[])[]
  /** The flags that each rolling restart adds to those of the release. */
  readonly rounds: readonly (readonly string[])[]
}

/** File names are resolved against `folder`. `newSecret` is null for a cluster that already has a secret. */
export function readGuide(folder: string, newSecret: string | null): Guide {
  const section = readFileSync(GUIDE, 'utf8').split(`\n${HEADING}\n`)[1]?.split('\n## ')[0] ?? ''
  const argument = (word: string): string =>
    /\.(?:json|pem)$/.test(word) ? join(folder, word) : word === 'SECRET' ? (newSecret ?? '') : word
  const words = (text: string): string[] => (text.match(/[^\s'`]+/g) ?? []).map(argument)
  const commands = section.matchAll(/^ *quorate (token create [^#\n]+)/gm)
  const rows = [...section.matchAll(/^\| (\d[^|]*)\| `([^`]+)` \| `([^`]+)` \|$/gm)]
  const guide = {
    tokenCommands: [...commands].map(([, command = '']) => words(command)),
    rounds: rows.flatMap(([, round = '', flags = '', secretFlags = '']) => {
      if (newSecret !== null) return [words(`${flags} ${secretFlags}`)]
      return round.includes('only') ? [] : [words(flags)]
    }),
  }
  if (guide.tokenCommands.length === 0 || guide.rounds.length < 2)
    throw new Error(`docs/operations/security.md lacks the token commands or the table of rounds under "${HEADING}"`)
  return guide
}
