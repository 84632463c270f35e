// Arities and subcommands, and COMMAND, which describes them to clients.

import type { Words } from '../parser.ts'
import { type Reply, ReplyError, UnsupportedPart } from '../reply.ts'
import { quoted, wordOf, wrongArity } from './arguments.ts'
import type { Command, LocalCommand } from './command.ts'

/** The version of Redis whose commands and replies are followed. Clients choose their commands by it. */
export const REDIS_VERSION = '7.0.0'

/** The names in one CONFIG GET or COMMAND INFO. */
const NAMES_MAX = 256

export function hasArity(words: Words, arity: number): boolean {
  return arity < 0 ? words.length >= -arity : words.length === arity
}

/** Returns the subcommand, after checking it against the supported ones and their arities. */
export function subcommandOf<Name extends string>(words: Words, arities: Readonly<Record<Name, number>>): Name {
  const command = wordOf(words[0])
  const name = wordOf(words[1]) as Name
  if (!Object.hasOwn(arities, name)) {
    const known = Object.keys(arities).join(', ').toUpperCase()
    throw new UnsupportedPart(
      `ERR unknown subcommand '${quoted(words[1])}'. Quorate supports ${command.toUpperCase()} ${known}.`,
      `${command}|${quoted(words[1]).toLowerCase()}`,
    )
  }
  if (!hasArity(words, arities[name])) throw wrongArity(`${command}|${name}`)
  if (words.length > NAMES_MAX + 2) throw new ReplyError(`ERR this command takes at most ${NAMES_MAX} names`)
  return name
}

/** COMMAND, which describes the commands in `table`. */
export function commandOver(table: ReadonlyMap<string, Command>): LocalCommand {
  const subcommands = { count: 2, list: 2, info: -2 }
  const describe = (name: string): Reply => {
    const command = table.get(name)
    if (command === undefined) return null
    const flags = 'access' in command ? [{ status: command.access }] : []
    const last = command.arity < 0 ? -1 : command.arity - 1
    const keys = command.kind === 'key' ? [1, command.keyStep ? last : 1, command.keyStep ?? 1] : [0, 0, 0]
    return [name, command.arity, flags, ...keys, [], [], [], []]
  }
  const run = (words: Words): Reply => {
    const names = words.length > 2 ? words.slice(2).map((word) => wordOf(word)) : [...table.keys()]
    // Without DOCS, redis-cli falls back to its built-in help.
    switch (words.length === 1 ? 'info' : subcommandOf(words, subcommands)) {
      case 'count':
        return table.size
      case 'list':
        return names
      case 'info':
        return names.map(describe)
    }
  }
  return { kind: 'local', arity: -1, subcommands, run }
}
