// The Redis port of three real nodes: its buckets, refusals, races between nodes, and the loss of nodes.

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { configure, startRespCluster } from './cluster.ts'
import { CLOSED, encode, RawClient, scanAll, type Wire } from '../../../scripts/harness/raw-redis-client.ts'

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)

let cluster: TestCluster
const clientOf = (node: number): Promise<RawClient> => RawClient.connect(cluster.node(node).sparePort)

beforeAll(async () => {
  cluster = await startRespCluster(3, ['--resp-databases', '1=cache,2=carts'])
  await configure(cluster, 'cache', { conflict: 'lww' })
  await configure(cluster, 'carts', { conflict: 'siblings' })
})
afterAll(() => cluster.stop())

describe('with all nodes up', () => {
  it('has one winner of SET NX, also while the nodes race to create the bucket', async () => {
    const clients = await Promise.all([0, 1, 2, 0, 1, 2].map((node) => clientOf(node)))
    for (let round = 0; round < 20; round++) {
      const replies = await Promise.all(clients.map((client, index) => client.send('SET', `lock${round}`, index, 'NX')))
      expect(replies.toSorted((a, b) => Number(a === '+OK') - Number(b === '+OK'))).toEqual([
        ...Array<string>(5).fill('$-1'),
        '+OK',
      ])
      expect(await clients[0]?.send('GET', `lock${round}`)).toBe(`$${replies.indexOf('+OK')}`)
    }
    for (const client of clients) client.socket.destroy()
  })

  it('stores the same bytes as HTTP', async () => {
    using client = await clientOf(0)
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
    const url = `${cluster.urls[1]}/v1/kv/redis-0/${encodeURIComponent('\uFEFFa/é b')}`
    await client.send('SET', '\uFEFFa/é b', bytes)
    expect(Buffer.from(await (await fetch(url)).arrayBuffer())).toEqual(bytes)
    await fetch(url, { method: 'PUT', body: bytes.reverse() })
    expect(await client.send('GET', '\uFEFFa/é b')).toBe(`$${bytes.toString('latin1')}`)
  })

  it('says why it cannot store a key or value, and keeps the connection', async () => {
    using client = await clientOf(0)
    const half = Buffer.alloc(600_000)
    expect(
      await client.pipeline(
        'SET \uFFFD kept',
        ['SET', Buffer.alloc(750, 0xff), 'x'],
        ['GET', Buffer.alloc(751, 0xff)],
        ['MSET', 'first', 'x', 'k'.repeat(2000), 'x'],
        ['SET', '', 'x'],
        ['SET', 'large', Buffer.alloc(2_000_000)],
        ['APPEND', 'large', half],
        ['APPEND', 'large', half],
        'EXPIRE large 99999999999',
        'TTL large',
        'LPUSH list x',
        'MGET \uFFFD first',
      ),
    ).toEqual([
      '+OK',
      '+OK',
      matching(/^-ERR .* 750 if it is not UTF-8 \(got 751\)/),
      matching(/^-ERR a key has at most 1024 bytes/),
      '-ERR the key is empty',
      matching(/^-ERR .*at most 1048576 bytes/),
      ':600000',
      matching(/^-ERR string exceeds/),
      ':1',
      matching(/^:315\d{7}$/),
      matching(/^-ERR unknown command 'LPUSH'/),
      ['*2', '$kept', '$-1'],
    ])
  })

  it('names the mode of a bucket that cannot run a command', async () => {
    using client = await clientOf(1)
    const atomic = ['SET k v NX', 'SET k v XX', 'SET k v GET', 'SET k v KEEPTTL', 'SETNX k v', 'GETSET k v', 'GETDEL k']
    atomic.push('INCR k', 'DECRBY k 1', 'APPEND k v', 'EXPIRE k 1 GT', 'EXPIRE k 1 XX')
    await client.pipeline('SELECT 1', 'SET k 1')
    const lww = matching(/^-ERR .*conflict=lww/)
    expect(await client.pipeline(...atomic)).toEqual(atomic.map(() => lww))
    expect(await client.pipeline('MULTI', 'SET k 2', 'EXEC', 'GET k')).toEqual(['+OK', '+QUEUED', ['*1', lww], '$1'])
    expect(await client.pipeline('SELECT 2', 'SET k 3')).toEqual(Array(2).fill(matching(/^-ERR .*conflict=siblings/)))
  })

  it('runs MULTI on one key atomically, and refuses it with a command that cannot be atomic', async () => {
    const clients = await Promise.all([0, 1, 2].map((node) => clientOf(node)))
    const transactions = Array.from({ length: 20 }, () => ['MULTI', 'INCR pair', 'DECR pair', 'EXEC']).flat()
    const replies = (await Promise.all(clients.map((client) => client.pipeline(...transactions)))).flat()
    expect(replies.filter((reply) => Array.isArray(reply))).toEqual(Array(60).fill(['*2', ':1', ':0']))
    const refusals = [
      ['DBSIZE', /^-ERR .*scan.*--resp-loose-multi/],
      ['LPUSH m1 x', /^-ERR unknown command 'LPUSH'/],
      ['SELECT 1', /^-ERR Command not allowed/],
    ] as const
    for (const [second, why] of refusals)
      expect(await clients[0]?.pipeline('MULTI', 'SET m1 x', second, 'EXEC', 'EXISTS m1 m2')).toEqual([
        ...['+OK', '+QUEUED', '+QUEUED', ['*2', matching(why), matching(why)], ':0'],
      ])
    for (const client of clients) client.socket.destroy()
  })

  it('scans every key once through any node, and flushes only databases', async () => {
    using a = await clientOf(0)
    using b = await clientOf(1)
    using c = await clientOf(2)
    const keys = Array.from({ length: 300 }, (_, index) => `key:${index}`).toSorted()
    for (const client of [a, b, c]) await client.send('SELECT', 3)
    expect(await a.pipeline(['MSET', ...keys.flatMap((key) => [key, 'v'])], 'GET key:299', 'DBSIZE')).toEqual([
      '+OK',
      '$v',
      ':300',
    ])
    expect(await a.send('SCAN', 0)).toEqual(await a.send('SCAN', 0, 'COUNT', 500))
    expect(await scanAll([a, b, c])).toEqual(keys)
    expect(await scanAll([a, b, c], 'COUNT', 10)).toEqual(keys)
    expect(await scanAll([c], 'MATCH', 'key:1?', 'COUNT', 1)).toEqual(keys.filter((key) => /^key:1.$/.test(key)))
    await fetch(`${cluster.urls[0]}/v1/kv/carts/alice`, { method: 'PUT', body: 'milk' })
    expect(await b.pipeline('FLUSHALL', 'DBSIZE', 'SELECT 1', 'DBSIZE')).toEqual(['+OK', ':0', '+OK', ':0'])
    expect((await fetch(`${cluster.urls[0]}/v1/kv/carts/alice`)).status).toBe(200)
  })

  it('expires a key', async () => {
    using client = await clientOf(0)
    await client.send('SET', 'brief', 'v', 'PX', 20)
    await vi.waitFor(async () => expect(await client.send('TTL', 'brief')).toBe(':-2'))
  })

  it("runs nothing from a browser's request", async () => {
    const response = await fetch(`http://127.0.0.1:${cluster.node(0).sparePort}/`, {
      method: 'POST',
      body: 'SET web 1\r\n',
    })
    expect([response.status, await response.text()]).toEqual([400, matching(/Redis protocol/)])
    using client = await clientOf(0)
    expect(await client.send('EXISTS', 'web')).toBe(':0')
  })

  it('answers the commands before a half-close, a QUIT or a protocol error', async () => {
    for (const [ending, last] of [
      ['', CLOSED],
      ['QUIT\r\nINCR n\r\n', '+OK'],
      ['*x\r\nINCR n\r\n', '-ERR Protocol error: invalid multibulk length'],
    ]) {
      using client = await clientOf(0)
      client.socket.end(`GETDEL n\r\nSET n 1\r\n${ending}`)
      expect([await client.next(), await client.next(), await client.next(), await client.next()]).toEqual([
        matching(/^\$-?1$/),
        '+OK',
        last,
        CLOSED,
      ])
    }
  })

  it('stops running the commands of a client that does not read, and goes on when it does', async () => {
    using other = await clientOf(0)
    using client = await clientOf(0)
    await other.send('SET', 'big', Buffer.alloc(1_000_000))
    expect(await other.send('MGET', ...Array<string>(100).fill('big'))).toMatch(/^-ERR the reply would exceed/)
    let received = 0
    client.socket
      .removeAllListeners('data')
      .on('data', (chunk: Buffer) => (received += chunk.length))
      .pause()
    client.socket.end('GET big\r\nINCR progress\r\n'.repeat(150))
    const progress = async (): Promise<number> => Number(String(await other.send('INCRBY', 'progress', 0)).slice(1))
    await vi.waitFor(async () => expect(await progress()).toBeGreaterThan(20))
    for (let look = 0; look < 30; look++) expect(await progress()).toBeLessThan(100)
    client.socket.resume()
    await client.closed
    expect([await progress(), received > 150_000_000]).toEqual([150, true])
  })
})

