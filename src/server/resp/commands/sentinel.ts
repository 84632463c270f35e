// The commands of the Sentinel port, which tells clients where to connect (`node/sentinels.ts`) and holds no data. It
// is a port of its own, because StackExchange.Redis takes any port that answers SENTINEL for one without data.

import { hash } from 'node:crypto'
import type { RedisAddress, Sentinels } from '../../node/sentinels.ts'
import type { Words } from '../parser.ts'
import { NULL_ARRAY, type Reply, ReplyError } from '../reply.ts'
import type { ClientState, Command } from './command.ts'
import { infoOver, serverSection } from './info.ts'
import { commandOver, subcommandOf } from './server.ts'
import { changeSubscriptions, LISTED_NAME, type MasterNames, subscribedPing } from './sentinel-events.ts'
import { COMMANDS } from './table.ts'

const SUBCOMMANDS = { 'get-master-addr-by-name': 3, master: 3, masters: 2, sentinels: 3, replicas: 3, slaves: 3 }

export function sentinelCommands(sentinels: Sentinels, names: MasterNames): ReadonlyMap<string, Command> {
  const subscribe = (words: Words, client: ClientState): Reply => {
    sentinels.noteClient()
    return changeSubscriptions(words, client)
  }
  const table = new Map<string, Command>(
    Object.entries<Command>({
      sentinel: { kind: 'local', arity: -2, run: (words, client) => sentinel(words, client, sentinels, names) },
      role: { kind: 'local', arity: 1, run: () => ['sentinel', [LISTED_NAME]] },
      info: infoOver({ Server: serverSection, Sentinel: () => sentinelSection(sentinels) }),
      ping: { kind: 'local', arity: -1, run: subscribedPing },
      subscribe: { kind: 'local', arity: -2, run: subscribe },
      psubscribe: { kind: 'local', arity: -2, run: subscribe },
      unsubscribe: { kind: 'local', arity: -1, run: changeSubscriptions },
      punsubscribe: { kind: 'local', arity: -1, run: changeSubscriptions },
    }),
  )
  for (const name of ['hello', 'auth', 'client', 'quit']) table.set(name, COMMANDS.get(name) as Command)
  return table.set('command', commandOver(table))
}

/** Runs SENTINEL. If no master is known, each subcommand gives the reply that makes clients try their next Sentinel. */
function sentinel(words: Words, client: ClientState, sentinels: Sentinels, names: MasterNames): Reply {
  const subcommand = subcommandOf(words, SUBCOMMANDS)
  if (words[2] !== undefined) names.note(words[2], client)
  // No member is read-only, and clients refuse a replica whose INFO says that it is a master.
  if (subcommand === 'replicas' || subcommand === 'slaves') return []
  const others = sentinels.others()
  // Unreachable Sentinels are not flagged as down: if this node is cut off, they are the ones that its clients need.
  if (subcommand === 'sentinels')
    return others.map(({ host, sentinelPort }) => instance('sentinel', host, sentinelPort))
  sentinels.noteClient()
  const master = sentinels.master()
  const describe = ({ host, respPort }: RedisAddress): Reply =>
    instance('master', host, respPort, {
      name: words[2] ?? LISTED_NAME,
      'role-reported': 'master',
      'config-epoch': '0',
      'num-slaves': '0',
      'num-other-sentinels': String(others.length),
      quorum: '1',
    })
  if (subcommand === 'get-master-addr-by-name') return master ? [master.host, String(master.respPort)] : NULL_ARRAY
  if (subcommand === 'masters') return master ? [describe(master)] : []
  if (master) return describe(master)
  throw new ReplyError('TRYAGAIN this node knows of no member that is ready and has a quorum; ask another Sentinel')
}

function instance(flags: string, ip: string, port: number, more: Record<string, Reply> = {}): Reply {
  const runid = hash('sha1', `${ip} ${port}`)
  return { map: Object.entries({ name: runid, ip, port: String(port), runid, flags, ...more }) }
}

function sentinelSection(sentinels: Sentinels): Record<string, string | number> {
  const master = sentinels.master()
  if (master === null) return { sentinel_masters: 0 }
  const counts = `slaves=0,sentinels=${sentinels.others().length + 1}`
  return {
    sentinel_masters: 1,
    master0: `name=${LISTED_NAME},status=ok,address=${master.host}:${master.respPort},${counts}`,
  }
}
