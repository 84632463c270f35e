// The options of an undo, and the command line that repeats it for the same points.

import { shellWord } from '../../../support/shell-word.ts'
import type { StretchChoice } from '../archive/stretch.ts'

export interface UndoOptions extends StretchChoice {
  readonly directory: string
  readonly prefix?: string | undefined
  /** The file with the list of keys. */
  readonly keysFrom?: string | undefined
  readonly prune?: boolean
  readonly skipChanged?: boolean
  readonly dryRun?: boolean
  /** The words of the command line that lead to the cluster, as far as they have no secret. */
  readonly addressWords: readonly string[]
}

/** An age or `now` would mean another time in the next command, so this one has dates. */
export function commandOf(options: UndoOptions): string {
  const { directory, from, to, bucket, prefix, keysFrom, prune, skipChanged, addressWords } = options
  return quotedCommand([
    ...['undo', directory, '--from', new Date(from).toISOString(), '--to', new Date(to).toISOString()],
    ...bucket.flatMap((name) => ['--bucket', name]),
    ...(prefix === undefined ? [] : ['--prefix', prefix]),
    ...(keysFrom === undefined ? [] : ['--keys-from', keysFrom]),
    ...(prune ? ['--prune'] : []),
    ...(skipChanged ? ['--skip-changed'] : []),
    ...addressWords,
  ])
}

export function quotedCommand(words: readonly string[]): string {
  return `"quorate ${words.map(shellWord).join(' ')}"`
}
