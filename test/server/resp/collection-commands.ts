// Commands on sets and sorted sets whose replies must equal those of redis-server. None leaves a choice to chance, and
// lexical ranges are read only where all scores are equal, because Redis does not specify the other case.

import type { Word } from '../../../scripts/harness/raw-redis-client.ts'

type Pick = <T>(items: readonly T[]) => T

const MEMBERS = ['a', 'aa', 'b', 'B', '', '10', '9', '-1', '__proto__', 'é', '\u{1f600}', '\uffff', Buffer.of(0, 255)]
const SCORES = `0 -0 1 1 1 2 2 -1.5 0.1 .5 3. +7 1e17 1e15 1E-5 -1e308 1e308 5e-324 inf +inf -inf Infinity 0x10 -0X1.8p1
  9007199254740993 4611686018427387904 5e18 1798431251000.123 1125899906842624.25 1125899906842624.75`.split(/\s+/)
const NON_SCORES = ['', ' 1', '1 ', 'x', 'nan', '1e400', '1e-400', '1e', '0x', '.', '(1', '1\0']
const RANKS = [0, 0, 1, 2, 5, 99, -1, -1, -2, -99, '9223372036854775807', '-9223372036854775808']
const ENDS = ['-', '+', '[', '(', ...MEMBERS.flatMap((one) => ['[', '('].map((end) => concat(end, one)))]

function concat(...parts: (string | Buffer)[]): Buffer {
  return Buffer.concat(parts.map((part) => Buffer.from(part)))
}

/** Without `key`, it mostly uses a key of the right type, so that the collections grow. */
export function collectionCommand(pick: Pick, key?: string): Word[] {
  const rarely = <T>(rare: readonly T[], usual: T): T => (pick([...Array(16).keys()]) === 0 ? pick(rare) : usual)
  const some = (most: number, make: () => Word[]): Word[] =>
    Array.from({ length: pick([...Array(most + 1).keys()]) }, make).flat()
  const [set, zset] = [key ?? rarely(['z', 'none'], 's'), key ?? rarely(['s', 'none'], 'z')]
  const member = (): Word[] => [pick(MEMBERS)]
  const score = (): Word => rarely(NON_SCORES, pick(SCORES))
  const scored = (): Word[] => [score(), ...member()]
  const bound = (): Word => `${pick(['', '('])}${score()}`
  const rank = (): Word => rarely<Word>(['x', '1.0'], pick(RANKS))
  const options = (...flags: string[]): Word[] =>
    some(2, () => rarely([['bogus'], ['LIMIT', 1], ['REV']], pick([['LIMIT', rank(), rank()], [pick(flags)]])))
  // With a smaller count, Redis returns a set in pages.
  const scan = (): Word[] => [rarely<Word>(['x'], 0), 'COUNT', 99, ...pick([[], [], ['MATCH', '?'], ['TYPE', 'a']])]
  const lexical = (): Word => rarely(['a', '', '+a'], pick(ENDS))
  const commands: (() => Word[])[] = [
    () => ['SADD', set, ...some(4, member)],
    () => [pick(['SREM', 'SMISMEMBER']), set, ...some(3, member)],
    () => ['SISMEMBER', set, ...member()],
    () => [pick(['SMEMBERS', 'SCARD', 'TYPE']), set],
    () => [pick(['SPOP', 'SRANDMEMBER', 'SRANDMEMBER']), set, pick([0, 99, 'x'])],
    () => ['SSCAN', set, ...scan()],
    () => ['ZADD', zset, ...scored(), ...some(4, scored)],
    () => ['ZADD', zset, ...some(3, () => [pick(['NX', 'xx', 'GT', 'LT', 'CH'])]), ...some(3, scored)],
    () => ['ZADD', zset, ...some(1, () => [pick(['NX', 'XX', 'GT', 'lt', 'CH'])]), 'INCR', ...scored()],
    () => ['ZINCRBY', zset, ...scored()],
    () => [pick(['ZREM', 'ZMSCORE']), zset, ...some(3, member)],
    () => [pick(['ZSCORE', 'ZRANK', 'ZREVRANK']), zset, ...member()],
    () => [pick(['ZCARD', 'TYPE', 'ZPOPMIN', 'ZPOPMAX']), zset],
    () => [pick(['ZPOPMIN', 'ZPOPMAX']), zset, pick([0, 1, 2, -1, 'x'])],
    () => [pick(['ZCOUNT', 'ZCOUNT', 'ZREMRANGEBYSCORE']), zset, bound(), bound()],
    () => [pick(['ZRANGE', 'ZREVRANGE', 'ZREMRANGEBYRANK']), zset, rank(), rank()],
    () => [pick(['ZRANGE', 'ZREVRANGE']), zset, rank(), rank(), ...options('WITHSCORES', 'REV')],
    () => ['ZRANGE', zset, bound(), bound(), 'BYSCORE', ...options('WITHSCORES', 'REV')],
    () => [pick(['ZRANGEBYSCORE', 'ZREVRANGEBYSCORE']), zset, bound(), bound(), ...options('withscores')],
    () => ['ZSCAN', zset, ...scan()],
  ]
  if (key === undefined) commands.push(() => ['ZRANGE', 'tied', lexical(), lexical(), 'BYLEX', ...options('REV')])
  return pick(commands)()
}

