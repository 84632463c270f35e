// In an atomic database, a connection's commands take effect in their order, and one on several keys at one instant.

import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { RawClient, Wire } from '../../../scripts/harness/raw-redis-client.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { slowDown } from '../http/in-memory-node.ts'
import { InMemoryPorts } from './in-memory-ports.ts'

let ports: InMemoryPorts

beforeAll(async () => {
  ports = await InMemoryPorts.start()
})
afterAll(() => ports[Symbol.asyncDispose]())

const keysOf = (prefix: string, length: number): string[] => Array.from({ length }, (_, at) => `${prefix}:${at}`)
const setsOf = (prefix: string, length: number): string[] => keysOf(prefix, length).map((key) => `SET ${key} 1`)
const codesOf = (replies: Wire[]): string[] => replies.map((reply) => String(reply).split(' ')[0]!)
const times = (length: number, reply: string): string[] => Array<string>(length).fill(reply)

/** Locks the key through node 1, and resolves with the function that releases it. */
async function lock(key: string): Promise<() => void> {
  const [locked, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const program = async () => {
    locked.resolve()
    await released.promise
    return new Map()
  }
  const options = { bucket: 'redis-0', key, keys: [key], ops: [], valueBytesMax: 1000, timeoutMs: 60_000 }
  void ports.nodes[1]!.coordinator.transact({ ...options, program })
  onTestFinished(() => released.resolve())
  await locked.promise
  return released.resolve
}

describe('a command on several keys', () => {
  /** Sends `command` again and again while another node runs the pipelines, and returns its different replies. */
  async function repliesBeside(command: string, pipelines: readonly string[][]): Promise<Set<string>> {
    const [writer, reader] = [await ports.connect(0), await ports.connect(1)]
    await writer.pipeline(...pipelines[0]!)
    const writing = (async () => {
      for (let round = 0; round < 8; round++) for (const commands of pipelines) await writer.pipeline(...commands)
    })()
    const replies = new Set<string>()
    do replies.add(String(await reader.pipeline(command)))
    while (await Promise.race([writing.then(() => false), new Promise((resolve) => setImmediate(resolve, true))]))
    return replies
  }

  test.for([
    ['MGET', ['*2,$1,$-1', '*2,$-1,$1']],
    ['EXISTS', [':1']],
    ['TOUCH', [':1']],
  ] as const)('%s never sees half of a transfer', async ([name, whole]) => {
    const [a, b] = keysOf(name, 2)
    const transfers = [`DEL ${a}|SET ${b} 1`, `DEL ${b}|SET ${a} 1`].map((one) => `MULTI|${one}|EXEC`.split('|'))
    expect((await repliesBeside(`${name} ${a} ${b}`, transfers)).difference(new Set(whole))).toEqual(new Set())
  })

  test.for(['DEL', 'UNLINK'])('%s never removes half of an MSET', async (name) => {
    const keys = keysOf(name, 4)
    const replies = await repliesBeside(`${name} ${keys.join(' ')}`, [[`MSET ${keys.join(' 1 ')} 1`]])
    expect(replies.difference(new Set([':0']))).toEqual(new Set([':4']))
  })

  test.for([256, 257])('is a transaction up to 256 keys, and runs key by key beyond them (%i)', async (count) => {
    const client = await ports.connect(0)
    const keys = keysOf(`limit-${count}`, count)
    await client.send('MSET', ...keys.flatMap((key) => [key, 1]))
    ports.takeTransactions(0)
    expect(await client.pipeline(...['MGET', 'EXISTS', 'DEL', 'EXISTS'].map((name) => [name, ...keys]))).toEqual([
      [`*${count}`, ...times(count, '$1')],
      ...[`:${count}`, `:${count}`, ':0'],
    ])
    expect(ports.takeTransactions(0)).toHaveLength(count === 256 ? 4 : 0)
  })

  test('runs key by key if its values are too large for a transaction', async () => {
    await using own = await InMemoryPorts.start()
    const client = await own.connect(0)
    const keys = keysOf('large', 17)
    const sets = keys.map((key) => ['SET', key, Buffer.alloc(1 << 20)])
    expect(await client.pipeline(...sets)).toEqual(times(17, '+OK'))
    const replies = await client.pipeline(['EXISTS', ...keys], ['DEL', ...keys], ['EXISTS', ...keys])
    expect(replies).toEqual([':17', ':17', ':0'])
  })
})

describe('a pipeline', () => {
  test.for([
    ['in order', 0, false, '$-1'],
    ['concurrently with --resp-unordered', 0, true, '$1'],
    ['concurrently in a cache', 1, false, '$1'],
    ['concurrently in an lww database', 2, false, '$1'],
  ] as const)('runs %s', async ([, database, isUnordered, expected]) => {
    const [writer, reader] = [await ports.connect(0, { isUnordered }), await ports.connect(0)]
    await Promise.all([writer, reader].map((client) => client.send('SELECT', database)))
    const pointer = `pointer-${database}-${isUnordered}`
    const gate = slowDown(ports.nodes[0]!, 'put')
    const replies = writer.pipeline('SET slow-page 1', `SET ${pointer} 1`)
    // These round trips give the second write more time than it needs.
    for (const set of setsOf('pause', 3)) await reader.pipeline(set)
    await expect.poll(() => reader.send('GET', pointer)).toBe(expected)
    gate.resolve()
    expect(await replies).toEqual(['+OK', '+OK'])
  })

  test('makes no transaction with --resp-unordered, except for an MSET', async () => {
    const client = await ports.connect(0, { isUnordered: true })
    ports.takeTransactions(0)
    const replies = await client.pipeline(...setsOf('free', 8), 'MSET x 1 y 2', 'MGET x y', 'DEL x y')
    expect(replies).toEqual([...times(9, '+OK'), ['*2', '$1', '$2'], ':2'])
    expect(ports.takeTransactions(0)).toHaveLength(1)
  })

  test('keeps a MULTI with a script in order among the commands on its only key', async () => {
    const client = await ports.connect(0)
    const multi = ['MULTI', 'APPEND word b', ['EVAL', 'return 1', 0], 'EXEC']
    const replies = await client.pipeline('SET word a', ...multi, 'APPEND word c', ...multi, 'GET word')
    expect(replies.at(-1)).toBe('$abcb')
  })

  test('runs each command with the token, database and protocol that it was sent with', async () => {
    const access = new AccessControl((token) => token)
    access.setTokens(['read:*', 'admin'].map((scope) => ({ name: scope, hash: scope, scopes: [scope] })))
    const client = await ports.connect(0, { access })
    const gets = ['GET own:0', 'GET own:4']
    const replies = await client.pipeline(
      ...['AUTH admin', ...setsOf('own', 4), 'AUTH read:*', ...gets, ...setsOf('own', 5), ...gets],
      ...['AUTH admin', 'SELECT 5', ...gets, 'SELECT 0', ...gets, 'HELLO 3', ...gets],
    )
    expect(codesOf(replies.toSpliced(-3, 1))).toEqual([
      ...[...times(6, '+OK'), '$1', '$-1', ...times(5, '-NOPERM'), '$1', '$-1'],
      ...['+OK', '+OK', '$-1', '$-1', '+OK', '$1', '$-1', '$1', '_'],
    ])
  })

  test('refuses only the writes in a standby', async () => {
    await ports.nodes[0]!.putBucket('redis-6', { conflict: 'atomic', standby: true })
    const client = await ports.connect(0)
    const replies = await client.pipeline('SELECT 6', ...setsOf('a', 2), 'GET a', 'EXISTS a b', 'DEL a b', 'GET b')
    expect(codesOf(replies)).toEqual(['+OK', '-READONLY', '-READONLY', '$-1', ':0', '-READONLY', '$-1'])
  })

  test('refuses only the commands that need space on a full cluster', async () => {
    const client = await ports.connect(0)
    await client.pipeline(...setsOf('old', 3))
    for (const node of ports.nodes) vi.spyOn(node.components!.storage.space, 'isFull', 'get').mockReturnValue(true)
    const replies = await client.pipeline('SET new 1', 'DEL old:0', 'GET old:1', 'DEL old:1 old:2', 'SET newer 1')
    expect(codesOf(replies)).toEqual(['-OOM', ':1', '$1', ':2', '-OOM'])
  })

  test('runs the commands before one whose key stays locked', async () => {
    const client = await ports.connect(0)
    const release = await lock('stuck')
    client.socket.cork()
    const [before, stuck] = [client.pipeline(...setsOf('before', 4)), client.send('SET', 'stuck', 1)]
    client.socket.uncork()
    expect(await before).toEqual(times(4, '+OK'))
    release()
    expect(await stuck).toBe('+OK')
  })

  test('reads its keys together, counts each read, and takes no lock if one of them is changing', async () => {
    const counters = new RedisCounters()
    const client = await ports.connect(0, { counters })
    const gets = keysOf('read', 8).map((key) => `GET ${key}`)
    for (const set of setsOf('read', 8)) await client.pipeline(set)
    const lockCommands = vi.spyOn(ports.nodes[0]!.components!.atomic.locks, 'send')
    const countRead = vi.spyOn(counters, 'countRead')
    ports.takeTransactions(0)
    expect(await client.pipeline(...gets, ...gets)).toEqual(times(16, '$1'))
    expect([ports.takeTransactions(0).length, countRead.mock.calls.length]).toEqual([1, 16])

    const release = await lock('read:5')
    const replies = client.pipeline(...gets)
    await vi.waitUntil(() =>
      ports.nodes[0]!.asked.some((one) => !('keys' in one) && 'key' in one && one.key === 'read:5'),
    )
    release()
    expect(await replies).toEqual(times(8, '$1'))
    expect(lockCommands).not.toHaveBeenCalled()
  })

  test('leaves a counter that several connections write out of its groups', async () => {
    const clients: RawClient[] = [await ports.connect(2), await ports.connect(2)]
    // A key cools down with time, and a pipeline that is behind locks it anyway.
    using _now = vi.spyOn(performance, 'now').mockReturnValue(performance.now())
    for (const client of [...clients, ...clients]) await client.send('INCR', 'shared')
    ports.takeTransactions(2)
    const replies = await clients[0]!.pipeline(...setsOf('left', 4), 'INCR shared', ...setsOf('right', 4))
    expect(replies).toEqual([...times(4, '+OK'), ':5', ...times(4, '+OK')])
    expect(ports.takeTransactions(2).map(({ keys }) => keys)).toEqual([keysOf('right', 4), keysOf('left', 4)])
  })

  test('ends its waiting commands without a write when the connection breaks', async () => {
    const [onServed, counters] = [vi.fn(), new RedisCounters()]
    const client = await ports.connect(0, { onServed, counters })
    const gate = slowDown(ports.nodes[0]!, 'put')
    void client.send('SET', 'slow-start', 1)
    await vi.waitUntil(() => vi.mocked(ports.nodes[0]!.coordinator.put).mock.calls.length > 0)
    const countCommand = vi.spyOn(counters, 'countCommand')
    void client.pipeline(...setsOf('dropped', 6), 'MGET a b', 'INCR dropped:0')
    await vi.waitUntil(() => countCommand.mock.calls.length === 8)
    client.socket.resetAndDestroy()
    await vi.waitUntil(() => counters.connections === 0)
    gate.resolve()
    await vi.waitUntil(() => onServed.mock.calls.length === 9)
    expect(await (await ports.connect(1)).send('EXISTS', ...keysOf('dropped', 6))).toBe(':0')
  })

  test('counts the timeout of each command from its arrival, while there is no quorum', async () => {
    await using own = await InMemoryPorts.start()
    const client = await own.connect(0)
    const { connections } = own.transports[0]!
    for (const connection of connections) connection.pause()
    const replies = await client.pipeline(...keysOf('late', 30).flatMap((key) => [`SET ${key} 1`, `GET ${key}:other`]))
    for (const [at, reply] of replies.entries()) expect(reply).toMatch(at % 2 ? /^-TRYAGAIN/ : /^-(?:TRYAGAIN|UNKNOWN)/)
    expect(replies.at(-2)).toMatch(/^-TRYAGAIN the commands before this one have used up its time/)
    for (const connection of connections) connection.resume()
    await expect.poll(() => client.send('GET', 'late:29')).toBe('$-1')
  })
})
