// Scripts, WATCH and cache databases on three real nodes: races between nodes, the sandbox and its limits.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { windowOf } from '../../../scripts/harness/statistics.ts'
import { SCRIPTS_MAX } from '../../../src/server/resp/limits.ts'
import { ScriptCache } from '../../../src/server/resp/script-cache.ts'
import type { LatencyHistogram } from '../../../src/support/telemetry/latency.ts'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { configure, startRespCluster } from './cluster.ts'
import { RawClient, scanAll, type Wire, type Word } from '../../../scripts/harness/raw-redis-client.ts'
import { IS_RELEASE } from '../../suites.ts'

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)
const [CACHE, ATOMIC] = [0, 1]

let cluster: TestCluster

async function clientOf(node: number, database = ATOMIC): Promise<RawClient> {
  const client = await RawClient.connect(cluster.node(node).sparePort)
  onTestFinished(() => void client.socket.destroy())
  await client.send('SELECT', database)
  return client
}

beforeAll(async () => {
  // The last test waits for this timeout, so it is only just long enough for a stall of three seconds.
  cluster = await startRespCluster(3, ['--resp-cache', '--failure-timeout-ms', '4500'])
  await configure(cluster, 'redis-1', { conflict: 'atomic' })
})
afterAll(() => cluster.stop())

describe.each([
  ['a cache', CACHE],
  ['an atomic database', ATOMIC],
])('in %s', (_name, database) => {
  const everywhere = (): Promise<RawClient[]> => Promise.all([0, 1, 2, 0, 1, 2].map((node) => clientOf(node, database)))

  it('scripts, hash commands and increments through all nodes each count once', async () => {
    const script = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n"
    const rounds = async (client: RawClient): Promise<Wire[][]> => {
      const replies = []
      for (let round = 0; round < 20; round++)
        replies.push(await client.pipeline(['EVAL', script, 1, 'n'], 'INCR n', 'HINCRBY h n 1'))
      return replies
    }
    const replies = (await Promise.all((await everywhere()).map(rounds))).flat()
    const upTo = (count: number): Set<Wire> => new Set(Array.from({ length: count }, (_, at) => `:${at + 1}`))
    expect(new Set(replies.flatMap((round) => round.slice(0, 2)))).toEqual(upTo(240))
    expect(new Set(replies.map((round) => round[2]))).toEqual(upTo(120))
  })

  it('of the transactions that watch one revision, one succeeds', async () => {
    const clients = await everywhere()
    for (let round = 0; round < 5; round++) {
      await Promise.all(clients.map((client) => client.send('WATCH', 'seat')))
      const replies = await Promise.all(
        clients.map((client) => client.pipeline('MULTI', 'HINCRBY seat taken 1', 'EXEC')),
      )
      expect(replies.map((reply) => String(reply[2])).sort()).toEqual([
        ...Array<string>(5).fill('*-1'),
        `*1,:${round + 1}`,
      ])
    }
  })

  it.each([
    ['a new expiry', ['SET w 1'], ['EXPIRE w 100']],
    ['the same value', ['SET w 1'], ['SET w 1']],
    ['a key that was set and deleted', ['DEL w'], ['SET w 1', 'DEL w']],
    [
      'a script that set and deleted it',
      ['DEL w'],
      [['EVAL', "redis.call('set', 'w', 1) redis.call('del', 'w')", 1, 'w']],
    ],
  ])('WATCH notices %s', async (_change, before, between) => {
    const [watcher, other] = [await clientOf(0, database), await clientOf(1, database)]
    await watcher.pipeline(...before, 'WATCH w')
    await other.pipeline(...between)
    expect(await watcher.pipeline('MULTI', 'SET w lost', 'EXEC')).toEqual(['+OK', '+QUEUED', ['*-1']])
    expect(await watcher.send('GET', 'w')).not.toBe('$lost')
  })
})

it('a watched transaction in a cache uses one key, whatever the client does with the error', async () => {
  const client = await clientOf(2, CACHE)
  const refusal = matching(/^-ERR .*one key/)
  expect((await client.pipeline('WATCH a', 'MULTI', 'SET b 1', 'EXEC')).at(-1)).toEqual(['*1', refusal])
  expect(await client.pipeline('WATCH a b', 'MULTI', 'SET a 1', 'EXEC', 'EXISTS a b')).toEqual([
    refusal,
    '+OK',
    '+QUEUED',
    ['*1', refusal],
    ':0',
  ])
})

