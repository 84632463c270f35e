// Every supported command, by its name in lower case.

import type { Command } from './command.ts'
import { CONNECTION_COMMANDS } from './connection.ts'
import { HASH_COMMANDS } from './hashes.ts'
import { INFO_COMMANDS } from './info.ts'
import { JOINT_COMMANDS } from './joint.ts'
import { FLUSH_COMMANDS } from './flush.ts'
import { KEY_COMMANDS } from './keys.ts'
import { SCAN_COMMANDS } from './scans.ts'
import { SCRIPT_COMMANDS } from './scripts.ts'
import { commandOver } from './server.ts'
import { SET_COMMANDS } from './sets.ts'
import { SORTED_SET_COMMANDS } from './sorted-sets.ts'
import { STRING_COMMANDS } from './strings.ts'

const table = new Map<string, Command>(
  Object.entries<Command>({
    ...STRING_COMMANDS,
    ...HASH_COMMANDS,
    ...SET_COMMANDS,
    ...SORTED_SET_COMMANDS,
    ...KEY_COMMANDS,
    ...JOINT_COMMANDS,
    ...SCRIPT_COMMANDS,
    ...SCAN_COMMANDS,
    ...FLUSH_COMMANDS,
    ...CONNECTION_COMMANDS,
    ...INFO_COMMANDS,
    multi: { kind: 'control', arity: 1 },
    exec: { kind: 'control', arity: 1 },
    discard: { kind: 'control', arity: 1 },
    watch: { kind: 'control', arity: -2 },
    unwatch: { kind: 'control', arity: 1 },
    reset: { kind: 'control', arity: 1, isOpen: true },
    quit: { kind: 'control', arity: -1, isOpen: true },
  }),
)
table.set('command', commandOver(table))

export const COMMANDS: ReadonlyMap<string, Command> = table

/** `name` may have a subcommand, as in `client|info`. */
export function isSupported(name: string): boolean {
  const [command = '', subcommand] = name.split('|')
  return subcommand === undefined
    ? table.has(command)
    : Object.hasOwn(table.get(command)?.subcommands ?? {}, subcommand)
}

/**
 * The commands that Redis queues in a transaction and that Quorate does not support. In a transaction they are refused
 * only at EXEC, whereas an unknown command is refused at once.
 */
export const UNSUPPORTED: ReadonlySet<string> = new Set(
  `acl asking bgrewriteaof bgsave bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush bzmpop
  bzpopmax bzpopmin cluster copy debug dump failover fcall fcall_ro function geoadd geodist geohash geopos georadius
  georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore getbit lastsave latency lcs lindex
  linsert llen lmove lmpop lolwut lpop lpos lpush lpushx lrange lrem lset ltrim memory migrate module monitor move object
  pfadd pfcount pfmerge psubscribe publish pubsub punsubscribe randomkey readonly readwrite replicaof restore
  rpop rpoplpush rpush rpushx sdiff sdiffstore setbit sinter sintercard sinterstore slaveof slowlog smove sort
  sort_ro spublish ssubscribe subscribe substr sunion sunsubscribe swapdb unsubscribe wait xack xadd
  xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim zdiff zdiffstore zinter
  zintercard zinterstore zlexcount zmpop zrandmember zrangebylex zrangestore zremrangebylex zrevrangebylex zunion
  zunionstore`.split(/\s+/),
)
