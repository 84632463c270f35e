// MULTI, WATCH, scripts and commands on several keys, through three real nodes.

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { configure, startRespCluster } from './cluster.ts'
import { CLOSED, RawClient, type Wire, type Word } from '../../../scripts/harness/raw-redis-client.ts'

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const [LWW, CACHE] = [1, 2]

let cluster: TestCluster

async function clientOf(node: number, database = 0): Promise<RawClient> {
  const client = await RawClient.connect(cluster.node(node % 3).sparePort)
  onTestFinished(() => void client.socket.destroy())
  await client.send('SELECT', database)
  return client
}

async function exec(client: RawClient, ...commands: (string | Word[])[]): Promise<Wire | undefined> {
  return (await client.pipeline('MULTI', ...commands, 'EXEC')).at(-1)
}

beforeAll(async () => {
  cluster = await startRespCluster(3)
  await configure(cluster, `redis-${LWW}`, { conflict: 'lww' })
  await configure(cluster, `redis-${CACHE}`, { preset: 'cache' })
})
afterAll(() => cluster.stop())

it('shows no reader half of a transfer, whichever way it is made or read', async () => {
  const script = "redis.call('decr', KEYS[1]) redis.call('incr', ARGV[1])"
  const sum = "return redis.call('get', 'from') + redis.call('get', 'to')"
  await (await clientOf(0)).pipeline('MSET from 100 to 0')
  const work = async (node: number): Promise<void> => {
    const client = await clientOf(node)
    for (const _ of range(8)) {
      await exec(client, 'DECR from', 'INCR to')
      const [, from, to] = (await exec(client, 'GET from', 'GET to')) as string[]
      expect(Number(from?.slice(1)) + Number(to?.slice(1))).toBe(100)
      expect(await client.pipeline(['EVAL', script, 1, 'from', 'to'], ['EVAL_RO', sum, 0])).toEqual(['$-1', ':100'])
    }
  }
  await Promise.all(range(3).map(work))
  expect(await (await clientOf(1)).send('MGET', 'from', 'to')).toEqual(['*2', '$52', '$48'])
})

it('gives each of the scripts and transactions that crowd on two keys its own reply', async () => {
  const count = "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])"
  const failing = "return redis.call('hget', KEYS[1], KEYS[2])"
  const keys = ['crowded:a', 'crowded:b']
  const clients = await Promise.all(range(12).map(() => clientOf(0)))
  await clients[0]?.send('MSET', ...keys.flatMap((key) => [key, 0]))
  const work = async (client: RawClient, at: number): Promise<unknown[]> => {
    const script = await client.send('EVAL', count, 2, ...keys)
    if (at % 3 === 0) expect(await client.send('EVAL', failing, 2, ...keys)).toMatch(/WRONGTYPE/)
    const [, first, second] = (await exec(client, ...keys.map((key) => `INCR ${key}`))) as string[]
    expect(first).toBe(second)
    return [script, second]
  }
  const replies = (await Promise.all(clients.map(work))).flat()
  expect(new Set(replies)).toEqual(new Set(range(24).map((at) => `:${at + 1}`)))
  expect(await (await clientOf(1)).send('MGET', ...keys)).toEqual(['*2', '$24', '$24'])
})

it('lets one of the clients succeed that race with WATCH, MSETNX or RENAME', async () => {
  const clients = await Promise.all(range(6).map((node) => clientOf(node)))
  const countOf = async (wanted: string, race: (client: RawClient, at: number) => Promise<unknown>): Promise<number> =>
    (await Promise.all(clients.map(race))).filter((reply) => String(reply) === wanted).length
  await Promise.all(clients.map((client) => client.pipeline('WATCH on-call:0', 'WATCH on-call:1')))
  expect(await countOf('*1,+OK', (client, at) => exec(client, `SET on-call:${at % 2} no`))).toBe(1)
  expect(await countOf(':1', (client, at) => client.send('MSETNX', `own:${at}`, at, 'shared', at))).toBe(1)
  expect(await countOf('+OK', (client, at) => client.send('RENAME', 'shared', `taken:${at}`))).toBe(1)
  expect(await clients[0]?.send('EXISTS', ...range(6).flatMap((at) => [`own:${at}`, `taken:${at}`]))).toBe(':2')
})