const lines = (text: string): Word[][] => text.split(/\s*[;\n]\s*/).map((line) => line.split(' '))

const COUNTS = ['0', '1', '5', '-1', '-3', 'x', '-9223372036854775808', '9223372036854775807', '1 x', 'x x']

/** They leave the key `tied` for `collectionCommand`. */
export const COLLECTION_CASES: readonly Word[][] = [
  ['ZADD', 'tied', ...MEMBERS.flatMap((member) => [0, member])],
  ...[...SCORES, ...NON_SCORES].flatMap((score) => [
    ['ZINCRBY', 'score', score, 'a'],
    ['ZSCAN', 'score', 0],
    ['ZCOUNT', 'score', score, score],
    ['ZCOUNT', 'score', '-inf', `(${score}`],
    ['ZPOPMAX', 'score'],
  ]),
  ...lines('SADD one a; HSET field é 1; SET text 1'),
  ...['one', 'field', 'text', 'none'].flatMap((key) =>
    ['', ...COUNTS].flatMap((count) =>
      [`SRANDMEMBER ${key} ${count}`, `HRANDFIELD ${key} ${count}`, `HRANDFIELD ${key} ${count} WITHVALUES`].map(
        (line) => line.trim().split(/ +/),
      ),
    ),
  ),
  ...lines(`SRANDMEMBER none -9223372036854775807; SPOP one -1; SPOP one 1 2; SPOP one; EXISTS one; SPOP one; SPOP one 1
    SADD n 10 -2 3; smembers n; PEXPIREAT n 4000000000000; SADD n 4; SREM n 3; PEXPIRETIME n; SPOP n 9; SADD n 1; TTL n
    GET n; INCR n; APPEND n x; STRLEN n; GETRANGE n 0 1; SETRANGE n 0 x; GETDEL n; MGET n tied; HGET n a; HSET n a 1; SET n 1; TYPE n
    ZADD i inf a; ZINCRBY i -inf a; ZADD i NX INCR -inf a; ZINCRBY i nx a; ZADD i INCR 1 a 2 b; ZADD i NX XX; ZPOPMIN i 1 2
    ZADD none XX 1 a; ZADD none 1 a x b; EXISTS none; ZADD text x a; ZPOPMIN text 0; ZRANGE text x 1; ZRANK i a WITHSCORE
    ZRANGE tied - + BYLEX WITHSCORES; ZRANGE tied - + BYLEX BYSCORE; ZRANGE tied 0 1 LIMIT 5 -1; ZRANGEBYSCORE tied 0 0 BYSCORE
    ZREVRANGEBYSCORE tied 0 0 WITHSCORES LIMIT 2 3; ZRANGEBYSCORE tied 0 0 LIMIT 11 5; ZREMRANGEBYRANK i 0 -1; EXISTS i
    MULTI; ZADD m 1 a 2.5 b; ZRANGE m 0 -1 WITHSCORES; TYPE m; ZPOPMAX m 1; ZSCORE m a; ZREM m a; SADD m a; TYPE m; SPOP m 1; EXEC`),
]
