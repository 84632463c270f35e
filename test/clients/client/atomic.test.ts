// The client, the adapters and the command line in an atomic bucket of a real cluster.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../src/clients/adapters/unstorage.ts'
import { type Bucket, type Client, connect, createClient, LockLostError } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'

const timeout = '120s'
let cluster: TestCluster
let db: Client
let atomic: Bucket<unknown>

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, memory: true, args: ['--partitions', '32', ...SLOW_FAILURE_DETECTION] })
  db = await connect(cluster.urls, { timeout })
  await db.createBucket('atomic', { preset: 'locks' })
  atomic = db.bucket('atomic')
})

afterAll(async () => {
  await db?.close()
  await cluster?.stop()
})

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

/** A client of its own that uses only one node. */
function clientOf(node: number): Client {
  const client = createClient(cluster.node(node % 3).url, { timeout, discover: false })
  onTestFinished(() => client.close())
  return client
}

interface Running {
  readonly process: ChildProcessWithoutNullStreams
  readonly status: Promise<unknown>
  /** Waits until the output matches, and returns the first group. */
  says(pattern: RegExp): Promise<string>
}

function node(...args: string[]): Running {
  const child = spawn(process.execPath, args, { env: { ...WITHOUT_SETTINGS, QUORATE_URL: cluster.urls[0] } })
  onTestFinished(() => void child.kill('SIGKILL'))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  return {
    process: child,
    status: once(child, 'close').then(([status]: unknown[]) => status),
    async says(pattern) {
      await expect.poll(() => output).toMatch(pattern)
      return pattern.exec(output)?.[1] ?? ''
    },
  }
}

const quorate = (...args: string[]): ReturnType<typeof runCli> =>
  runCli(args, { env: { QUORATE_URL: cluster.urls[0], PATH: process.env['PATH'] ?? '' } })

describe('calls', () => {
  test('create is true for exactly one caller', async () => {
    const buckets = range(6).map((at) => clientOf(at).bucket<number>('atomic'))
    for (const key of range(10).map((at) => `name-${at}`)) {
      const results = await Promise.all([...buckets, ...buckets].map((bucket, at) => bucket.create(key, at)))
      expect(results.filter(Boolean)).toHaveLength(1)
      expect(await atomic.get(key)).toBe(results.indexOf(true))
    }
  })

  test('update loses no change of concurrent clients', async () => {
    const counts = await Promise.all(
      range(8).flatMap((at) => {
        const bucket = clientOf(at).bucket<number>('atomic', { timeout: '170s' })
        return range(5).map(() => bucket.update('sum', (sum = 0) => sum + 1))
      }),
    )
    expect(counts.toSorted((a, b) => a - b)).toEqual(range(40).map((at) => at + 1))
  })

  test('increment and update work on one value', async () => {
    const sums = await Promise.all(range(6).map((at) => clientOf(at).bucket('atomic').increment('mixed', 2)))
    expect(sums.toSorted((a, b) => a - b)).toEqual([2, 4, 6, 8, 10, 12])
    expect(await atomic.update('mixed', (sum) => Number(sum) * 2)).toBe(24)
    expect(await quorate('incr', 'atomic', 'mixed')).toMatchObject({ status: 0, stdout: '25\n' })
  })

  test('every write has a revision of its own, also in a batch and after a delete', async () => {
    const results = await Promise.all([...range(5).map((at) => atomic.set('rev', at)), atomic.set('other', 0)])
    const revisions = results.slice(0, 5).map(({ revision }) => revision ?? 0)
    expect(revisions).toEqual(range(5).map((at) => (revisions[0] ?? 0) + at))
    expect(await atomic.getEntry('rev')).toMatchObject({ value: 4, revision: revisions[4] })
    expect([await atomic.touch('rev', '1h'), await atomic.delete('rev'), await atomic.delete('rev')]).toEqual([
      true,
      true,
      false,
    ])
    expect((await atomic.set('rev', 0)).revision).toBeGreaterThan(revisions[4] ?? Infinity)
  })

  test('create and lock refuse other buckets, and work once the bucket is atomic', async () => {
    const later = clientOf(1).bucket('later')
    const refusal = { code: 'bucket-not-atomic', outcome: 'not-applied', message: saying('conflict=siblings') }
    await expect(later.create('key', 1)).rejects.toMatchObject(refusal)
    await expect(later.lock('key')).rejects.toMatchObject(refusal)
    await db.createBucket('later', { conflict: 'atomic' })
    await expect.poll(() => later.create('key', 1)).toBe(true)
  })
})

