// The commands with which clients and tools ask about the server.

import { Glob } from '../glob.ts'
import type { Words } from '../parser.ts'
import { type Reply, ReplyError } from '../reply.ts'
import { quoted, wordOf, wrongArity } from './arguments.ts'
import type { ClientState, Command, LocalCommand, Shared } from './command.ts'

/** The version of Redis whose commands and replies are followed. Clients choose their commands by it. */
export const REDIS_VERSION = '7.0.0'

/** The names in one CONFIG GET or COMMAND INFO. */
const NAMES_MAX = 256

export function hasArity(words: Words, arity: number): boolean {
  return arity < 0 ? words.length >= -arity : words.length === arity
}

/** Returns the subcommand, after checking it against the supported ones and their arities. */
export function subcommandOf<Name extends string>(words: Words, arities: Readonly<Record<Name, number>>): Name {
  const [command, name] = [wordOf(words[0]), wordOf(words[1]) as Name]
  if (!Object.hasOwn(arities, name)) {
    const known = Object.keys(arities).join(', ').toUpperCase()
    throw new ReplyError(
      `ERR unknown subcommand '${quoted(words[1])}'. Quorate supports ${command.toUpperCase()} ${known}.`,
    )
  }
  if (!hasArity(words, arities[name])) throw wrongArity(`${command}|${name}`)
  if (words.length > NAMES_MAX + 2) throw new ReplyError(`ERR this command takes at most ${NAMES_MAX} names`)
  return name
}

function info([, ...names]: Words, _client: ClientState, { node, service, port, connections, limits }: Shared): Reply {
  const sections = {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: 'standalone',
      quorate_version: node.version,
      quorate_node: node.name,
      tcp_port: port,
      uptime_in_seconds: Math.floor(process.uptime()),
    },
    Clients: { connected_clients: connections(), maxclients: limits.connectionsMax },
    // ioredis holds its commands back until this is 0.
    Persistence: { loading: Number(service.checkReady(true) !== null) },
    Replication: { role: 'master' },
    Cluster: { cluster_enabled: 0 },
  }
  const wanted = new Set(names.map((name) => wordOf(name)))
  const isAll = wanted.size === 0 || ['all', 'default', 'everything'].some((name) => wanted.has(name))
  const texts = Object.entries(sections)
    .filter(([title]) => isAll || wanted.has(title.toLowerCase()))
    .map(
      ([title, fields]) =>
        `# ${title}\r\n${Object.entries(fields)
          .map(([name, value]) => `${name}:${value}\r\n`)
          .join('')}`,
    )
  return { verbatim: texts.join('\r\n') }
}

function config(words: Words, _client: ClientState, { databases, limits }: Shared): Reply {
  subcommandOf(words, { get: -3 })
  const settings = {
    // A node has a log and no snapshot schedule. redis-benchmark asks for these two.
    save: '',
    appendonly: 'yes',
    databases: String(databases.buckets.size),
    maxclients: String(limits.connectionsMax),
    'proto-max-bulk-len': String(limits.valueBytesMax),
    timeout: '0',
  }
  const globs = words.slice(2).map((word) => new Glob(Buffer.from(wordOf(word), 'latin1')))
  return {
    map: Object.fromEntries(Object.entries(settings).filter(([name]) => globs.some((glob) => glob.matches(name)))),
  }
}

/** COMMAND, which describes the commands in `table`. */
export function commandOver(table: ReadonlyMap<string, Command>): LocalCommand {
  const describe = (name: string): Reply => {
    const command = table.get(name)
    if (command === undefined) return null
    const flags = 'access' in command ? [{ status: command.access }] : []
    const keys = command.kind === 'key' ? [1, command.keyStep ? -1 : 1, command.keyStep ?? 1] : [0, 0, 0]
    return [name, command.arity, flags, ...keys, [], [], [], []]
  }
  const run = (words: Words): Reply => {
    const names = words.length > 2 ? words.slice(2).map((word) => wordOf(word)) : [...table.keys()]
    // Without DOCS, redis-cli falls back to its built-in help.
    switch (words.length === 1 ? 'info' : subcommandOf(words, { count: 2, list: 2, info: -2 })) {
      case 'count':
        return table.size
      case 'list':
        return names
      case 'info':
        return names.map(describe)
    }
  }
  return { kind: 'local', arity: -1, run }
}

export const SERVER_COMMANDS: Readonly<Record<string, LocalCommand>> = {
  info: { kind: 'local', arity: -1, run: info },
  config: { kind: 'local', arity: -2, run: config },
}
