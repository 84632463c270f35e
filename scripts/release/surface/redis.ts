// Observes the Redis port: the command table, and the reply to each command in an atomic and in a cache bucket.

import { RawClient, type Wire } from '../../../test/resp/raw-client.ts'
import type { Facts } from './facts.ts'

/** The replies to these are the same in every run. */
const EXACT = `
  PING; PING hello; ECHO hello; CLIENT SETNAME probe; CLIENT GETNAME; CLIENT SETINFO lib-name probe; AUTH none
  FLUSHDB; GET a; SET a 1; GET a; SET a 2 NX; SET a 3 XX; SET a 4 GET; SET a 5 KEEPTTL; SETNX b 1; GETSET b 2; STRLEN b
  SET a 1 EX 3600; SET a 1 PX 3600000; SET a 1 EXAT 4000000000; SET a 1 PXAT 4000000000000; PERSIST a; TTL a; PTTL a
  SETEX a 3600 1; PSETEX a 3600000 1; GETEX a PERSIST; GETEX a EX 3600; TTL missing; TYPE a; TYPE missing
  EXPIRE a 7200; EXPIRE a 60 NX; EXPIRE a 9000 XX; EXPIRE a 60 GT; PEXPIRE a 8000000 LT; EXPIREAT a 4000000000; PEXPIREAT a 1; GET a
  INCR n; INCRBY n 10; DECR n; DECRBY n 3; APPEND n x; INCR n; GETDEL n; GET n
  MSET a 1 b 2; MGET a missing b; EXISTS a b missing; DBSIZE; KEYS a*; SCAN 0 MATCH b COUNT 999 TYPE string; DEL a missing; UNLINK b
  MULTI; INCR t; EXPIRE t 3600; EXEC; MULTI; SET t 1; SET u 1; EXEC; MULTI; DISCARD; EXEC
  GET; SET a 1 EX 0; SET a 1 NOSUCHOPTION; NOSUCHCOMMAND; SELECT 9999; CONFIG GET databases; FLUSHALL; DBSIZE`
/** The replies to these commands vary between runs, so only their type is recorded. */
const VARYING = 'CLIENT ID; CLIENT INFO; COMMAND COUNT; COMMAND LIST; COMMAND INFO get; INFO; HELLO 2; HELLO 3; QUIT'

const commandsIn = (script: string): string[] => script.trim().split(/\s*[;\n]\s*/)
/** Programs compare an error's code, and not its text. */
const shown = (reply: Wire): string =>
  typeof reply === 'string' ? reply.replace(/^(-\S+).*/s, '$1') : `[${reply.map(shown).join(' ')}]`

/** Database 1 must be a cache bucket. */
export async function probeRedis(facts: Facts, port: number): Promise<void> {
  const add = (fact: string): void => facts.add('redis', fact)
  using redis = await RawClient.connect(port)
  const send = (line: string): Promise<Wire> => redis.send(...line.split(' '))
  for (const database of [0, 1]) {
    for (const [index, line] of [`SELECT ${database}`, ...commandsIn(EXACT)].entries())
      add(`database ${database}, step ${String(index).padStart(3, '0')}: ${line} -> ${shown(await send(line))}`)
  }
  for (const [, field] of String(await send('INFO')).matchAll(/^(\w+):/gm)) add(`INFO has ${field}`)
  for (const [, name, arity, , ...positions] of (await send('COMMAND')).slice(1))
    add(`COMMAND lists ${[name, arity, ...positions.slice(0, 3)].join(' ')}`)
  for (const line of commandsIn(VARYING)) add(`${line} -> ${String(await send(line)).charAt(0)}`)
}
