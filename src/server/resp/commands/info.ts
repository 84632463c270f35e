// INFO, ROLE and CONFIG GET, with which clients and tools ask about the server. Every figure comes from this node's
// counters.

import type { NodeStats } from '../../../support/schemas/status.ts'
import { Glob } from '../glob.ts'
import type { Words } from '../parser.ts'
import type { Reply } from '../reply.ts'
import { wordOf } from './arguments.ts'
import type { ClientState, LocalCommand, Shared } from './command.ts'
import { REDIS_VERSION, subcommandOf } from './server.ts'

type Fields = Readonly<Record<string, string | number>>
type Sections = Readonly<Record<string, (client: ClientState, shared: Shared) => Fields>>

function statsOf({ node, service }: Shared): NodeStats | null {
  return service.checkReady(true) === null ? node.status.stats() : null
}

function memoryOf({ target }: ClientState, shared: Shared): Fields & { maxmemory: number; maxmemory_policy: string } {
  const { bytesMax = 0, residentBytes = 0, dataBytes = 0 } = statsOf(shared)?.storage.memory ?? {}
  const used = Math.max(residentBytes, dataBytes)
  return {
    used_memory: used,
    used_memory_human: `${(used / 2 ** 20).toFixed(2)}M`,
    used_memory_rss: residentBytes,
    used_memory_dataset: dataBytes,
    maxmemory: bytesMax,
    maxmemory_policy: shared.databases.isCache(target.bucket) ? 'allkeys-lfu' : 'noeviction',
    number_of_cached_scripts: shared.programs.scripts.size,
  }
}

function keyspaceOf({ target }: ClientState, { databases, service, node }: Shared): Fields {
  const lines = [...databases.buckets].flatMap(([number, bucket]) => {
    const isShown = databases.conflictOf(bucket) !== null && service.access.allows(target.principal, 'read', bucket)
    const { keys = 0, withTtl, meanTtlMs } = isShown ? node.status.estimateKeys(bucket) : {}
    return keys === 0 ? [] : [[`db${number}`, `keys=${keys},expires=${withTtl},avg_ttl=${meanTtlMs}`] as const]
  })
  return Object.fromEntries(lines)
}

export function serverSection(_client: ClientState, { node, port, mode }: Shared): Fields {
  return {
    redis_version: REDIS_VERSION,
    redis_mode: mode,
    quorate_version: node.version,
    quorate_node: node.name,
    tcp_port: port,
    uptime_in_seconds: Math.floor(process.uptime()),
  }
}

const SECTIONS: Sections = {
  Server: serverSection,
  Clients: (_client, { counters, limits }) => ({
    connected_clients: counters.connections,
    maxclients: limits.connectionsMax,
  }),
  Memory: memoryOf,
  // ioredis holds its commands back until this is 0.
  Persistence: (_client, { service }) => ({ loading: Number(service.checkReady(true) !== null) }),
  Stats: (_client, shared) => {
    const { accepted, rejected, commands, errors, hits, misses } = shared.counters
    const sumOf = (counts: Iterable<number>): number => [...counts].reduce((sum, count) => sum + count, 0)
    return {
      total_connections_received: accepted,
      total_commands_processed: sumOf(commands.values()),
      rejected_connections: rejected,
      evicted_keys: sumOf(statsOf(shared)?.buckets.map(({ evicted }) => evicted ?? 0) ?? []),
      keyspace_hits: hits,
      keyspace_misses: misses,
      total_error_replies: sumOf(errors.values()),
    }
  },
  Replication: () => ({ role: 'master' }),
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: keyspaceOf,
}

export function infoOver(sections: Sections): LocalCommand {
  return { kind: 'local', arity: -1, run: (...asked) => info(sections, ...asked) }
}

function info(sections: Sections, [, ...names]: Words, client: ClientState, shared: Shared): Reply {
  const wanted = new Set(names.map((name) => wordOf(name)))
  const isAll = wanted.size === 0 || ['all', 'default', 'everything'].some((name) => wanted.has(name))
  const texts = Object.entries(sections)
    .filter(([title]) => isAll || wanted.has(title.toLowerCase()))
    .map(([title, fieldsOf]) => {
      const lines = Object.entries(fieldsOf(client, shared)).map(([name, value]) => `${name}:${value}\r\n`)
      return `# ${title}\r\n${lines.join('')}`
    })
  return { verbatim: texts.join('\r\n') }
}

const CONFIG_SUBCOMMANDS = { get: -3 }

function config(words: Words, client: ClientState, shared: Shared): Reply {
  subcommandOf(words, CONFIG_SUBCOMMANDS)
  const { databases, limits } = shared
  const memory = memoryOf(client, shared)
  const settings = {
    // A node has a log and no snapshot schedule. redis-benchmark asks for these two.
    save: '',
    appendonly: 'yes',
    databases: String(databases.buckets.size),
    maxclients: String(limits.connectionsMax),
    maxmemory: String(memory.maxmemory),
    'maxmemory-policy': memory.maxmemory_policy,
    'proto-max-bulk-len': String(limits.valueBytesMax),
    timeout: '0',
  }
  const globs = words.slice(2).map((word) => new Glob(Buffer.from(wordOf(word), 'latin1')))
  return { map: Object.entries(settings).filter(([name]) => globs.some((glob) => glob.matches(name))) }
}

export const INFO_COMMANDS: Readonly<Record<string, LocalCommand>> = {
  info: infoOver(SECTIONS),
  // Clients use ROLE to check the master that a Sentinel names. The replication offset is 0, and no replicas are
  // listed.
  role: { kind: 'local', arity: 1, run: () => ['master', 0, []] },
  config: { kind: 'local', arity: -2, subcommands: CONFIG_SUBCOMMANDS, run: config },
}