it('leaves the keys of one MSET when several race, and fails none of them', async () => {
  const clients = await Promise.all(range(9).map((node) => clientOf(node)))
  const reader = await clientOf(0)
  for (const round of range(8)) {
    const keys = range(4).map((at) => `raced:${round % 2}:${at}`)
    const replies = clients.map((client, at) => client.send('MSET', ...keys.flatMap((key) => [key, at])))
    expect(await Promise.all(replies)).toEqual(clients.map(() => '+OK'))
    const [, ...values] = (await reader.send('MGET', ...keys)) as string[]
    expect(new Set(values).size).toBe(1)
  }
})

it('runs an MSET whose keys, new values or old values are too large for a transaction', async () => {
  const client = await clientOf(0)
  const mset = (count: number, value: string): Promise<Wire> =>
    client.send('MSET', ...range(count).flatMap((at) => [`large:${at}`, value]))
  const largest = 'b'.repeat(2 ** 20)
  expect([await mset(257, 'a'), await mset(2, largest)]).toEqual(['+OK', '+OK'])
  for (const at of range(15)) expect(await client.send('SET', `large:${at + 2}`, largest)).toBe('+OK')
  expect(await mset(17, 'c')).toBe('+OK')
  expect(await client.send('MGET', 'large:16', 'large:256')).toEqual(['*2', '$c', '$a'])
})

it.each([
  ['a key that was set and deleted', ['SET w2 1', 'DEL w2'], ['*-1']],
  ['a transaction that set and deleted it', ['MULTI', 'SET w2 1', 'DEL w2 w3', 'EXEC'], ['*-1']],
  ['no transaction that only locked it', ['MULTI', 'DEL w1 w2', 'SET w3 1', 'EXEC'], ['*1', '+OK']],
])('WATCH of several keys notices %s', async (_change, between, expected) => {
  const [watcher, other] = [await clientOf(0), await clientOf(1)]
  await watcher.send('WATCH', 'w1', 'w2')
  await other.pipeline(...between)
  expect(await exec(watcher, 'SET unwatched 1')).toEqual(expected)
})

it('keeps the order of a pipeline on declared and undeclared keys', async () => {
  const client = await clientOf(2)
  const append = (text: string): (string | Word[])[][] => [
    [`APPEND log ${text}`],
    ['MULTI', 'INCR other', `APPEND log ${text}`, 'EXEC'],
    [['EVAL', "redis.call('incr', KEYS[1]) redis.call('append', KEYS[2], ARGV[1])", 2, 'other', 'log', text]],
    [['EVAL', "redis.call('incr', KEYS[1]) redis.call('append', 'log', ARGV[1])", 1, 'other', text]],
    ['MULTI', 'INCR other', ['EVAL', "redis.call('append', 'log', ARGV[1])", 1, 'other', text], 'EXEC'],
    ['RENAME log moved', `APPEND moved ${text}`, 'RENAME moved log'],
  ]
  const texts = range(36).map((at) => `${at},`)
  const commands = texts.flatMap((text, at) => append(text)[(at + Math.floor(at / 6)) % 6] ?? [])
  expect((await client.pipeline(...commands, 'GET log', 'GET other')).slice(-2)).toEqual([`$${texts.join('')}`, '$24'])
})

it('runs a script whose keys follow from a counter, from chance or from one another', async () => {
  const clients = await Promise.all(range(6).map((node) => clientOf(node)))
  const create = "local id = redis.call('incr', KEYS[1]) redis.call('set', 'link:' .. id, id + 1) return id"
  const created = await Promise.all(
    clients.map((client) => client.pipeline(...range(10).map(() => ['EVAL', create, 1, 'id']))),
  )
  expect(new Set(created.flat())).toEqual(new Set(range(60).map((at) => `:${at + 1}`)))
  const client = clients[0] as RawClient
  const walk =
    "local at = 1 while redis.call('exists', 'link:' .. at) == 1 do at = redis.call('getdel', 'link:' .. at) end return at"
  expect(await client.pipeline(['EVAL', walk, 0], 'KEYS link:*')).toEqual(['$61', ['*0']])
  const random = "return redis.call('incr', 'random:' .. math.random(1e9) .. redis.call('spop', KEYS[1]))"
  await client.send('SADD', 'pool', ...range(500))
  expect(await client.pipeline(['EVAL', random, 1, 'pool'], 'SCARD pool')).toEqual([':1', ':499'])
})

it.each([
  ['one key', 0, "redis.call('incr', 'sampled')"],
  ['a second key', 0, "redis.call('mset', 'sampled', 1, 'sampled too', 1)"],
  ['a key in a cache', CACHE, "redis.call('incr', 'sampled')"],
])('keeps the chance with which a script uses %s', async (_name, database, body) => {
  const client = await clientOf(0, database)
  const script = `if math.random() < 0.8 then return 0 end ${body} return 1`
  const replies = await client.pipeline(...range(300).map(() => ['EVAL', script, 0]))
  // The mean is 60, with a standard deviation of 7. It would be at most 12 if each run drew anew.
  expect(replies.filter((reply) => reply === ':1').length).toBeGreaterThan(26)
})

