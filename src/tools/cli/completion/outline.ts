// Describes the commands for shell completion, in terms of no particular shell. Everything comes from what the commands
// declare to commander, so a new option needs no entry here: a parser names its choices (`withChoices`), and the
// placeholders `<path>`, `<file>` and `<dir>` stand for the file system.

import type { Argument, Command, Option } from 'commander'
import { type Setting, SETTINGS } from '../../../support/config/settings.ts'
import { choicesOf } from '../arguments/flag-values.ts'

/** What to offer for an argument or an option's value. */
export type Offer =
  | { readonly type: 'nothing' | 'files' | 'directories' | 'programs' }
  | { readonly type: 'words'; readonly words: readonly string[] }

export interface OptionOutline {
  /** The short flag, if any, and the long one. */
  readonly flags: readonly string[]
  readonly summary: string
  /** Null for a switch, which does not take the next word. */
  readonly value: Offer | null
}

export interface CommandOutline {
  /** Such as `quorate cluster leave`. */
  readonly path: string
  readonly name: string
  readonly summary: string
  readonly options: readonly OptionOutline[]
  /** One offer for each position. */
  readonly operands: readonly Offer[]
  /** The offer for all positions after `operands`. */
  readonly rest: Offer
  readonly subcommands: readonly CommandOutline[]
}

const NOTHING: Offer = { type: 'nothing' }
const FILES: Offer = { type: 'files' }
const DIRECTORIES: Offer = { type: 'directories' }

/** The commands whose options mean what the node's settings of the same name do. */
const TAKING_SETTINGS = ['start', 'config', 'dev']

export function outlineOf(command: Command, parents = ''): CommandOutline {
  const path = `${parents} ${command.name()}`.trimStart()
  const subcommands = command.commands.map((one) => outlineOf(one, path))
  // `status` is the default subcommand, so its options may follow its parent's name.
  const implied = subcommands.find(({ name }) => name === 'status')?.options ?? []
  const own = command
    .createHelp()
    .visibleOptions(command)
    .map((option) => optionOutline(command, option))
  const options = new Map([...own, ...implied].map((option) => [option.flags.join(), option]))
  return {
    path,
    name: command.name(),
    summary: summaryOf(command.description()),
    options: [...options.values()],
    operands: command.registeredArguments.map(offerForArgument),
    rest: offerAfter(command.registeredArguments.at(-1)),
    subcommands: subcommands.length > 0 ? [...subcommands, helpOutline(path, subcommands)] : [],
  }
}

/** The command and all commands below it. */
export function flatten(command: CommandOutline): CommandOutline[] {
  return [command, ...command.subcommands.flatMap(flatten)]
}

/** Commander adds `help` to each command that has subcommands, but does not list it among them. */
function helpOutline(parent: string, topics: readonly CommandOutline[]): CommandOutline {
  return {
    path: `${parent} help`,
    name: 'help',
    summary: 'show the help of a command',
    options: [],
    operands: [{ type: 'words', words: topics.map(({ name }) => name) }],
    rest: NOTHING,
    subcommands: [],
  }
}

function optionOutline(command: Command, option: Option): OptionOutline {
  return {
    flags: [option.short, option.long].filter((flag) => flag !== undefined),
    summary: summaryOf(option.description),
    value: option.required ? offerForOption(command, option) : null,
  }
}

function offerForOption(command: Command, option: Option): Offer {
  const words = choicesOf(option.parseArg)
  if (words !== undefined) return { type: 'words', words }
  const setting = SETTINGS.find(({ flag }) => flag === option.long)
  if (setting !== undefined && TAKING_SETTINGS.includes(command.name())) return offerForSetting(setting)
  return offerForPlaceholder(/<(.*)>/.exec(option.flags)?.[1] ?? '')
}

function offerForSetting({ name, isFile, schema }: Setting): Offer {
  if (name === 'data') return DIRECTORIES
  if (isFile) return FILES
  return 'enum' in schema && Array.isArray(schema.enum) ? { type: 'words', words: schema.enum.map(String) } : NOTHING
}

function offerForArgument(argument: Argument): Offer {
  const words = choicesOf(argument.parseArg)
  return words === undefined ? offerForPlaceholder(argument.name()) : { type: 'words', words }
}

function offerAfter(last: Argument | undefined): Offer {
  if (last?.name() === 'command') return FILES
  return last?.variadic === true ? offerForArgument(last) : NOTHING
}

function offerForPlaceholder(name: string): Offer {
  if (name === 'path' || name === 'file') return FILES
  if (name === 'dir') return DIRECTORIES
  return name === 'command' ? { type: 'programs' } : NOTHING
}

/**
 * Shortens a description to its first clause, because a completion menu has one line for each entry. That also drops
 * the defaults, some of which depend on the machine.
 */
function summaryOf(description: string): string {
  return description.split(/; | \(default| \[QUORATE_/, 1)[0] ?? ''
}
