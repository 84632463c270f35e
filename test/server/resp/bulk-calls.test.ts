// A MULTI that is too large for a transaction runs in parts if it is a library's bulk call, and is refused otherwise.

import { createKeyv } from '@keyv/redis'
import { createCache } from 'cache-manager'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import type { RawClient, Wire, Word } from '../../../scripts/harness/raw-redis-client.ts'
import { singlesOf } from '../../../src/dynamo/coordinator/calls.ts'
import { Locks } from '../../../src/extensions/atomic/locks.ts'
import { RECEIPT } from '../http/in-memory-node.ts'
import { InMemoryPorts } from './in-memory-ports.ts'

type Command = string | Word[]

let ports: InMemoryPorts
let client: RawClient
let tests = 0

beforeAll(async () => {
  ports = await InMemoryPorts.start()
})
beforeEach(async () => {
  client = await ports.connect(0)
  tests++
})
afterAll(() => ports[Symbol.asyncDispose]())

const keysOf = (length: number): string[] => Array.from({ length }, (_, at) => `${tests}:${at}`)
/** The commands for each key in turn. `$` stands for the key. */
const each = (keys: string[], ...commands: string[]): string[] =>
  keys.flatMap((key) => commands.map((command) => command.replace('$', key)))

async function exec(commands: readonly Command[]): Promise<Wire> {
  const reply = (await client.pipeline('MULTI', ...commands, 'EXEC')).at(-1)!
  return typeof reply === 'string' ? reply : reply.slice(1)
}

async function expectRefusal(commands: readonly Command[]): Promise<void> {
  expect(await exec(commands)).toEqual(commands.map((): unknown => expect.stringMatching(/^-TOOLARGE /)))
}

test('SETs with their expiries, reads and deletes run beyond 1,000 keys, each with its own reply', async () => {
  const keys = keysOf(1001)
  const sets = keys.map((key, at) => [`SET ${key} ${at}`, `SET ${key} ${at} EX 50`, `SETEX ${key} 50 ${at}`][at % 3]!)
  expect(await exec([...sets, ...each(keys, 'EXPIRE $ 9000')])).toEqual([...each(keys, '+OK'), ...each(keys, ':1')])
  expect(await client.send('TTL', keys[256]!)).toMatch(/^:(?:9000|8\d{3})$/)
  expect(await exec([...each(keys, 'GET $', 'EXISTS $'), `MGET none ${keys[7]}`])).toEqual([
    ...keys.flatMap((_, at) => [`$${at}`, ':1']),
    ['*2', '$-1', '$7'],
  ])
  const deleted = await exec([`DEL ${keys[0]} ${keys[1]}`, ...each(keys, 'UNLINK $')])
  expect(deleted).toEqual([':2', ':0', ':0', ...each(keys.slice(2), ':1')])
})

test('an expiry that has passed does not keep the other SETs from running', async () => {
  const keys = keysOf(1001)
  await exec([...each(keys, 'SET $ 1'), `SET ${keys[0]} 1 PXAT 1`, `EXPIRE ${keys[1]} 0`])
  expect(await client.send('EXISTS', ...keys)).toBe(':999')
})

test('the commands on one key take effect together', async () => {
  const keys = keysOf(1001)
  const { asked } = ports.nodes[0]!
  asked.length = 0
  await exec([...each(keys, 'SET $ 1'), ...each(keys, 'EXPIRE $ 100')])
  expect(asked).toMatchObject(keys.map(() => ({ steps: [{ op: 'put' }, { op: 'touch' }] })))
})

test('up to 1,000 keys are one transaction', async () => {
  const keys = keysOf(1000)
  for (const command of ['SET $ 1', 'GET $', 'DEL $']) {
    ports.takeTransactions(0)
    await exec(each(keys, command, command))
    expect(ports.takeTransactions(0)).toMatchObject([{ keys: keys.toSorted() }])
  }
})

test('of two MULTIs that set the same 300 keys through different nodes, one wins whole', async () => {
  const keys = keysOf(300)
  const rival = await ports.connect(1)
  for (let round = 0; round < 3; round++) {
    await Promise.all([exec(each(keys, 'SET $ a')), rival.pipeline('MULTI', ...each(keys, 'SET $ b'), 'EXEC')])
    expect(new Set(await exec(each(keys, 'GET $'))).size).toBe(1)
  }
})

test('a bulk call on 300 keys runs key by key if their new or stored values are too large', async () => {
  await using own = await InMemoryPorts.start()
  client = await own.connect(0)
  const keys = keysOf(300)
  const value = 'v'.repeat(60_000)
  const locks = vi.spyOn(Locks.prototype, 'send')
  for (const [command, reply] of [
    ['DEL $', ':1'],
    ['SET $ 1', '+OK'],
  ] as const) {
    expect(await exec(keys.map((key) => ['SET', key, value]))).toEqual(each(keys, '+OK'))
    expect(await exec(each(keys, 'STRLEN $'))).toEqual(each(keys, ':60000'))
    expect(await exec(each(keys, command))).toEqual(each(keys, reply))
  }
  expect(locks).not.toHaveBeenCalled()
})

