// Reads a command line before commander does, to add what commander lacks: it suggests a command for a name from
// another tool, lets the switches of client commands take a boolean (`--sloppy=false`), and finds options without
// effect.

import type { Command, Option } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { parseBoolean } from '../../../support/config/units.ts'
import { editDistance, namesFor } from '../../../support/spelling/match.ts'
import { SYNONYMS } from '../../../support/spelling/synonyms.ts'

export interface CommandLine {
  /** The words for commander to parse. */
  readonly words: readonly string[]
  readonly warnings: readonly string[]
}

/** One use of an option. */
interface Use {
  readonly command: Command
  readonly option: Option
  /** Its position among the words. */
  readonly at: number
  /** What follows `=`, or the next word if the option takes a value. */
  readonly value: string | undefined
}

interface Scan {
  readonly command: Command
  readonly uses: readonly Use[]
  readonly operands: number
}

/** Throws a CommandError for an unknown command or a switch whose value is not a boolean. */
export function readCommandLine(program: Command, argv: readonly string[]): CommandLine {
  const scanned = scan(program, argv)
  return { words: withSwitchValues(argv, scanned), warnings: [...inapplicable(scanned), ...repeated(scanned)] }
}

/**
 * Finds the command, the uses of its options and the number of its operands. The scan stops at a command without
 * `--url`, because that command has its own rules and may pass its arguments on.
 */
function scan(program: Command, argv: readonly string[]): Scan {
  const uses: Use[] = []
  let command = program
  let operands = 0
  for (let at = 0; at < argv.length && findOption(command, '--url') !== undefined; at++) {
    const word = argv[at] ?? ''
    if (word === '--') return { command, uses, operands: operands + argv.length - at - 1 }
    if (/^-[^\d.]/.test(word)) {
      const [, flag = word, inline] = /^(--[^=]+)=(.*)$/s.exec(word) ?? []
      const option = findOption(command, flag)
      // Commander reports the unknown option. The words after it cannot be classified as values or operands.
      if (option === undefined) {
        if (command === program) refuseOptionWithoutCommand(program, word, argv)
        break
      }
      const takesNext = option.required && inline === undefined
      uses.push({ command, option, at, value: takesNext ? argv[at + 1] : inline })
      if (takesNext) at++
    } else if (command.commands.length === 0) operands++
    else if (word !== 'help') {
      const named = subcommand(command, word)
      // Commander reports the unknown command, whose options cannot be judged.
      if (named === undefined) break
      command = named
    }
  }
  return { command, uses, operands }
}

/**
 * Refuses an unknown option that precedes any command. This is common in a container, where the arguments replace the
 * image's whole command and so often lack `start`. Only the flag is shown, because its value may be a secret.
 */
function refuseOptionWithoutCommand(program: Command, word: string, argv: readonly string[]): void {
  const flag = /^--[\w-]+/.exec(word)?.[0]
  if (flag === undefined || argv.includes('--help') || argv.includes('-h')) return
  const own = ['--help', ...program.options.flatMap(({ long }) => long ?? [])]
  if (own.some((long) => editDistance(flag, long) <= 1)) return
  throw new UsageError(
    `error: unknown option '${flag}'; an option follows its command, as in "quorate start --port 7480"\n` +
      'In a container, the arguments replace the whole command, so begin them with "start --data /data".',
  )
}

/** `status` is the default subcommand, so its options may follow its parent's name. */
function findOption(command: Command, flag: string): Option | undefined {
  const implied = command.commands.find((one) => one.name() === 'status')
  return [...command.options, ...(implied?.options ?? [])].find(({ long, short }) => long === flag || short === flag)
}

/**
 * Finds the subcommand that `word` names, or throws with a suggestion. Returns undefined if commander's own error is
 * good enough: it suggests top-level commands for typing errors.
 */