it('--resp-cache creates a cache, which runs a MULTI of several keys as a batch and says that it evicts', async () => {
  const client = await clientOf(1, 5)
  expect((await client.pipeline('MULTI', 'SETEX x 60 1', 'INCR y', 'EXEC')).at(-1)).toEqual(['*2', '+OK', ':1'])
  expect(await (await fetch(`${cluster.urls[0]}/v1/buckets/redis-5`)).json()).toMatchObject({ eviction: true })
  expect(await client.send('CONFIG', 'GET', 'maxmemory-policy')).toEqual(['*2', '$maxmemory-policy', '$allkeys-lfu'])
  await expect
    .poll(() => client.send('INFO'))
    .toMatch(/used_memory:[1-9].*maxmemory_policy:allkeys-lfu.*db5:keys=2,expires=1,avg_ttl=[1-9]/s)
  const metrics = await (await fetch(`${cluster.urls[1]}/metrics`)).text()
  expect(metrics).toMatch(/^quorate_redis_commands_total\{command="setex"\} 1$/m)
})

it.each([CACHE, ATOMIC])('a binary key works wherever a key does, in database %i', async (database) => {
  const [client, other] = await Promise.all([clientOf(0, database), clientOf(1, database)])
  const binary = (text: string): Buffer => Buffer.from(text, 'latin1')
  const [key, name] = [binary('\xac\xed\0\x05'), '\uFDD0quorate:redis-binary:rO0ABQ']
  const increment = "return redis.call('incr', KEYS[1] or ARGV[1])"
  expect(
    await client.pipeline(
      ['EVAL', increment, 1, key],
      ['EVAL', increment, 0, key],
      ['EVAL', increment, 1, name],
      ['WATCH', key],
      'MULTI',
      ['INCR', key],
      'EXEC',
      ['KEYS', binary('\xac?\0*')],
    ),
  ).toEqual([':1', ':2', ':3', '+OK', '+OK', '+QUEUED', ['*1', ':4'], ['*1', '$\xac\xed\0\x05']])
  const url = `${cluster.urls[2]}/v1/kv/redis-${database}/${encodeURIComponent(name)}?r=all`
  expect(await (await fetch(url)).text()).toBe('4')

  const keys = Array.from({ length: 12 }, (_, at) => `user:${String.fromCharCode(122 + at)}`)
  await client.pipeline(...[...keys, 'used:\xff'].map((one) => ['SET', binary(one), 1]))
  await expect.poll(() => scanAll([client, other], 'MATCH', 'user:*', 'COUNT', 2)).toEqual(keys)
  expect(await client.send('KEYS', 'user:?')).toHaveLength(1 + keys.length)
  expect(await scanAll([client], 'MATCH', binary('*r:\x80'), 'TYPE', 'string')).toEqual(['user:\x80'])
})

it('a script that is refused is counted, and one that returns an error of its own is not', async () => {
  const client = await clientOf(2)
  const refused = async (): Promise<string[]> =>
    (await (await fetch(`${cluster.urls[2]}/metrics`)).text()).match(/(?<=^quorate_redis_refused_total)\{.*/gm) ?? []
  const before = await refused()
  await client.pipeline(['EVAL', "return redis.error_reply('ERR busy')", 0], 'EVALSHA 00 0', 'SET word a', 'INCR word')
  const chosen = [
    "error('the order needs a customer')",
    "return {err='ERR syntax error'}",
    "redis.call('incr', KEYS[1])",
  ]
  await client.pipeline(...chosen.map((script) => ['EVAL', script, 1, 'word']))
  expect(await refused()).toEqual(before)
  await client.pipeline(['EVAL', "redis.pcall('xadd', KEYS[1])", 1, 'k'], ['EVAL_RO', 'return cmsgpack.pack(1)', 0])
  expect(await refused()).toEqual([...before, '{command="xadd"} 1', '{command="eval_ro"} 1'])
  const scripts = [
    'redis.set_repl(0)',
    'redis.setresp(3)',
    "redis.call('zrank', KEYS[1], 'a', 'withscore')",
    "redis.call('set', KEYS[1], 1, 'ifeq', 2)",
    "redis.call('client', 'id')",
    '#!lua name=library\n',
    'goto next',
  ]
  const evalsOf = (lines: string[]): number => Number(/"eval"\} (\d+)/.exec(lines.join())?.[1] ?? 0)
  await client.pipeline(...scripts.map((script) => ['EVAL', script, 1, 'k']))
  expect(evalsOf(await refused()) - evalsOf(before)).toBe(scripts.length)
})

