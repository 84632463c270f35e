// Redis clients and tools, unchanged and with their default options, against one real node.

import { RedisStore } from 'connect-redis'
import type { SessionData } from 'express-session'
import { Redis } from 'ioredis6'
import { createClient } from 'redis'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { startRespCluster } from './cluster.ts'
import { findPython, NO_REDIS_PY, probe, run } from '../../../scripts/harness/redis-tools.ts'

let cluster: TestCluster
let port: string
let url: string

beforeAll(async () => {
  cluster = await startRespCluster(1, ['--resp-loose-multi'])
  port = String(cluster.node(0).sparePort)
  url = `redis://127.0.0.1:${port}`
})
afterAll(() => cluster.stop())

describe('clients', () => {
  it('ioredis', async () => {
    const redis = new Redis(`${url}/1`)
    onTestFinished(() => redis.disconnect())
    expect(await redis.set('a', '1', 'EX', 100_000, 'NX')).toBe('OK')
    expect(await redis.multi().incr('a').persist('a').exec()).toEqual([
      [null, 2],
      [null, 1],
    ])
    expect(await redis.pipeline().set('b', 'x').mget('a', 'b', 'c').exec()).toEqual([
      [null, 'OK'],
      [null, ['2', 'x', null]],
    ])
    expect((await redis.scanStream().toArray()).flat()).toHaveLength(2)
    expect(await redis.quit()).toBe('OK')
  })

  it('node-redis and connect-redis', async () => {
    const client = await createClient({ url: `${url}/2` }).connect()
    onTestFinished(() => client.destroy())
    expect(await Promise.all([client.set('a', '1'), client.incrBy('a', 2), client.get('a')])).toEqual(['OK', 3, '3'])
    expect(
      await client
        .multi()
        .set('b', 'x')
        .incr('b')
        .get('a')
        .exec()
        .catch((error: { replies: unknown }) => error.replies),
    ).toEqual(['OK', expect.any(Error), '3'])
    const store = new RedisStore({ client })
    const session = { cookie: { originalMaxAge: null }, user: 'alice' } as SessionData
    for (const id of ['one', 'two']) await store.set(id, session)
    await store.touch('one', session)
    expect(await store.get('one')).toEqual(session)
    expect(await client.ttl('sess:one')).toBeGreaterThan(0)
    await store.destroy('two')
    expect([await store.length(), await store.all()]).toEqual([1, [{ ...session, id: 'one' }]])
    await store.clear()
    expect(await store.ids()).toEqual([])
  })

  it('ioredis, whose MULTI on several keys --resp-loose-multi runs as a batch of any size', async () => {
    const redis = new Redis(`${url}/3`)
    onTestFinished(() => redis.disconnect())
    const batch = redis.multi(Array.from({ length: 300 }, (_, at) => ['set', `key:${at}`, '1']))
    batch.rename('key:0', 'moved').eval("return redis.call('get', 'moved')", 1, 'key:1').dbsize()
    expect((await batch.exec())?.slice(-4).map(([error, reply]) => error ?? reply)).toEqual(['OK', 'OK', '1', 300])
  })

  it('what clients ask when they connect does not count as refused', async () => {
    const redis = new Redis(url)
    onTestFinished(() => redis.disconnect())
    const client = await createClient({ url }).connect()
    onTestFinished(() => client.destroy())
    await expect(redis.call('COMMAND', 'DOCS')).rejects.toThrow('unknown subcommand')
    await expect(
      createClient({ url, RESP: 3, maintNotifications: 'enabled', socket: { reconnectStrategy: false } })
        .on('error', () => {})
        .connect(),
    ).rejects.toThrow('unknown subcommand')
    expect(await (await fetch(`${cluster.urls[0]}/metrics`)).text()).not.toMatch(/^quorate_redis_refused_total\{/m)
  })

  it('ioredis, whose batch loses only the value that is too large', async () => {
    const redis = new Redis(`${url}/5`)
    onTestFinished(() => redis.disconnect())
    await redis.set('large', 'old')
    const replies = await redis
      .multi()
      .set('small', 'new')
      .set('large', Buffer.alloc(2 ** 20 + 1))
      .exec()
    expect(replies?.map(([error, reply]) => error?.message ?? reply)).toEqual([
      'OK',
      expect.stringMatching(/too large/),
    ])
    expect(await redis.mget('small', 'large')).toEqual(['new', 'old'])
  })

  it('redis-cli and redis-benchmark', async ({ skip }) => {
    skip(probe('redis-cli', '--version') === null, 'redis-cli is not installed (Debian, Ubuntu: package redis-tools)')
    const cli = async (...words: string[]): Promise<string> => (await run('redis-cli', '-p', port, ...words)).stdout
    expect([await cli('set', 'a', 'b c'), await cli('-3', 'get', 'a'), await cli('--scan')]).toEqual([
      'OK\n',
      'b c\n',
      'a\n',
    ])
    const { stdout, stderr } = await run('redis-benchmark', '-p', port, '-t', 'set,get,incr,mset', '-n', '200', '--csv')
    expect([stdout.match(/^"(?:SET|GET|INCR|MSET)/gm)?.length, stderr]).toEqual([4, ''])
    expect(await cli('get', 'counter:__rand_int__')).toBe('200\n')
  })

  it('redis-py', async ({ skip }) => {
    const python = findPython()
    if (python === undefined) return skip(NO_REDIS_PY)
    const script = [
      'import redis',
      `r = redis.Redis(host='127.0.0.1', port=${port}, db=4)`,
      "print(r.set('a', 1, ex=100000), r.pipeline().incr('a').persist('a').execute(), r.get('a'), list(r.scan_iter()), r.info()['loading'])",
    ]
    expect((await run(python, '-c', script.join('\n'))).stdout).toBe("True [2, True] b'2' [b'a'] 0\n")
  })
})
