// A full database answers OOM to the commands, transactions and scripts that would enlarge a key, and runs all others.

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
    ...['SET new v', 'SET a four', 'APPEND a x', 'INCR new', 'HSET h new v', 'SADD s z', 'MSET a v new v'],
    script("'SET', KEYS[1], 'v'", 'new'),
    script("'SET', KEYS[2], 'v'", 'a', 'new'),
  ]
  for (const command of refused) expect((await client.pipeline(command))[0], String(command)).toSatisfy(isOom)
  expect((await client.pipeline('MULTI', 'DEL a', 'SET new v', 'EXEC')).at(-1)).toSatisfy(isOom)
  expect(await client.pipeline('GET a', 'EXISTS new')).toEqual(['$one', ':0'])

  const allowed = [
    ...['SET a six', 'MSET a ten b ten', 'INCR n', 'HSET h f u', 'HDEL h g', 'SREM s x', 'ZREM z x', 'EXPIRE a 60'],
    ...['SET a longer NX', 'HGET h f', 'DEL c n'],
    script("'PEXPIRE', KEYS[1], 60000", 'a'),
    script("'DEL', KEYS[2]", 'a', 'z'),
  ]
  for (const command of allowed) expect(String((await client.pipeline(command))[0]), String(command)).not.toMatch(/^-/)
  expect((await client.pipeline('MULTI', 'DEL b', 'SREM s y', 'EXEC')).at(-1)).toEqual(['*2', ':1', ':1'])
  const mixed = await client.pipeline('SET x 1', 'HDEL h f', 'SET y 1', 'SET a longer', 'EXPIRE a 90', 'GET a')
  expect(mixed.map((reply) => isOom(reply) || reply)).toEqual([true, ':1', true, true, ':1', '$ten'])
  expect(await client.pipeline('FLUSHDB')).toEqual(['+OK'])
  await vi.waitUntil(async () => (await client.pipeline('SET new v'))[0] === '+OK')
})

test('an lww database', async () => {
  const client = await fullDatabase(2)
  const replies = await client.pipeline('SET new v', 'SET a six', 'SET other v', 'DEL b')
  expect(replies.map((reply) => isOom(reply) || reply)).toEqual([true, '+OK', true, ':1'])
})