describe('a value that is too large', () => {
  const large = Buffer.alloc(2 ** 20 + 1)
  const valueAfter = async (database: number, ...commands: (string | Word[])[]): Promise<Wire | undefined> => {
    const client = await clientOf(0, database)
    const replies = await client.pipeline('SET stale old', ...commands, 'GET stale')
    expect(replies.flat()).toContainEqual(matching(/^-ERR .* bytes/))
    return replies.at(-1)
  }

  it('evicts the old value from a cache, before any later command', async () => {
    for (const options of [[], ['EX', 60], ['KEEPTTL', 'GET']])
      expect(await valueAfter(CACHE, ['SET', 'stale', large, ...options])).toBe('$-1')
    for (const name of ['SETEX', 'PSETEX']) expect(await valueAfter(CACHE, [name, 'stale', 60, large])).toBe('$-1')
    expect(await valueAfter(CACHE, ['SET', 'stale', large], 'SET stale new')).toBe('$new')
  })

  it('does so too if it is larger than the cache', async () => {
    await configure(cluster, 'redis-9', { preset: 'cache', maxBytes: 2000 })
    for (const bytes of [3000, 30_000]) expect(await valueAfter(9, ['SET', 'stale', Buffer.alloc(bytes)])).toBe('$-1')
  })

  it.for([
    ['--value-bytes-max', CACHE, large],
    ['the cache', 9, Buffer.alloc(3000)],
  ] as const)('fails alone in a batch and evicts its key, if it exceeds %s', async ([, database, value]) => {
    const client = await clientOf(0, database)
    const [evicted, refused] = [matching(/^-ERR .* bytes.*evicted$/), matching(/^-ERR (?!.*evicted).* bytes/)]
    await client.send('MSET', ...['a', 'b', 'c', 'd'].flatMap((key) => [key, 'old']))
    const batch = ['SETEX a 600 new', ['SETEX', 'b', 600, value], ['SET', 'c', value, 'XX'], ['SET', 'd', value]]
    expect((await client.pipeline('MULTI', ...batch, 'SET d new', 'EXEC', 'MGET a b c d')).slice(-2)).toEqual([
      ['*5', '+OK', evicted, refused, evicted, '+OK'],
      ['*4', '$new', '$-1', '$old', '$new'],
    ])
    expect(await valueAfter(database, 'MULTI', ['SETEX', 'stale', 600, value], 'EXEC')).toBe('$-1')
  })

  it('changes nothing with a condition or a bad option, in a transaction or script, or outside a cache', async () => {
    for (const options of [['NX'], ['EX', 60, 'XX'], ['EX', 0], ['EX'], [...Array<string>(9).fill('GET'), 'NX']])
      expect(await valueAfter(CACHE, ['SET', 'stale', large, ...options])).toBe('$old')
    expect(await valueAfter(CACHE, 'MULTI', ['SET', 'stale', large], 'SET stale new', 'EXEC')).toBe('$old')
    expect(await valueAfter(CACHE, 'WATCH stale', 'MULTI', ['SET', 'stale', large], 'EXEC')).toBe('$old')
    expect(await valueAfter(ATOMIC, 'MULTI', 'SET stale new', ['SET', 'other', large], 'EXEC')).toBe('$old')
    expect(await valueAfter(CACHE, ['EVAL', "redis.call('set', KEYS[1], ('a'):rep(2 ^ 21))", 1, 'stale'])).toBe('$old')
    expect(await valueAfter(ATOMIC, ['SET', 'stale', large])).toBe('$old')
  })
})

it('an unsupported command fails alone in a batch, but SELECT and a limit on the whole refuse all', async () => {
  const client = await clientOf(0, CACHE)
  const exec = async (...commands: string[]): Promise<Wire | undefined> =>
    (await client.pipeline('MULTI', ...commands, 'EXEC')).at(-1)
  const unknown = matching(/^-ERR unknown command 'LPUSH'/)
  expect(await exec('SET one old', 'LPUSH two x')).toEqual(['*2', '+OK', unknown])
  expect(await exec('DEL one', 'LPUSH one x')).toEqual(['*2', unknown, unknown])
  expect(await exec('DEL one', 'SELECT 2', 'DEL two')).toEqual([
    '*3',
    ...Array<unknown>(3).fill(matching(/not allowed/)),
  ])
  expect(await exec('DEL one', ...Array<string>(10_000).fill('LPUSH two x'))).toContainEqual(matching(/at most 10000/))
  expect(await client.send('GETDEL', 'one')).toBe('$old')
})