describe('locks', () => {
  test('holders never overlap, and their fencing tokens grow', async () => {
    const tokens: number[] = []
    let holders = 0
    const work = async (bucket: Bucket<unknown>): Promise<void> => {
      await using lock = await bucket.lock('turns', { ttl: '10m' })
      expect(++holders).toBe(1)
      expect(lock.fencingToken).toBeGreaterThan(tokens.at(-1) ?? 0)
      tokens.push(lock.fencingToken)
      await delay(5)
      holders--
    }
    await Promise.all(range(3).flatMap((at) => Array<Bucket<unknown>>(4).fill(clientOf(at).bucket('atomic')).map(work)))
    expect(tokens).toHaveLength(12)
    expect(await atomic.get('turns')).toBeUndefined()
  })

  test('a wait ends with its timeout, its signal or its client, and closing releases', async () => {
    const [holder, waiter] = [clientOf(0), clientOf(1)]
    const lock = await holder.bucket('atomic').lock('busy', { ttl: '10m' })
    const held = { code: 'lock-held', outcome: 'not-applied', message: saying(`process ${process.pid}`) }
    await expect(atomic.lock('busy', { timeout: 0 })).rejects.toMatchObject(held)
    await expect(atomic.lock('busy', { timeout: 300 })).rejects.toMatchObject({ name: 'TimeoutError' })
    await expect(atomic.lock('busy', { signal: AbortSignal.timeout(100) })).rejects.toMatchObject({ code: 'aborted' })
    await Promise.all([
      expect(waiter.bucket('atomic').lock('busy')).rejects.toMatchObject({ code: 'closed' }),
      waiter.close(),
    ])
    await holder.close()
    expect(lock.signal.reason).toMatchObject({ code: 'lock-released' })
    expect(await (await atomic.lock('busy', { ttl: '10m' })).release()).toBe(true)
  })

  test('a holder that is paused past its TTL loses the lock to a greater token, and cannot release it', async () => {
    const program = `
      const { connect } = await import(${JSON.stringify(new URL('../../../src/clients/client/index.ts', import.meta.url))})
      const db = await connect(process.env.QUORATE_URL, { timeout: '120s' })
      const lock = await db.bucket('atomic').lock('paused', { ttl: '2s' })
      const lost = new Promise((resolve) => lock.signal.addEventListener('abort', resolve))
      console.log('token', lock.fencingToken)
      await new Promise((resolve) => process.stdin.once('data', resolve))
      if (!lock.signal.aborted) await lost
      console.log(lock.signal.reason.code, 'released', await lock.release())`
    const first = node('--input-type=module', '-e', program)
    const token = Number(await first.says(/token (\d+)\n/))
    first.process.kill('SIGSTOP')
    await using second = await atomic.lock('paused', { ttl: '10m' })
    expect(second.fencingToken).toBeGreaterThan(token)
    first.process.kill('SIGCONT')
    first.process.stdin.write('go on')
    await first.says(/lock-lost released false/)
    expect((await atomic.getEntry('paused')).revision).toBe(second.fencingToken)
  })

  test('a lock renews itself, and notices that its key was taken', async () => {
    const lock = await atomic.lock('renewed', { ttl: '9s' })
    await expect.poll(async () => (await atomic.getEntry('renewed')).revision).toBeGreaterThan(lock.fencingToken)
    await atomic.set('renewed', 'taken')
    await expect.poll((): unknown => lock.signal.reason).toBeInstanceOf(LockLostError)
    expect(await lock.release()).toBe(false)
    expect(await atomic.getEntry('renewed')).toMatchObject({ value: 'taken', expiresAt: null })
  })
})

