// Keeps secrets out of the usage errors of commands that take one, and names the cause instead of repeating the words.

import type { Command } from 'commander'
import { meantName } from '../../../support/spelling/match.ts'
import { SYNONYMS } from '../../../support/spelling/synonyms.ts'

/**
 * Removes the user's values from commander's errors. Commander repeats the words that it does not understand, as in
 * `--secrte=…` or `--secret two words`, and they may be a secret.
 */
export function hideValuesInUsageErrors(command: Command): Command {
  // An option before the command's name is reported by the parent.
  if (command.parent !== null) hideValuesInUsageErrors(command.parent)
  const outputError = command.configureOutput().outputError?.bind(null)
  return command.configureOutput({
    outputError: (text, write) => outputError?.(withoutValues(text, command), write),
  })
}

function withoutValues(text: string, command: Command): string {
  const known = command.options.flatMap(({ long }) => long ?? [])
  const [, flag, next = ''] = /^error: unknown option '(--[^=\s']*|-[^-])(.?)/s.exec(text) ?? []
  if (flag === undefined)
    return text.replace(/(too many arguments.*? but got \d+):(.*)/s, (_, start: string, excess: string) => {
      return `${start}; ${adviceOnExcess(excess, command)}.\n`
    })
  if (known.includes(flag) && /\s/.test(next))
    return `error: ${flag} and what follows it are one argument; write ${flag}=VALUE, or give each as an item of its own\n`
  const meant = meantName(flag, known, SYNONYMS.setting)
  return `error: unknown option '${flag}'\n${meant === undefined ? '' : `(Did you mean ${meant}?)\n`}`
}

/** `excess` lists the arguments that no option has taken. */
function adviceOnExcess(excess: string, command: Command): string {
  const values: unknown[] = Object.values(command.opts()).flat()
  if (values.includes('=') || values.includes('')) return 'leave out the spaces around ='
  if (/^ QUORATE_\w+=/.test(excess)) return 'a variable belongs in the environment, not among the arguments'
  if (excess.startsWith(' #')) return 'this shell passes a # comment on as arguments'
  return 'put a value with spaces in quotes'
}