it('a misspelled flag in a shebang is refused', async () => {
  const client = await clientOf(0)
  const run = (flags: string) => client.send('EVAL', `#!lua flags=${flags}\nreturn 1`, 0)
  expect([await run('no-writes,allow-oom'), await run('no-write')]).toEqual([
    ':1',
    matching(/Unexpected flag.*no-write/),
  ])
})

it('a hash is JSON over HTTP, and a value of its type that does not parse is a string', async () => {
  const client = await clientOf(0)
  const url = `${cluster.urls[1]}/v1/kv/redis-1/user`
  await client.send('HSET', 'user', 'name', 'Zoë', Buffer.of(255), '')
  const response = await fetch(url)
  expect(await response.json()).toEqual([
    ['name', 'Zoë'],
    [{ base64: '/w==' }, ''],
  ])
  await fetch(url, { method: 'PUT', headers: { 'content-type': response.headers.get('content-type')! }, body: '[1]' })
  expect(await client.pipeline('TYPE user', 'GET user', 'HLEN user')).toEqual([
    '+string',
    '$[1]',
    matching(/^-WRONGTYPE/),
  ])
})

it('a hash, a reply or JSON that would be too large is refused before it is built', async () => {
  const client = await clientOf(0)
  const [text, escaped] = ['x'.repeat(600_000), '\x01'.repeat(600_000)]
  const replies = await client.pipeline(
    ['HSET', 'large', 'a', text, 'a', text],
    ['HSET', 'large', 'b', escaped],
    ['HMGET', 'large', ...Array<string>(200).fill('a')],
    ['EVAL', 'return cjson.decode(ARGV[1])', 0, `[${'{},'.repeat(200_000)}1]`],
  )
  expect(replies).toEqual([
    ':1',
    matching(/have 1200018 or more/),
    matching(/^-ERR .*reply/),
    matching(/decode takes at most/),
  ])
  expect(await client.send('HSET', 'large', ...Array<string>(30).fill(text))).toMatch(/^-ERR the arguments of 'hset'/)
})

it('a node finds a script that another has run, until SCRIPT FLUSH', async () => {
  const clients = await Promise.all([0, 1, 2].map((node) => clientOf(node)))
  const sha = String(await clients[0]!.send('EVAL', 'return redis.sha1hex(ARGV[1])', 0, 'return 5')).slice(1)
  await clients[0]!.send('EVAL', 'return 5', 0)
  for (const client of clients)
    expect(await client.pipeline(`EVALSHA ${sha} 0`, `EVALSHA ${sha} 1 k`)).toEqual([':5', ':5'])
  await clients[1]!.send('SCRIPT', 'FLUSH')
  for (const client of clients) expect(await client.send('EVALSHA', sha, 1, 'k')).toMatch(/^-NOSCRIPT/)
})

it('the cache of scripts drops the least recently used', () => {
  const cache = new ScriptCache(() => Promise.resolve(null))
  for (let at = 0; at <= SCRIPTS_MAX; at++) {
    cache.add(Buffer.from('return 1'), `${at}`)
    cache.get('0')
  }
  expect([cache.size, Boolean(cache.get('0')), cache.get('1')]).toEqual([SCRIPTS_MAX, true, undefined])
  for (let at = 0; at < 40; at++) cache.add(Buffer.alloc(1 << 20), `large ${at}`)
  expect(cache.size).toBe(32)
})

