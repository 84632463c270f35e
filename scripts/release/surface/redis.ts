// Observes the Redis port: the command table, and the reply to each command in an atomic and in a cache bucket.

import { RawClient, type Wire } from '../../harness/raw-redis-client.ts'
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
/** The same for hashes, conditions and scripts. The hash is that of the script `return(1)`. */
const EXACT_ON_HASHES_AND_SCRIPTS = `
  HSET h a 1 b 2; HMSET h c 3; HSETNX h a 9; HGET h a; HMGET h a missing; HGETALL h; HEXISTS h a; HLEN h; HKEYS h; HVALS h
  HSTRLEN h a; HINCRBY h a 2; HINCRBYFLOAT h a 0.5; HSCAN h 0; TYPE h; GET h; HDEL h a missing; HDEL h b c; EXISTS h
  INCRBYFLOAT f 1.5; SETRANGE f 1 xy; GETRANGE f 0 1; HGET f a; EXPIREAT f 4000000000; EXPIRETIME f; PEXPIRETIME f; TOUCH f missing
  WATCH w; MULTI; SET w 1; EXEC; WATCH w; SET w 2; MULTI; SET w 3; EXEC; WATCH w; UNWATCH
  EVAL return(redis.call('incrby',KEYS[1],ARGV[1])) 1 w 5; EVAL_RO return(redis.call('del',KEYS[1])) 1 w; EVAL return{1,cjson.encode({2})} 0
  EVAL return(redis.call('mget','a','b')) 0; SCRIPT LOAD return(1); SCRIPT EXISTS 930269f31393d0be681588b6ab08dccee7d6bb67
  EVALSHA 930269f31393d0be681588b6ab08dccee7d6bb67 0; EVALSHA_RO 930269f31393d0be681588b6ab08dccee7d6bb67 0
  SCRIPT FLUSH; EVALSHA 930269f31393d0be681588b6ab08dccee7d6bb67 0; FLUSHDB; RESET`
/** The same for sets and sorted sets. */
const EXACT_ON_SETS = `
  SADD s 1 2; SREM s 2; SISMEMBER s 1; SMISMEMBER s 1 2; SMEMBERS s; SCARD s; SRANDMEMBER s -2; SSCAN s 0; TYPE s; GET s; SPOP s
  ZADD z CH 1 a 2.5 b inf c 4 d 5 e; ZINCRBY z 0.5 a; ZSCORE z a; ZMSCORE z c missing; ZCARD z; ZCOUNT z (2.5 inf; ZRANK z b; ZREVRANK z b
  ZRANGE z 0 -1 WITHSCORES; ZREVRANGE z 0 1; ZRANGEBYSCORE z 2 5 LIMIT 1 1; ZREVRANGEBYSCORE z 5 2; ZSCAN z 0; TYPE z; ZPOPMIN z; ZPOPMAX z
  ZREM z b; ZREMRANGEBYSCORE z 4 4; ZREMRANGEBYRANK z 0 0; HSET h a 1; HRANDFIELD h 1 WITHVALUES; DEL h s z`
/** The same for the commands on several keys. */
const EXACT_ON_SEVERAL_KEYS = `
  MSETNX x 1 y 2; MSETNX y 3 z 4; RENAME x z; RENAMENX y z; RENAME missing x; WATCH y z; MULTI; INCR y; INCR z; EXEC; MGET x y z
  EVAL return(redis.call('incrby',KEYS[1],redis.call('get',KEYS[2]))) 2 y z; SADD s 1; SADD t 2; SUNIONSTORE u s t; SCARD u; DEL y z s t u`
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
  const exact = [EXACT, EXACT_ON_HASHES_AND_SCRIPTS, EXACT_ON_SETS, EXACT_ON_SEVERAL_KEYS].flatMap(commandsIn)
  for (const database of [0, 1]) {
    for (const [index, line] of [`SELECT ${database}`, ...exact].entries())
      add(`database ${database}, step ${String(index).padStart(3, '0')}: ${line} -> ${shown(await send(line))}`)
  }
  for (const [, field] of String(await send('INFO')).matchAll(/^(\w+):/gm)) add(`INFO has ${field}`)
  for (const [, name, arity, , ...positions] of (await send('COMMAND')).slice(1))
    add(`COMMAND lists ${[name, arity, ...positions.slice(0, 3)].join(' ')}`)
  add(`ROLE -> ${shown(await send('ROLE'))}`)
  for (const line of commandsIn(VARYING)) add(`${line} -> ${String(await send(line)).charAt(0)}`)
}

/** The Sentinel's replies hold addresses, so only their types and the names of their fields are recorded. */
export async function probeSentinel(facts: Facts, port: number): Promise<void> {
  using sentinel = await RawClient.connect(port)
  const lines = 'PING; SENTINEL get-master-addr-by-name quorate; SENTINEL masters; SENTINEL sentinels quorate; GET a'
  for (const line of commandsIn(lines))
    facts.add('redis', `Sentinel: ${line} -> ${String(await sentinel.send(...line.split(' '))).charAt(0)}`)
  const fields = (await sentinel.send('SENTINEL', 'master', 'quorate')).slice(1)
  for (let at = 0; at < fields.length; at += 2) facts.add('redis', `Sentinel: a master has ${String(fields[at])}`)
}