it('runs a script whose key follows from the time', async () => {
  const script =
    "local time = redis.call('time') redis.call('incr', KEYS[1]) return redis.call('incr', time[1] .. time[2])"
  expect(await (await clientOf(0)).pipeline(['EVAL', script, 1, 'timed'], 'GET timed')).toEqual([':1', '$1'])
})

it('runs a script that never ends if a key is missing, since the key exists', async () => {
  const client = await clientOf(0)
  const script = "local n = redis.call('get', 'there') while not n do end return n"
  expect((await client.pipeline('SET there 1', ['EVAL', script, 1, 'declared'])).at(-1)).toBe('$1')
})

it('takes 1,000 keys, and refuses more keys or more data without writing anything', async () => {
  const client = await clientOf(1)
  const keys = range(1001).map((at) => `many:${at}`)
  const tooMany = matching(/^-TOOLARGE a transaction uses at most 1000 keys/)
  const setAll = "for at = 0, ARGV[1] - 1 do redis.call('set', 'many:' .. at, 1) end"
  expect(await exec(client, ...keys.map((key) => `INCR ${key}`))).toEqual(['*1001', ...keys.map(() => tooMany)])
  expect(await client.send('MSETNX', ...keys.flatMap((key) => [key, 1]))).toEqual(tooMany)
  expect(await client.send('EVAL', setAll, 0, 1e9)).toEqual(tooMany)
  expect([await client.send('WATCH', ...keys), await exec(client, 'SET many:0 1')]).toEqual([tooMany, ['*1', tooMany]])
  const large = Buffer.alloc(600_000)
  const tooLarge = matching(/^-TOOLARGE a transaction writes at most 1048576 bytes/)
  expect(await exec(client, ['SET', 'many:0', large], ['SET', 'many:1', large])).toEqual(['*2', tooLarge, tooLarge])
  expect(await client.send('EXISTS', ...keys)).toBe(':0')
  expect(await client.pipeline(['EVAL', setAll, 0, 1000], ['EXISTS', ...keys])).toEqual(['$-1', ':1000'])
  const most = keys.slice(0, 1000)
  expect(await client.send('WATCH', ...most)).toBe('+OK')
  expect(await exec(client, ...most.map((key) => `INCR ${key}`))).toEqual(['*1000', ...most.map(() => ':2')])
})

it.each([
  ['an endless loop', 'while true do end', /stopped after 250 ms/],
  ['an unsupported command', "redis.pcall('lpush', 'list', 1)", /does not support 'lpush'/],
  ['an invalid key', "redis.pcall('get', '')", /^-ERR .*key.*nothing was written/],
  ['a reply that is too large', "return ('a'):rep(9e6)", /reply is too large|stopped after/],
])('ends a script on several keys at %s, and writes nothing', async (_name, body, why) => {
  const client = await clientOf(0)
  const script = ['EVAL', `redis.call('mset', KEYS[1], 1, KEYS[2], 1) ${body}`, 2, 'safe:1', 'safe:2']
  expect(await client.pipeline(script, 'EXISTS safe:1 safe:2')).toEqual([matching(why), ':0'])
})

it('refuses a transaction whose replies are too large together', async () => {
  const client = await clientOf(0)
  await client.send('SET', 'large', Buffer.alloc(1 << 20))
  const [, first] = (await exec(client, 'SET unwritten 1', ...range(70).map(() => 'GET large'))) as Wire[]
  expect([first, await client.send('EXISTS', 'unwritten')]).toEqual([matching(/^-ERR the reply would exceed/), ':0'])
})

it('renames in a cache, and refuses there and in an lww bucket what needs a transaction', async () => {
  const [cache, lww] = [await clientOf(0, CACHE), await clientOf(1, LWW)]
  await cache.pipeline('HSET old f 1', 'EXPIRE old 1000')
  expect(await cache.pipeline('RENAME old new', 'EXISTS old', 'HGET new f', 'TTL new', 'MSETNX one 1')).toEqual([
    ...['+OK', ':0', '$1', matching(/^:(?:1000|9\d\d)$/), ':1'],
  ])
  const crossSlot = matching(/^-CROSSSLOT /)
  const script = ['EVAL', "redis.call('mset', KEYS[1], 1, KEYS[2], 1)", 2, 'a', 'b']
  expect(await cache.pipeline('MSETNX a 1 b 1', script, 'EXISTS a b')).toEqual([crossSlot, crossSlot, ':0'])
  expect(await lww.pipeline('SET a 1', 'RENAME a b', 'MSETNX b 1 c 1', 'EXISTS b c')).toEqual([
    ...['+OK', matching(/needs a bucket with conflict=atomic/), crossSlot, ':0'],
  ])
})