describe('the sandbox', () => {
  it.each([
    ['an unsupported command', "redis.pcall('lpush', KEYS[1], 1)", /does not support 'lpush'/],
    ['a command that only Redis allows there', "redis.pcall('select', 1)", /does not support 'select'/],
    ['a value that is too large', "redis.pcall('set', KEYS[1], ('a'):rep(2 ^ 20 + 1))", /at most 1048576 bytes/],
    ['an append beyond the limit', "redis.pcall('append', KEYS[1], ('a'):rep(2 ^ 20))", /maximum allowed size/],
    [
      'a hash beyond the limit',
      "redis.call('del', KEYS[1]) redis.pcall('hset', KEYS[1], 'f', ('a'):rep(2 ^ 20))",
      /at most 1048576 bytes/,
    ],
    ['an endless loop', 'while true do pcall(function() while true do end end) end', /stopped after 250 ms/],
    ['a pattern that backtracks', "return (('a'):rep(5000)):find(('.-'):rep(12) .. 'x')", /stopped after 250 ms/],
    ['a memory bomb', "pcall(function() local s = 'x' while true do s = s .. s end end)", /memory limit|stopped after/],
    ['deep recursion', 'local function f() return 1 + f() end return f()', /stack overflow/],
    [
      'recursion through the library',
      "local function f() return (('a'):gsub('a', f)) end return f()",
      /stack overflow/,
    ],
    ['a deep pattern', "return (('a'):rep(300000)):find(('a?'):rep(300000))", /stack overflow/],
    [
      'a reply that doubles',
      "local t = { 'x' } for _ = 1, 60 do t = { t, t } end return t",
      /at most \d+ bytes|stopped after/,
    ],
  ])('ends %s with an error, and writes nothing', async (_name, body, why) => {
    const client = await clientOf(0)
    const script = `redis.call('set', KEYS[1], 'written') ${body}`
    const replies = await client.pipeline(
      ['EVAL', script, 1, 'safe'],
      ['EVAL', "return redis.call('get', KEYS[1])", 1, 'safe'],
    )
    expect(replies).toEqual([matching(why), '$-1'])
  })

  it('gives new random numbers after a script was stopped', async () => {
    const client = await clientOf(0)
    const stopAndDraw = async () =>
      (await client.pipeline(['EVAL', 'while true do end', 0], ['EVAL', 'return tostring(math.random())', 0]))[1]
    expect(await stopAndDraw()).not.toEqual(await stopAndDraw())
  })

  if (IS_RELEASE)
    it('keeps heartbeats on time during many endless loops', async () => {
      const timerDelays = async (): Promise<LatencyHistogram> => {
        const stats: unknown = await (await fetch(`${cluster.urls[0]}/v1/stats`)).json()
        return (stats as { process: { eventLoopDelaySeconds: LatencyHistogram } }).process.eventLoopDelaySeconds
      }
      const lostLinks = (): number[] => cluster.nodes.map((node) => node.log().split('peer link lost').length - 1)
      const clients = await Promise.all(Array.from({ length: 12 }, () => clientOf(0)))
      const [delaysBefore, lostBefore] = [await timerDelays(), lostLinks()]
      const replies = await Promise.all(clients.map((client) => client.send('EVAL', 'while true do end', 0)))
      expect(replies).toEqual(clients.map(() => matching(/stopped after/)))
      // Timers run between any two loops, so each loop is a delay of its own instead of a part of one long delay.
      // A sample can start up to 100 ms before its loop of 260 ms.
      const { bounds, counts } = windowOf(delaysBefore, await timerDelays())
      const long = counts.slice(bounds.findIndex((seconds) => seconds > 0.15))
      expect(long.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(clients.length)
      expect(lostLinks()).toEqual(lostBefore)
    })

  it('has no way to files, the process, the host or other code', async () => {
    const client = await clientOf(1)
    const names =
      'io os package require dofile loadfile load loadstring debug getfenv setfenv newproxy print module host_call'
    for (const name of names.split(' '))
      expect(await client.send('EVAL', `return ${name}`, 0)).toMatch(/nonexistent global/)
    expect(await client.send('EVAL', 'return string.dump or ("").dump', 0)).toBe('$-1')
    expect(await client.send('EVAL', '\u001BLuaQ', 0)).toMatch(/^-ERR Error compiling/)
  })

  it('leaves nothing for the next script', async () => {
    const client = await clientOf(1)
    const targets =
      "{ _G, KEYS, string, table, math, redis, cjson, getmetatable(''), getmetatable(_G), getmetatable(redis) }"
    const write = 'pcall(rawset, t, "left", 1) pcall(function() t.left = 1 end) pcall(table.insert, t, "left")'
    const read =
      'if t and (select(2, pcall(function() return t.left end)) == 1 or type(t) == "table" and rawget(t, 1)) then return at end'
    for (const body of [write, read])
      expect(await client.send('EVAL', `for at, t in pairs(${targets}) do ${body} end return 0`, 0)).toBe(':0')
  })
})

it('a cache never answers a read of the watched key from a replica that has missed a write', async () => {
  const [watcher, other] = [await clientOf(2, CACHE), await clientOf(0, CACHE)]
  const reads = ['GET stale', 'MGET stale', ['EVAL_RO', "return redis.call('get', KEYS[1])", 1, 'stale']]
  await watcher.pipeline('SET stale old', 'WATCH stale')
  expect(await watcher.pipeline(...reads)).toEqual(['$old', ['*1', '$old'], '$old'])
  await cluster.partition([2])
  onTestFinished(() => cluster.heal())
  await other.send('SET', 'stale', 'new')
  expect(await watcher.pipeline(...reads)).toEqual(reads.map(() => matching(/^-TRYAGAIN/)))
  expect(await watcher.pipeline('UNWATCH', 'GET stale')).toEqual(['+OK', '$old'])
})
