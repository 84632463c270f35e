// Keeps secrets out of the usage errors of commands that take one.

import type { Command } from 'commander'
import { nearest } from '../../../support/config/nearest.ts'

/**
 * Commander repeats the words that it does not understand, as in `--secrte=…` or `--secret two words`. They may be a
 * secret.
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
  const flag = /^error: unknown option '(--[^=\s']*|-[^-])/.exec(text)?.[1]
  if (flag === undefined)
    return text.replace(/(too many arguments.*? but got \d+):.*/s, '$1; put a value with spaces in quotes.\n')
  const known = command.options.flatMap(({ long }) => long ?? [])
  const meant = nearest(flag, known)
  return `error: unknown option '${flag}'\n${meant === null ? '' : `(Did you mean ${meant}?)\n`}`
}