test('stored values of exactly 16 MiB are deleted in one transaction, though their records are larger', async () => {
  await using own = await InMemoryPorts.start()
  client = await own.connect(0)
  const keys = keysOf(512)
  const value = 'v'.repeat(2 ** 24 / keys.length)
  await exec(keys.map((key) => ['SET', key, value]))
  const locks = vi.spyOn(Locks.prototype, 'send')
  expect(await exec(each(keys, 'DEL $'))).toEqual(each(keys, ':1'))
  expect(locks.mock.calls.filter(([, , { locking }]) => locking.action === 'decide')).toHaveLength(1)
})

test.for([
  ['storage-full', 'DEL $', ':0'],
  ['bucket-full', 'DEL $', ':0'],
  ['value-lost', 'DEL $', ':0'],
  ['bad-quorum', 'SET $ 1', expect.stringMatching(/^-ERR /)],
  ['bucket-full', 'SET $ 1', expect.stringMatching(/^-OOM .*nothing was written/)],
] as const)('if its transaction gets %s, %s on 300 keys runs key by key only if that can help', async (given) => {
  const [type, command, reply] = given
  const keys = keysOf(300)
  const { coordinator } = ports.nodes[0]!
  vi.spyOn(coordinator, 'run').mockImplementationOnce(([call]) =>
    call!.resolve({ type, outcome: 'not-applied', receipt: RECEIPT } as never),
  )
  expect([await exec(each(keys, command))].flat()[0]).toEqual(reply)
  expect(await client.send('EXISTS', ...keys)).toBe(':0')
})

test.for([
  'GET $',
  'DEL $',
  'INCR $',
  'SET $ 1 NX',
  'SET $ 1 GET',
  'SET $ 1 KEEPTTL',
  'EXPIRE other 5',
  'EVAL return 0',
])('SETs of over 1,000 keys are refused beside %s', async (other) => {
  const keys = keysOf(1001)
  await expectRefusal([...each(keys, 'SET $ 1'), other.replace('$', keys[0]!)])
  expect(await client.send('EXISTS', ...keys)).toBe(':0')
})

test('reads beside deletes, and a bulk call after WATCH, are refused', async () => {
  const keys = keysOf(1001)
  await expectRefusal(each(keys, 'GET $', 'DEL $'))
  await client.send('WATCH', keys[0]!)
  await expectRefusal(each(keys, 'SET $ 1'))
})

test('SETs that are too large in bytes run only if there are more than 16', async () => {
  const keys = keysOf(17)
  const sets = keys.map((key) => ['SET', key, Buffer.alloc(70_000)])
  await expectRefusal(sets.slice(1))
  await expectRefusal([...sets, 'INCR counter'])
  expect(await client.send('EXISTS', ...keys)).toBe(':0')
  expect(await exec(sets)).toEqual(each(keys, '+OK'))
  expect(await client.send('EXISTS', ...keys)).toBe(':17')
})

test('over 16 SETs replace values that a transaction could not read together', async () => {
  await using own = await InMemoryPorts.start()
  client = await own.connect(0)
  const keys = keysOf(17)
  await client.pipeline(...keys.map((key) => ['SET', key, Buffer.alloc(1 << 20)]))
  expect(await exec(each(keys, 'SET $ 1', 'EXPIRE $ 100'))).toEqual(each(keys, '+OK', ':1'))
  expect(await client.send('MGET', ...keys)).toEqual(['*17', ...keys.map(() => '$1')])
})

test.for([
  ['SET $ 1', 0, /^-TRYAGAIN /],
  ['SET $ 1', 256, /^-UNKNOWN /],
  ['DEL $', 256, /^-UNKNOWN /],
  ['GET $', 256, /^-TRYAGAIN /],
] as const)('%s on 1,001 keys, of which only %i succeed, answers %s', async ([command, succeeding, error]) => {
  const { coordinator } = ports.nodes[0]!
  const run = coordinator.run.bind(coordinator)
  let count = 0
  vi.spyOn(coordinator, 'run').mockImplementation((calls) => {
    for (const call of calls.flatMap(singlesOf)) {
      if (count++ < succeeding) run([call])
      else call.resolve({ type: 'not-serving', detail: 'it is stopping', receipt: RECEIPT } as never)
    }
  })
  expect(await exec(each(keysOf(1001), command))).toMatch(error)
})

test('Keyv and cache-manager store, find, delete and clear 5,000 keys', async () => {
  const keyv = createKeyv(`redis://127.0.0.1:${ports.servers[1]!.port}/3`, { namespace: 'app' })
  onTestFinished(() => keyv.disconnect())
  const cache = createCache({ stores: [keyv] })
  const keys = keysOf(5000)
  const count = async (): Promise<number> => (await keyv.hasMany(keys)).filter(Boolean).length
  await keyv.setMany(keys.map((key, value) => ({ key, value, ttl: 3_600_000 })))
  expect(await cache.mget(keys)).toEqual([...keys.keys()])
  await keyv.deleteMany(keys)
  expect(await count()).toBe(0)
  await cache.mset(keys.map((key) => ({ key, value: 'new' })))
  await cache.mdel(keys.slice(0, 300))
  expect(await count()).toBe(4700)
  await keyv.clear()
  expect(await count()).toBe(0)
})