it('reads several keys of a database that has no bucket yet, and does not create one', async () => {
  expect(await exec(await clientOf(0, 9), 'GET a', 'EXISTS b')).toEqual(['*2', '$-1', ':0'])
  expect(await (await fetch(`${cluster.urls[0]}/v1/buckets/redis-9`)).json()).toMatchObject({ conflict: 'siblings' })
})

// This test comes last, because it leaves nodes down.
it('a limiter on two keys and a semaphore never admit too many while a node is killed', async () => {
  const [LIMIT, PERMITS, KILL_AT_ADMITTED] = [150, 3, 40]
  // A call that took effect on only one of the keys would make them differ.
  const limiter = `
    local count = tonumber(redis.call('get', KEYS[1]) or 0)
    if count ~= redis.call('scard', KEYS[2]) then return redis.error_reply('the keys differ') end
    if count >= ${LIMIT} then return 0 end
    redis.call('sadd', KEYS[2], ARGV[1])
    return redis.call('incr', KEYS[1])`
  const semaphore = `
    if redis.call('zcard', KEYS[1]) >= ${PERMITS} then return 0 end
    return redis.call('zadd', KEYS[1], redis.call('time')[1], ARGV[1])`
  const placement = await fetch(`${cluster.urls[0]}/v1/ring/redis-0/admitted`)
  const victim = cluster.node(((await placement.json()) as { preferenceList: [string] }).preferenceList[0])
  const survivor = await clientOf(victim.index + 1)
  const calls = new Map<string, string>()
  let killed: Promise<void> | undefined
  let [isFull, holders, holdersMax, acquiredAfterKill] = [false, 0, 0, 0]

  async function callLimiter(at: number): Promise<void> {
    const client = await clientOf(at)
    for (let call = 0, reply = ''; reply !== ':0' && reply !== CLOSED; call++) {
      reply = String(await client.send('EVAL', limiter, 2, 'count', 'admitted', `${at}-${call}`))
      expect(reply).toMatch(new RegExp(`^(?::|${CLOSED}|-UNKNOWN|-TRYAGAIN)`))
      calls.set(`$${at}-${call}`, reply)
      if (Number(reply.slice(1)) >= KILL_AT_ADMITTED) killed ??= cluster.kill(victim, 'SIGKILL')
      isFull ||= reply === ':0'
    }
  }
  async function useSemaphore(at: number): Promise<void> {
    const client = await clientOf(at)
    for (let call = 0; !(isFull && acquiredAfterKill > PERMITS) && !client.socket.closed; call++) {
      const reply = await client.send('EVAL', semaphore, 1, 'permits', `${at}-${call}`)
      if (reply === ':0') continue
      if (reply === ':1') {
        holdersMax = Math.max(holdersMax, ++holders)
        acquiredAfterKill += Number(!victim.running)
        await survivor.send('GET', 'guarded')
        holders--
      }
      await expect.poll(() => survivor.send('ZREM', 'permits', `${at}-${call}`)).toMatch(/^:/)
    }
  }
  await Promise.all(range(9).flatMap((at) => [callLimiter(at), useSemaphore(at)]))
  await killed

  expect(holdersMax).toBeLessThanOrEqual(PERMITS)
  const [, ...listed] = (await survivor.send('SMEMBERS', 'admitted')) as string[]
  const admitted = [...calls].filter(([, reply]) => /^:[1-9]/.test(reply))
  expect([listed.length, await survivor.send('GET', 'count')]).toEqual([LIMIT, `$${LIMIT}`])
  expect(new Set(admitted.map(([, reply]) => reply)).size).toBe(admitted.length)
  expect(admitted.filter(([id]) => !listed.includes(id))).toEqual([])
  expect(listed.filter((id) => /^(?::0|-TRYAGAIN)/.test(calls.get(id) as string))).toEqual([])

  await cluster.kill(cluster.node((victim.index + 2) % 3), 'SIGKILL')
  expect(await exec(survivor, 'SET a 1', 'SET b 1')).toMatch(/^-TRYAGAIN /)
})