describe('as nodes stop', () => {
  /** Sends pipelines of INCR until `isOver`, or until the connection closes. */
  async function count(node: number, key: string, replies: Wire[], isOver: () => boolean): Promise<void> {
    using client = await clientOf(node)
    while (!isOver() && !client.socket.closed)
      replies.push(...(await client.pipeline(...Array<string>(4).fill(`INCR ${key}`))))
  }
  const acknowledged = (replies: readonly Wire[]): Wire[] => replies.filter((reply) => reply[0] === ':')

  it('has answered every command that a draining node ran', async () => {
    const replies: Wire[] = []
    const counting = count(2, 'drained', replies, () => false)
    await vi.waitFor(() => expect(replies.length).toBeGreaterThan(20))
    await Promise.all([cluster.kill(2, 'SIGTERM'), counting])
    await cluster.restart(2)
    using client = await clientOf(0)
    const total = Number(String(await client.send('GET', 'drained')).slice(1))
    const unknown = replies.filter((reply) => String(reply).startsWith('-UNKNOWN')).length
    expect(total).toBeGreaterThanOrEqual(acknowledged(replies).length)
    expect(total).toBeLessThanOrEqual(acknowledged(replies).length + unknown)
  })

  it('counts between the increments acknowledged and those sent when the proposer is killed', async () => {
    const placement = (await (await fetch(`${cluster.urls[0]}/v1/ring/redis-0/hits`)).json()) as {
      preferenceList: string[]
    }
    const victim = cluster.node(placement.preferenceList[0] as string)
    const replies: Wire[] = []
    let goal = Infinity
    const counting = [0, 1, 2].map((node) => count(node, 'hits', replies, () => acknowledged(replies).length >= goal))
    await vi.waitFor(() => expect(replies.length).toBeGreaterThan(100))
    await cluster.kill(victim)
    goal = acknowledged(replies).length + 100
    await Promise.all(counting)
    using client = await clientOf((victim.index + 1) % 3)
    const total = Number(String(await client.send('GET', 'hits')).slice(1))
    expect(new Set(acknowledged(replies)).size).toBe(acknowledged(replies).length)
    expect(total).toBeGreaterThanOrEqual(acknowledged(replies).length)
    // Only an unanswered command, or one whose error says so, may have counted without an acknowledgement.
    expect(total).toBeLessThanOrEqual(replies.filter((reply) => /^(?::|closed|-UNKNOWN)/.test(String(reply))).length)

    client.socket.write(Buffer.concat([encode(['SELECT', 9]), encode(['SET', 'k', 'v'])]))
    expect([await client.next(), await client.next()]).toEqual(['+OK', '+OK'])
    await cluster.kill((victim.index + 2) % 3)
    await client.send('SELECT', 10)
    expect(await client.send('SET', 'k', 'v')).toMatch(new RegExp(`^-TRYAGAIN .*${victim.name}`))
    await client.send('SELECT', 0)
    await vi.waitFor(async () =>
      expect(await client.send('INCR', 'hits')).toMatch(/^-TRYAGAIN no quorum.*nothing was written/),
    )
  })
})
