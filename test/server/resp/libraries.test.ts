// Cache, lock and rate-limiter libraries, unchanged and with their default options, through three real nodes.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import fastifyRateLimit from '@fastify/rate-limit'
import { createKeyv } from '@keyv/redis'
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis'
import { createCache } from 'cache-manager'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import { Redis } from 'ioredis6'
import { RedisStore } from 'rate-limit-redis'
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible'
import { createClient } from 'redis'
import { Mutex, Semaphore } from 'redis-semaphore'
import Redlock from 'redlock'
import Redlock5 from 'redlock5'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { configure, startRespCluster } from './cluster.ts'
import { CLOSED, RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { findPython, NO_REDIS_PY, run } from '../../../scripts/harness/redis-tools.ts'

const NODES = [0, 1, 2] as const
/** Longer than any test, so that no lock or window expires. */
const HOUR_MS = 3_600_000

let cluster: TestCluster
const portOf = (node: number): number => cluster.node(node).sparePort

beforeAll(async () => {
  cluster = await startRespCluster(NODES.length)
})
afterAll(() => cluster.stop())

function ioredisOf(node: number): Redis {
  const redis = new Redis(`redis://127.0.0.1:${portOf(node)}`)
  onTestFinished(() => redis.disconnect())
  return redis
}

async function nodeRedisOf(node: number) {
  const client = await createClient({ url: `redis://127.0.0.1:${portOf(node)}` }).connect()
  onTestFinished(() => client.destroy())
  return client
}

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

describe('redis-py', () => {
  const python = findPython()

  /** Runs a program in which `a`, `b` and `c` are clients of the three nodes, and returns the lines that it prints. */
  async function printed(program: string): Promise<string[]> {
    const prelude = `
import redis
from concurrent.futures import ThreadPoolExecutor
a, b, c = (redis.Redis(host='127.0.0.1', port=port) for port in [${NODES.map(portOf).join()}])
def in_six_threads(work):
    with ThreadPoolExecutor(6) as pool:
        return list(pool.map(work, [a, b, c] * 2))`
    return (await run(python as string, '-c', prelude + program)).stdout.trimEnd().split('\n')
  }

  it('lets only the owner extend and release a Lock', async ({ skip }) => {
    skip(python === undefined, NO_REDIS_PY)
    const program = `
first, second = a.lock('py-lock', timeout=1000), b.lock('py-lock', timeout=1000)
print(first.acquire(), second.acquire(blocking=False), first.owned(), second.locked())
print(first.extend(5000), 5000 < c.ttl('py-lock') <= 6000, first.reacquire(), 0 < c.ttl('py-lock') <= 1000)
first.release()
print(second.acquire(blocking=False))
c.delete('py-lock')
first.acquire()
for attempt in [lambda: second.extend(5000), second.release]:
    try:
        attempt()
    except redis.exceptions.LockNotOwnedError:
        print('not owned')
print(first.owned(), c.ttl('py-lock') <= 1000)`
    expect(await printed(program)).toEqual([
      'True False True True',
      'True True True True',
      'True',
      'not owned',
      'not owned',
      'True True',
    ])
  })

  it('loses no update that is made under a Lock', async ({ skip }) => {
    skip(python === undefined, NO_REDIS_PY)
    const program = `
def work(client):
    for _ in range(5):
        with client.lock('py-mutex'):
            client.set('py-guarded', int(client.get('py-guarded') or 0) + 1)
in_six_threads(work)
print(int(a.get('py-guarded')), a.exists('py-mutex'))`
    expect(await printed(program)).toEqual(['30 0'])
  })

  it('runs a pipeline on several keys', async ({ skip }) => {
    skip(python === undefined, NO_REDIS_PY)
    const program = `
print(a.pipeline().set('py-1', 1).incr('py-2').execute(), b.mget('py-1', 'py-2'))`
    expect(await printed(program)).toEqual(["[True, 1] [b'1', b'1']"])
  })

  it('repeats a transaction whose watched key has changed', async ({ skip }) => {
    skip(python === undefined, NO_REDIS_PY)
    const program = `
seen = []
def double(pipe):
    seen.append(int(pipe.get('py-watched')))
    if len(seen) == 1:
        b.set('py-watched', 5)
    pipe.multi()
    pipe.set('py-watched', 2 * seen[-1])
a.set('py-watched', 1)
print(a.transaction(double, 'py-watched'), seen, int(c.get('py-watched')))

def increment(pipe):
    value = int(pipe.get('py-watched'))
    pipe.multi()
    pipe.set('py-watched', value + 1)
in_six_threads(lambda client: [client.transaction(increment, 'py-watched') for _ in range(5)])
print(int(c.get('py-watched')))`
    expect(await printed(program)).toEqual(['[True] [1, 5] 10', '40'])
  })
})

it('@keyv/redis and cache-manager store, find and delete many keys at once', async () => {
  const keyv = createKeyv(`redis://127.0.0.1:${portOf(0)}/3`, { namespace: 'app' })
  onTestFinished(() => keyv.disconnect())
  await keyv.set('a', { n: 1 }, HOUR_MS)
  await createCache({ stores: [keyv] }).mset([
    { key: 'b', value: 2 },
    { key: 'c', value: 3, ttl: HOUR_MS },
  ])
  expect(await keyv.getMany(['a', 'b', 'c', 'd'])).toEqual([{ n: 1 }, 2, 3, undefined])
  expect(await keyv.hasMany(['a', 'd'])).toEqual([true, false])
  expect(await keyv.deleteMany(['a', 'b'])).toEqual([true, true])
  expect([await keyv.has('a'), await keyv.has('c')]).toEqual([false, true])
  await keyv.clear()
  expect(await keyv.get('c')).toBeUndefined()
})

it('@keyv/redis stores many keys, but a few values of over 1 MiB together only in a cache', async () => {
  await configure(cluster, 'redis-7', { preset: 'cache', w: 'all' })
  for (const database of [3, 7]) {
    const keyv = createKeyv(`redis://127.0.0.1:${portOf(0)}/${database}`)
    keyv.on('error', () => {})
    onTestFinished(() => keyv.disconnect())
    for (const [count, value] of [
      [257, 'small'],
      [2, 'x'.repeat(600_000)],
    ] as const) {
      await keyv.setMany(range(count).map((at) => ({ key: `${count}:${at}`, value })))
      expect(await keyv.has(`${count}:0`)).toBe(count > 2 || database === 7)
    }
  }
})

it('@nest-lab/throttler-storage-redis needs an atomic database', async () => {
  await configure(cluster, 'redis-7', { preset: 'cache', w: 'all' })
  const storage = new ThrottlerStorageRedisService(`redis://127.0.0.1:${portOf(0)}/7`)
  onTestFinished(() => storage.onModuleDestroy())
  await expect(storage.increment('alice', HOUR_MS, 1, HOUR_MS, 'default')).rejects.toThrow('CROSSSLOT')
})

it('redlock 5 locks several resources together or not at all', async () => {
  // The package does not export its type declarations.
  interface Lock {
    extend(ms: number): Promise<Lock>
    release(): Promise<void>
  }
  const Locks = Redlock5 as new (
    clients: Redis[],
    options: object,
  ) => { acquire(keys: string[], ms: number): Promise<Lock> }
  const [first, second] = [new Locks([ioredisOf(0)], { retryCount: 0 }), new Locks([ioredisOf(1)], { retryCount: 0 })]
  const observer = ioredisOf(2)
  const lock = await (await first.acquire(['left', 'middle'], HOUR_MS)).extend(3 * HOUR_MS)
  await expect(second.acquire(['right', 'middle'], HOUR_MS)).rejects.toThrow('quorum')
  expect(await observer.pttl('middle')).toBeGreaterThan(2 * HOUR_MS)
  expect(await observer.exists('right')).toBe(0)
  await lock.release()
  await second.acquire(['right', 'middle'], HOUR_MS)
  expect([await observer.exists('left'), await observer.exists('right', 'middle')]).toEqual([0, 2])
})

it('redis-semaphore hands out only its permits, and again after a release', async () => {
  const options = { lockTimeout: HOUR_MS, acquireAttemptsLimit: 1 }
  const clients = [...NODES, ...NODES].map(ioredisOf)
  for (const [permits, locks] of [
    [1, clients.map((redis) => new Mutex(redis, 'jobs', options))],
    [4, clients.map((redis) => new Semaphore(redis, 'jobs', 4, options))],
  ] as const)
    for (const _ of range(2)) {
      expect((await Promise.all(locks.map((lock) => lock.tryAcquire()))).filter(Boolean)).toHaveLength(permits)
      await Promise.all(locks.map((lock) => lock.release()))
    }
})

describe('redlock', () => {
  // The package has no type declarations.
  interface Lock {
    extend(ms: number): Promise<Lock>
    unlock(): Promise<void>
  }
  const Locks = Redlock as new (clients: Redis[], options?: object) => { lock(key: string, ms: number): Promise<Lock> }

  it('lets only the owner extend and release a lock', async () => {
    const observer = ioredisOf(2)
    const [first, second] = [new Locks([ioredisOf(0)]), new Locks([ioredisOf(1)])]
    const lock = await first.lock('resource', HOUR_MS)
    await lock.extend(3 * HOUR_MS)
    expect(await observer.pttl('resource')).toBeGreaterThan(2 * HOUR_MS)
    await observer.del('resource')
    const successor = await second.lock('resource', HOUR_MS)
    const token = await observer.get('resource')
    const refused = await Promise.allSettled([first.lock('resource', HOUR_MS), lock.extend(HOUR_MS), lock.unlock()])
    expect(refused).toMatchObject(Array(3).fill({ reason: { name: 'LockError' } }))
    expect(await observer.get('resource')).toBe(token)
    await successor.unlock()
    expect(await observer.exists('resource')).toBe(0)
  })

  it('loses no update that is made under a lock', async () => {
    const work = async (node: number): Promise<void> => {
      const redis = ioredisOf(node)
      // By default a waiter gives up after about two seconds, which five holders can exceed on a busy machine.
      const lock = await new Locks([redis], { retryCount: -1 }).lock('mutex', HOUR_MS)
      await redis.set('guarded', Number(await redis.get('guarded')) + 1)
      await lock.unlock()
    }
    await Promise.all([...NODES, ...NODES].map(work))
    expect(await ioredisOf(0).get('guarded')).toBe('6')
  })
})

describe('rate limiters admit exactly their limit through three nodes', () => {
  const LIMIT = 25
  const CALLS_PER_NODE = 20

  /** `admits` makes one call through its node. All calls are made at the same time. */
  async function countAdmitted(admits: readonly (() => Promise<boolean>)[]): Promise<number> {
    const calls = range(CALLS_PER_NODE).flatMap(() => admits.map((call) => call()))
    return (await Promise.all(calls)).filter(Boolean).length
  }

  function isAdmitted(status: number): boolean {
    expect([200, 429]).toContain(status)
    return status === 200
  }

  it('rate-limiter-flexible', async () => {
    const options = { points: LIMIT, duration: HOUR_MS / 1000 }
    const limiters = [
      new RateLimiterRedis({ ...options, storeClient: ioredisOf(0) }),
      new RateLimiterRedis({ ...options, storeClient: ioredisOf(1) }),
      new RateLimiterRedis({ ...options, storeClient: await nodeRedisOf(2), useRedisPackage: true }),
    ] as const
    const admits = (limiter: RateLimiterRedis) => (): Promise<boolean> =>
      limiter.consume('alice').then(
        () => true,
        (refusal: unknown) => (refusal instanceof RateLimiterRes ? false : Promise.reject(refusal)),
      )
    expect(await countAdmitted(limiters.map(admits))).toBe(LIMIT)
    const state = await limiters[0].get('alice')
    expect(state).toMatchObject({ consumedPoints: 3 * CALLS_PER_NODE, remainingPoints: 0 })
    expect(state?.msBeforeNext).toBeGreaterThan(HOUR_MS / 2)
    await limiters[1].delete('alice')
    expect(await admits(limiters[2])()).toBe(true)
    await limiters[2].block('alice', options.duration)
    expect(await admits(limiters[0])()).toBe(false)
  })

  it('rate-limit-redis', async () => {
    async function serve(node: number) {
      const client = await nodeRedisOf(node)
      const store = new RedisStore({ sendCommand: (...words: string[]) => client.sendCommand(words) })
      const server = express()
        .use(rateLimit({ windowMs: HOUR_MS, limit: LIMIT, store }))
        .get('/', (_request, response) => void response.end())
        .listen(0, '127.0.0.1')
      onTestFinished(() => server.close().closeAllConnections())
      await once(server, 'listening')
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
      return { store, admits: async () => isAdmitted((await fetch(url, { method: 'HEAD' })).status) }
    }
    const apps = await Promise.all([serve(0), serve(1), serve(2)])
    expect(await countAdmitted(apps.map(({ admits }) => admits))).toBe(LIMIT)
    expect(await apps[0].store.get('127.0.0.1')).toMatchObject({ totalHits: 3 * CALLS_PER_NODE })
    await apps[1].store.resetKey('127.0.0.1')
    expect(await apps[2].admits()).toBe(true)
  })

  it('@nest-lab/throttler-storage-redis', async () => {
    const admits = NODES.map((node) => {
      const storage = new ThrottlerStorageRedisService(`redis://127.0.0.1:${portOf(node)}`)
      onTestFinished(() => storage.onModuleDestroy())
      return async () => !(await storage.increment('alice', HOUR_MS, LIMIT, HOUR_MS, 'default')).isBlocked
    })
    expect(await countAdmitted(admits)).toBe(LIMIT)
  })

  it('@fastify/rate-limit', async () => {
    async function serve(node: number): Promise<() => Promise<boolean>> {
      const app = Fastify()
      onTestFinished(() => app.close())
      await app.register(fastifyRateLimit, { max: LIMIT, timeWindow: HOUR_MS, redis: ioredisOf(node) })
      app.get('/', () => 'ok')
      return async () => isAdmitted((await app.inject('/')).statusCode)
    }
    expect(await countAdmitted(await Promise.all(NODES.map(serve)))).toBe(LIMIT)
  })
})

it('restores a hash from a backup with its binary fields, their order and its expiry', async () => {
  const cli = (...words: string[]) => runCli([...words, '--bucket', 'redis-1', '--url', cluster.node(0).url])
  const file = join(scratchDirectory(), 'backup')
  const everyByte = Buffer.from(range(256))
  const pairs = ['name', 'Zoë', everyByte, everyByte.toReversed(), '', '', '7', '41'].map((word) => Buffer.from(word))
  using client = await RawClient.connect(portOf(1))
  const stored = await client.pipeline('SELECT 1', ['HSET', 'user', ...pairs], `PEXPIRE user ${HOUR_MS}`)
  expect(stored).toEqual(['+OK', ':4', ':1'])
  const expiry = await client.send('PEXPIRETIME', 'user')
  expect(await cli('backup', file)).toMatchObject({ status: 0 })
  expect(await client.pipeline('FLUSHDB', 'EXISTS user')).toEqual(['+OK', ':0'])
  expect(await cli('restore', file)).toMatchObject({ status: 0 })
  expect(await client.pipeline('TYPE user', 'HGETALL user', 'PEXPIRETIME user', 'HINCRBY user 7 1')).toEqual([
    '+hash',
    ['*8', ...pairs.map((word) => `$${word.toString('latin1')}`)],
    expiry,
    ':42',
  ])
})

describe('a client that spins on a lock', () => {
  async function connected(node: number): Promise<RawClient> {
    const client = await RawClient.connect(portOf(node))
    onTestFinished(() => client[Symbol.dispose]())
    return client
  }

  it('is refused in the end, and no attempt follows the next command', async () => {
    const [holder, waiter] = [await connected(0), await connected(1)]
    const ok = await holder.send('SET', 'spin:held', 'holder', 'NX')
    const refusal = await waiter.send('SET', 'spin:held', 'waiter', 'NX')
    expect(refusal).not.toEqual(ok)
    for (let repeat = 0; repeat < 15; repeat++)
      expect(await waiter.send('SET', 'spin:held', 'waiter', 'NX')).toEqual(refusal)
    await waiter.send('SET', 'spin:held', 'other', 'NX')
    const [repeated] = await waiter.pipeline('SET spin:held other NX', 'DEL spin:held')
    expect(repeated).toEqual(refusal)
    expect(await holder.send('SET', 'spin:held', 'holder', 'NX')).toEqual(ok)
  })
})

// This test comes last, because it leaves a node down.
it('admits no more than the limit, and no call twice, when the first primary is killed', async () => {
  const [LIMIT, CALLS, CONNECTIONS, KILL_AT_ADMITTED] = [1000, 5000, 48, 300]
  // The value lists the ids of the admitted calls. The reply is the call's position in that list, or 0 for a refusal.
  const script = `
    local width = #ARGV[1]
    if redis.call('STRLEN', KEYS[1]) >= ${LIMIT} * width then return 0 end
    return redis.call('APPEND', KEYS[1], ARGV[1]) / width`
  const placement = await fetch(`${cluster.urls[0]}/v1/ring/redis-0/limiter`)
  const victim = cluster.node(((await placement.json()) as { preferenceList: [string] }).preferenceList[0])
  using survivor = await RawClient.connect(portOf((victim.index + 1) % 3))
  const sha = String(await survivor.send('SCRIPT', 'LOAD', script)).slice(1)

  const calls: { id: string; node: number; reply: string }[] = []
  let sent = 0
  let killed: Promise<void> | undefined
  async function callThrough(node: number): Promise<void> {
    using client = await RawClient.connect(portOf(node))
    while (sent < CALLS && !client.socket.closed) {
      const id = String(sent++).padStart(4, '0')
      const reply = String(await client.send('EVALSHA', sha, 1, 'limiter', id))
      calls.push({ id, node, reply })
      if (Number(reply.slice(1)) >= KILL_AT_ADMITTED) killed ??= cluster.kill(victim, 'SIGKILL')
    }
  }
  await Promise.all(range(CONNECTIONS).map((index) => callThrough(index % 3)))
  await killed

  const having = (pattern: RegExp) => calls.filter(({ reply }) => pattern.test(reply))
  const admitted = having(/^:[1-9]/)
  const unknown = having(new RegExp(`^(?:${CLOSED}|-UNKNOWN)`))
  const listed: string[] =
    String(await survivor.send('GET', 'limiter'))
      .slice(1)
      .match(/.{4}/g) ?? []
  expect(victim.running).toBe(false)
  expect(admitted.length + unknown.length + having(/^(?::0|-TRYAGAIN)/).length).toBe(CALLS)
  expect(admitted.length).toBeLessThanOrEqual(LIMIT)
  expect([listed.length, new Set(listed).size]).toEqual([LIMIT, LIMIT])
  expect(admitted.filter(({ id, reply }) => listed[Number(reply.slice(1)) - 1] !== id)).toEqual([])
  const mayBeListed = new Set([...admitted, ...unknown].map(({ id }) => id))
  expect(listed.filter((id) => !mayBeListed.has(id))).toEqual([])
  const throughSurvivors = calls.filter(({ node }) => node !== victim.index)
  const answered = throughSurvivors.filter(({ reply }) => reply.startsWith(':'))
  expect(answered.length).toBeGreaterThan(0.9 * throughSurvivors.length)
})