describe('quorate lock', () => {
  const lock = (key: string, ttl: string, script: string, ...flags: string[]): Running =>
    node(MAIN, 'lock', 'atomic', key, '--ttl', ttl, ...flags, '--', 'sh', '-c', script)

  test('passes the token, signals and the exit status, and releases the lock', async () => {
    const script = 'trap "exit 7" TERM; echo "token $QUORATE_FENCING_TOKEN"; while :; do sleep 1; done'
    const running = lock('cli', '10m', script)
    const token = Number(await running.says(/token (\d+)\n/))
    expect((await atomic.getEntry('cli')).revision).toBe(token)
    const refused = await quorate('lock', 'atomic', 'cli', '--timeout', '0', '--', 'true')
    expect(refused).toMatchObject({ status: 1, stderr: saying('lock-held') })
    running.process.kill('SIGTERM')
    expect(await running.status).toBe(7)
    expect(await atomic.get('cli')).toBeUndefined()
  })

  test('stops the command and its children when the lock is lost, even if they ignore SIGTERM', async () => {
    const running = lock('cli-lost', '3s', 'trap "" TERM; sleep 600 & echo started; wait', '--kill-after', '100ms')
    await running.says(/started|was lost/)
    await atomic.delete('cli-lost')
    // The status arrives once every process has closed the output pipes.
    expect(await running.status).toBe(1)
    await running.says(/was lost.*stopping the command/s)
  })

  test('says why it cannot run the command', async () => {
    expect(await quorate('lock', 'atomic', 'k', '--', 'no-such-program')).toMatchObject({ status: 127 })
    expect(await atomic.get('k')).toBeUndefined()
    expect(await quorate('lock', 'plain', 'k', '--', 'true')).toMatchObject({
      status: 1,
      stderr: saying('atomic bucket'),
    })
    for (const [ttl, warning] of [
      ['30000', /^[^\n]*"30000ms"[^\n]*\n$/],
      ['1h', /^$/],
    ] as const)
      expect((await quorate('lock', 'atomic', 'k', '--ttl', ttl, '--', 'true')).stderr).toMatch(warning)
    expect(await quorate('lock', 'atomic', 'k', '--ttl', '0', '--', 'true')).toMatchObject({ status: 2 })
    expect(await quorate('lock', 'atomic', 'k')).toMatchObject({ status: 2 })
  })
})

test('export and import, and backup and restore, keep an atomic bucket', async () => {
  await db.createBucket('saved', { conflict: 'atomic' })
  const saved = db.bucket('saved', { codec: 'bytes' })
  await saved.set('binary', Buffer.of(0, 255), { meta: { owner: 'zoë' }, expiresAt: Date.now() + 86_400_000 })
  await db.request('POST', '/v1/kv/saved/count/increment', { body: '{"by": 41}' })
  await saved.set('deleted', Buffer.of(1))
  await saved.delete('deleted')
  const contents = async (): Promise<unknown[]> =>
    (await Array.fromAsync(saved.entries()))
      .toSorted((a, b) => a.key.localeCompare(b.key))
      .map(({ key, value, meta, expiresAt, siblings }) => [key, value, meta, expiresAt, siblings[0]?.contentType])
  const before = await contents()
  expect(before).toHaveLength(2)
  const [lines, backup] = [join(cluster.directory, 'saved.jsonl'), join(cluster.directory, 'saved.backup')]
  const succeeds = async (...args: string[]): Promise<void> =>
    expect(await quorate(...args)).toMatchObject({ status: 0 })
  await succeeds('export', '--bucket', 'saved', lines)
  await succeeds('backup', backup)

  await saved.set('count', Buffer.from('0'))
  await saved.delete('binary')
  await succeeds('import', '--bucket', 'saved', lines)
  expect(await contents()).toEqual(before)

  const { revision } = await saved.getEntry('count')
  await db.deleteBucket('saved')
  await succeeds('restore', backup)
  expect(await contents()).toEqual(before)
  expect((await saved.getEntry('count')).revision).toBeGreaterThan(revision ?? Infinity)
  expect((await db.request('POST', '/v1/kv/saved/count/increment')).json()).toEqual({ value: 42 })
})

test('Keyv and unstorage work in an atomic bucket, and the session store refuses it', async () => {
  await db.createBucket('adapted', { conflict: 'atomic' })
  const options = { client: db, bucket: 'adapted' }
  const keyv = new Keyv({ store: new KeyvQuorate(options) })
  await keyv.set('a', { n: 1 }, 3_600_000)
  expect([await keyv.get('a'), await keyv.delete('a'), await keyv.delete('a')]).toEqual([{ n: 1 }, true, false])
  const storage = createStorage({ driver: quorateDriver(options) })
  await storage.setItem('x:y', { n: 2 })
  expect([await storage.getItem('x:y'), await storage.getKeys()]).toEqual([{ n: 2 }, ['x:y']])
  await storage.clear()
  expect(await storage.getKeys()).toEqual([])
  const store = new QuorateStore(options)
  await expect(promisify(store.get.bind(store))('id')).rejects.toThrow(
    /conflict setting is atomic.*use a siblings bucket/,
  )
})
