// A full database answers OOM to the commands, transactions and scripts that would add a key or much to one, and runs all others.

import { afterAll, expect, test, vi } from 'vitest'
import { InMemoryPorts } from './in-memory-ports.ts'

const ports = await InMemoryPorts.start()
afterAll(() => ports[Symbol.asyncDispose]())

const script = (call: string, ...keys: string[]): string[] => [
  'EVAL',
  `return redis.call(${call})`,
  String(keys.length),
  ...keys,
]
const MUCH = 'm'.repeat(300)
const isOom = (reply: unknown): boolean => String(reply).startsWith('-OOM ')

async function fullDatabase(database: number, ...commands: string[]) {
  const client = await ports.connect(0)
  await client.pipeline(`SELECT ${database}`, `SET large ${'x'.repeat(2000)}`, 'SET a one', 'SET b two', ...commands)
  await ports.nodes[0]!.putBucket(`redis-${database}`, { quotaBytes: 1024 })
  return client
}

test('an atomic database', async () => {
  const client = await fullDatabase(0, 'SET n 9', 'HSET h f v g w', 'SADD s x y', 'ZADD z 1 x 2 y', 'SET c v')
  const refused = [
    ...['SET new v', `SET a ${MUCH}`, `APPEND a ${MUCH}`, 'INCR new', `HSET h new ${MUCH}`, `SADD s ${MUCH}`],
    ...['MSET a v new v', `MSET a v b ${MUCH}`],
    script(`'APPEND', KEYS[1], '${MUCH}'`, 'a'),
    script("'SET', KEYS[1], 'v'", 'new'),
    script("'SET', KEYS[2], 'v'", 'a', 'new'),
  ]
  for (const command of refused) expect((await client.pipeline(command))[0], String(command)).toSatisfy(isOom)
  expect((await client.pipeline('MULTI', 'DEL a', 'SET new v', 'EXEC')).at(-1)).toSatisfy(isOom)
  expect(await client.pipeline('GET a', 'EXISTS new')).toEqual(['$one', ':0'])

  const allowed = [
    ...['SET a six', 'MSET a ten b ten', 'INCR n', 'HSET h f u', 'HDEL h g', 'SREM s x', 'ZREM z x', 'EXPIRE a 60'],
    ...['SET c longer', 'APPEND c x', 'HSET h out 1', `MSET b ${MUCH.slice(50)} c ${MUCH.slice(50)}`],
    script("'APPEND', KEYS[1], 'x'", 'c'),
    script("'APPEND', KEYS[2], 'x'", 'b', 'c'),
    ...[`SET a ${MUCH} NX`, 'HGET h f', 'DEL c n'],
    script("'PEXPIRE', KEYS[1], 60000", 'a'),
    script("'DEL', KEYS[2]", 'a', 'z'),
  ]
  for (const command of allowed) expect(String((await client.pipeline(command))[0]), String(command)).not.toMatch(/^-/)
  expect((await client.pipeline('MULTI', 'DEL b', 'SREM s y', 'HSET h more 1', 'EXEC')).at(-1)).toEqual([
    '*3',
    ':1',
    ':1',
    ':1',
  ])
  const mixed = await client.pipeline('SET x 1', 'HDEL h f', 'SET y 1', `SET a ${MUCH}`, 'EXPIRE a 90', 'GET a')
  expect(mixed.map((reply) => isOom(reply) || reply)).toEqual([true, ':1', true, true, ':1', '$ten'])
  expect(await client.pipeline('FLUSHDB')).toEqual(['+OK'])
  await vi.waitUntil(async () => (await client.pipeline('SET new v'))[0] === '+OK')
})

test.for([
  [4, 'v'.repeat(200), 8],
  [5, '', 200],
] as const)('wide MULTIs stop near the quota without a periodic measurement: database %i', async (given) => {
  const [database, value, keyLength] = given
  const quotaBytes = 100_000
  await ports.nodes[0]!.putBucket(`redis-${database}`, { conflict: 'atomic', quotaBytes })
  const client = await ports.connect(0)
  await client.send('SELECT', String(database))
  let stored = 0
  for (; stored < 4; stored++) {
    const sets = Array.from({ length: 300 }, (_, at) => ['SET', `${stored}-${at}`.padEnd(keyLength, '-'), value])
    if (isOom((await client.pipeline('MULTI', ...sets, 'EXEC')).at(-1))) break
    // A measurement counts only the writes that are stored, which this read waits for.
    await client.send('EXISTS', ...sets.map(([, key]) => key!))
  }
  expect(stored).toBe(2)
})

test('an lww database', async () => {
  const client = await fullDatabase(2)
  const replies = await client.pipeline('SET new v', 'SET a longer', 'SET other v', 'DEL b')
  expect(replies.map((reply) => isOom(reply) || reply)).toEqual([true, '+OK', true, ':1'])
})

test('refused transactions on absent keys fill no more than the margin above the ceiling', async () => {
  const large = ['x', 'y', 'z'].map((key) => `SET ${key} ${'x'.repeat(400_000)}`)
  await ports.nodes[0]!.putBucket('redis-3', { conflict: 'atomic' })
  const client = await fullDatabase(3, ...large)
  const deletedBytes = async () => (await ports.nodes[0]!.status.bucketSize('redis-3')).deletedBytes ?? 0
  let round = 0
  const growthByRefusal = async (): Promise<number> => {
    const before = await deletedBytes()
    const pairs = Array.from({ length: 50 }, (_, at) => [`${round}-${at}`.padEnd(1000, '-'), 'v'])
    round++
    expect((await client.pipeline(['MSET', 'a', 'v', ...pairs.flat()]))[0]).toSatisfy(isOom)
    return (await deletedBytes()) - before
  }
  while ((await growthByRefusal()) !== 0 || (await deletedBytes()) < 2 ** 18) expect(round).toBeLessThan(500)
  const replies = await client.pipeline('MGET a never', 'DEL never', 'DEL never nor-this', 'DEL a b')
  expect(replies).toEqual([['*2', '$one', '$-1'], ':0', ':0', ':2'])
})