function subcommand(parent: Command, word: string): Command | undefined {
  const names = parent.commands.map((one) => one.name())
  if (names.includes(word)) return parent.commands[names.indexOf(word)]
  const [first = '', ...others] = word.trim().split(/\s+/)
  if (others.length > 0 && names.includes(first))
    throw new UsageError(`error: ${first} and what follows it are one argument; give each word as an item of its own`)
  if (word === parent.name() && parent.parent === null)
    throw new UsageError(`error: "${word}" is given twice; in a container, begin the arguments with the command`)
  const prefix = parent.parent === null ? '' : `${parent.name()} `
  const synonyms = parent.name() === 'cluster' ? SYNONYMS.clusterCommand : SYNONYMS.command
  const lower = word.toLowerCase()
  const meant = names.includes(lower) ? [prefix + lower] : namesFor(lower, synonyms)
  if (meant.length === 0 && parent.parent === null) return undefined
  const advice =
    meant.length > 0
      ? `did you mean ${meant.map((line) => `"quorate ${line}"`).join(' or ')}?`
      : `the commands of "quorate ${parent.name()}" are ${names.join(', ')}`
  throw new UsageError(`error: unknown command ${quote(prefix + word)}; ${advice}`)
}

/**
 * Rewrites each switch with a boolean value into a form that commander knows: `--sloppy=false` becomes `--no-sloppy`. A
 * separate word after a switch is taken as its value only if it cannot be one of the command's arguments. `delete`
 * counts as taking one key, so that `--sloppy false` never deletes the key `false`.
 */
function withSwitchValues(argv: readonly string[], { command, uses, operands }: Scan): string[] {
  const words: (string | null)[] = [...argv]
  const declared = command.registeredArguments
  const isDelete = command.name() === 'delete'
  let taken: string | null = null
  let excess = declared.at(-1)?.variadic && !isDelete ? 0 : operands - declared.length
  for (const { command: owner, option, at, value } of uses) {
    if (option.required || option.optional || option.long === undefined) continue
    const isOn = parseBoolean(value ?? (excess > 0 ? (argv[at + 1] ?? '') : ''))
    if (isOn === null && value === undefined) continue
    if (isOn === null) throw new UsageError(`error: ${option.long} takes true or false (got ${quote(value ?? '')})`)
    if (value === undefined) {
      words[at + 1] = null
      taken = `${quote(argv[at + 1] ?? '')} after ${option.long}`
      excess--
    }
    const opposite = option.negate ? option.long.replace('--no-', '--') : option.long.replace('--', '--no-')
    words[at] = isOn ? option.long : (findOption(owner, opposite)?.long ?? null)
  }
  if (isDelete && taken !== null && excess > 0)
    throw new UsageError(`error: ${taken} could be its value or a key; join a value with =, or put -- before the keys`)
  return words.filter((word) => word !== null)
}

/**
 * Warns about `--url`, `--proxy` and `--json`, which are accepted before any command's name, if the command does not
 * use them. `--json` does affect `start`, which then prints the errors in its settings as JSON.
 */
function inapplicable({ command, uses }: Scan): string[] {
  return uses
    .map(({ option }) => option.long ?? '')
    .filter((flag) => flag === '--url' || flag === '--proxy' || (flag === '--json' && command.name() !== 'start'))
    .filter((flag) => findOption(command, flag) === undefined)
    .map((flag) => `${flag} has no effect on "quorate ${command.name()}"`)
}

/**
 * Warns about options that are repeated with different values. The last use wins, except that an option before a
 * command's name overrides one after it.
 */
function repeated({ uses }: Scan): string[] {
  const single = uses.filter(({ option }) => !option.variadic && !option.description.includes('repeatable'))
  return [...Map.groupBy(single, ({ option }) => option.attributeName()).values()].flatMap((same) => {
    const spell = ({ option, value }: Use): string => `${option.long}${value === undefined ? '' : ` ${quote(value)}`}`
    const used = same.findLast(({ command }) => command === same[0]?.command)
    if (used === undefined || new Set(same.map(spell)).size === 1) return []
    const { long } = used.option
    if (long === '--token' || long === '--proxy') return [`${long} is given more than once; only one is used`]
    return [`--${used.option.name().replace(/^no-/, '')} is given more than once; only ${spell(used)} is used`]
  })
}
