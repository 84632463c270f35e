// `--new-buckets` on real processes: over HTTP, and through the client, the adapters, the transfers and the Redis port.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectSocket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import { type Client, connect, type Method } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-new-buckets-'))
const authFile = join(directory, 'auth.json')
const resources = new AsyncDisposableStack()
const timeout = '60s'
let adminToken: string
let writeToken: string

interface Site {
  readonly cluster: TestCluster
  readonly admin: Client
  /** Its token has only `write:*`. */
  readonly app: Client
}

async function start(policy: string, nodes: number): Promise<Site> {
  const common = ['--partitions', '8', '--auth-file', authFile, '--new-buckets', policy, ...SLOW_FAILURE_DETECTION]
  const args = ({ sparePort }: { sparePort: number }): string[] => [...common, '--resp-port', String(sparePort)]
  const cluster = resources.use(await startCluster({ nodes, args, token: adminToken }))
  const open = async (token: string): Promise<Client> => resources.use(await connect(cluster.urls, { token, timeout }))
  return { cluster, admin: await open(adminToken), app: await open(writeToken) }
}

let lww: Site
let atomic: Site
let refuse: Site

beforeAll(async () => {
  const create = async (name: string, scope: string): Promise<string> =>
    (await runCli(['token', 'create', '--auth-file', authFile, '--name', name, '--scope', scope])).stdout.trim()
  adminToken = await create('ops', 'admin')
  writeToken = await create('app', 'write:*')
  ;[lww, atomic, refuse] = await Promise.all([start('lww', 1), start('atomic', 3), start('refuse', 1)])
})
afterAll(() => resources.disposeAsync().finally(() => rmSync(directory, { recursive: true })))

async function ask({ app }: Site, method: Method, path: string, body?: object, expects?: string): Promise<object> {
  const headers = { 'quorate-expect-conflict': expects, 'quorate-timeout': '30s' }
  const response = await app.request(method, `/v1${path}`, { headers, body: body && JSON.stringify(body) })
  return { ...(response.body.length > 0 && (response.json() as object)), status: response.status }
}

const modeOf = async ({ admin }: Site, bucket: string): Promise<string | undefined> =>
  (await admin.listBuckets({ all: true })).find(({ name }) => name === bucket)?.settings.conflict

const cli = ({ cluster }: Site, token: string, ...words: string[]): Promise<Ran> =>
  runCli([...words, '--url', cluster.urls[0], '--token', token])

describe('over HTTP', () => {
  test('under lww, a plain PUT overwrites, also in a batch', async () => {
    for (const n of [1, 2]) await ask(lww, 'PUT', '/kv/plain/k', { n })
    expect(await ask(lww, 'GET', '/kv/plain/k')).toEqual({ status: 200, n: 2 })
    const ops = ['a', 'b', 'c', 'a'].map((key, json) => ({ op: 'put', bucket: 'batched', key, json }))
    const { results } = (await ask(lww, 'POST', '/batch', { ops })) as { results: { status: number }[] }
    expect(results.map(({ status }) => status < 300)).toEqual([true, true, true, true])
    expect([await modeOf(lww, 'batched'), await lww.app.bucket('batched').get('a')]).toEqual(['lww', 3])
  })

  test('reads, and writes that the mode would refuse, create nothing', async () => {
    expect(await ask(lww, 'GET', '/kv/untouched/k')).toMatchObject({ code: 'not-found' })
    expect(await ask(lww, 'POST', '/kv/untouched/k/increment')).toMatchObject({ code: 'increment-unsupported' })
    expect(await ask(lww, 'POST', '/kv/untouched/k/update', { add: ['a'] })).toMatchObject({ status: 409 })
    for (const mode of ['siblings', 'atomic'])
      expect(await ask(lww, 'PUT', '/kv/untouched/k', {}, mode)).toMatchObject({ status: 409, configured: false })
    expect(await modeOf(lww, 'untouched')).toBeUndefined()
  })

  test('a write that expects the mode creates a new bucket, but not a deleted one', async () => {
    expect(await ask(lww, 'PUT', '/kv/expected/k', {}, 'lww')).toMatchObject({ status: 201 })
    await lww.admin.deleteBucket('expected')
    expect(await ask(lww, 'PUT', '/kv/expected/k', {}, 'lww')).toMatchObject({ code: 'wrong-bucket-mode' })
    expect(await ask(lww, 'DELETE', '/kv/expected/k')).toMatchObject({ status: 204 })
    expect(await modeOf(lww, 'expected')).toBe('lww')
  })

  test('under refuse, every write names the command that creates the bucket', async () => {
    const refusal = (mode: string): object => ({
      status: 404,
      code: 'no-such-bucket',
      detail: saying(new RegExp(`: quorate bucket typo conflict=${mode}$`)),
    })
    for (const [mode, method, path, body] of [
      ['lww', 'PUT', '/kv/typo/k', {}],
      ['lww', 'DELETE', '/kv/typo/k'],
      ['lww', 'POST', '/kv/typo/k/touch?ttl=5'],
      ['atomic', 'POST', '/kv/typo/k/increment'],
      ['atomic', 'POST', '/transactions/typo', { ops: [{ op: 'delete', key: 'k' }] }],
      ['set', 'POST', '/kv/typo/k/update', { add: ['a'] }],
      ['map', 'POST', '/kv/typo/k/update', { set: { a: 1 } }],
    ] as const)
      expect(await ask(refuse, method, path, body)).toMatchObject(refusal(mode))
    const ops = ['put', 'put', 'get'].map((op, at) => ({ op, bucket: 'typo', key: `k${at}`, text: 'v' }))
    const results = [refusal('lww'), refusal('lww'), { code: 'not-found' }]
    expect(await ask(refuse, 'POST', '/batch', { ops })).toMatchObject({ results })
    await expect(refuse.app.bucket('typo').touch('k', 5)).rejects.toMatchObject({ code: 'no-such-bucket' })
    await expect(refuse.app.bucket('typo').create('k', 1)).rejects.toThrow(/'typo' is not configured/)
    expect(await modeOf(refuse, 'typo')).toBeUndefined()
    expect(await cli(refuse, adminToken, 'bucket', 'typo', 'conflict=lww')).toMatchObject({ status: 0 })
    expect(await ask(refuse, 'PUT', '/kv/typo/k', {})).toMatchObject({ status: 201 })
  })

  test('no write in flight brings a deleted bucket back', async () => {
    await refuse.admin.createBucket('busy')
    const write = async (key: number): Promise<void> => {
      for (;;) if ('code' in (await ask(refuse, 'PUT', `/kv/busy/${key}`, {}))) return
    }
    await Promise.all([...[1, 2, 3, 4, 5, 6].map(write), refuse.admin.deleteBucket('busy')])
    expect(await modeOf(refuse, 'busy')).toBeUndefined()
  })
})

test('the playground of the console keeps its siblings', async () => {
  for (const site of [lww, refuse]) {
    for (const n of [1, 2]) await ask(site, 'PUT', '/kv/playground/k', { n })
    expect(await ask(site, 'GET', '/kv/playground/k')).toMatchObject({ status: 300 })
  }
})

test('the Redis port creates its databases under refuse', async () => {
  const socket = connectSocket(refuse.cluster.node(0).sparePort, '127.0.0.1')
  socket.write(`AUTH ${writeToken}\r\nSELECT 3\r\nINCR n\r\nQUIT\r\n`)
  expect((await socket.toArray()).join('')).toBe('+OK\r\n+OK\r\n:1\r\n+OK\r\n')
})

describe('an adapter', () => {
  test('without admin works in the bucket that its first write creates', async () => {
    const keyv = new KeyvQuorate({ client: lww.app, bucket: 'unprivileged' })
    await keyv.set('k', 'v')
    expect([await keyv.get('k'), await modeOf(lww, 'unprivileged')]).toEqual(['v', 'lww'])
  })

  test.for(['lww', 'siblings'] as const)('creates its deleted %s bucket again with its settings', async (conflict) => {
    for (const { admin } of [lww, refuse]) {
      const bucket = `adapted-${conflict}`
      const keyv = new KeyvQuorate({ client: admin, bucket, settings: { conflict, ttl: '1h' } })
      await keyv.set('k', 1)
      await admin.deleteBucket(bucket)
      await keyv.set('k', 2)
      expect(await admin.bucketSettings(bucket)).toMatchObject({ conflict, ttlSeconds: 3600 })
    }
  })
})

describe('transfers', () => {
  test('an import follows the policy', async () => {
    const file = join(directory, 'items.jsonl')
    writeFileSync(file, '{"id":"a","n":1}\n{"id":"a","n":2}\n')
    const line = ['import', file, '--bucket', 'imported', '--key-field', 'id']
    expect(await cli(lww, writeToken, ...line)).toMatchObject({ status: 1, stderr: saying('keeps only one') })
    expect((await lww.app.bucket('imported').getEntry('a')).siblings).toMatchObject([{ value: { n: 1 } }])
    const refused = { status: 1, stderr: saying(/quorate bucket imported conflict=lww/) }
    expect(await cli(refuse, writeToken, ...line)).toMatchObject(refused)
  })

  test('a restore keeps the siblings of a bucket that had no settings', async () => {
    await using plain = await startCluster({ nodes: 1, args: ['--partitions', '8'] })
    for (const body of ['1', '2']) await fetch(`${plain.urls[0]}/v1/kv/legacy/k`, { method: 'PUT', body })
    const file = join(directory, 'backup.jsonl')
    expect(await runCli(['backup', file, '--url', plain.urls[0]])).toMatchObject({ status: 0 })
    for (const site of [lww, refuse]) {
      expect(await cli(site, adminToken, 'restore', file)).toMatchObject({ status: 0 })
      expect((await site.app.bucket('legacy').getEntry('k')).siblings).toHaveLength(2)
    }
  })

  test('a mirror stores its cursor under every policy', async () => {
    const mirror = async (from: Site, to: Site, bucket: string, token: string, ...more: string[]): Promise<void> => {
      await from.admin.createBucket(bucket, { changesSeconds: '1h' })
      await to.admin.createBucket(bucket, { standby: true })
      await from.app.bucket(bucket).set('k', 1)
      const sides = ['--from', from.cluster.urls[0], '--to', to.cluster.urls[0], '--from-token', writeToken]
      const ran = await runCli(['mirror', ...sides, '--to-token', token, '--bucket', bucket, '--once', ...more])
      expect([ran, await to.app.bucket(bucket).get('k')]).toMatchObject([{ status: 0 }, 1])
    }
    await mirror(lww, refuse, 'first', writeToken)
    await mirror(lww, refuse, 'second', adminToken, '--cursor-bucket', 'cursors')
    await mirror(lww, atomic, 'third', writeToken, '--cursor-bucket', 'cursors')
  })
})

describe('under atomic', () => {
  async function countTo60(bucket: string): Promise<void> {
    const count = async (url: string): Promise<void> => {
      await using db = await connect(url, { token: writeToken, timeout, discover: false })
      for (let n = 0; n < 60 / urls.length; n++) await db.bucket<number>(bucket).update('n', (sum = 0) => sum + 1)
    }
    const urls = atomic.cluster.nodes.filter(({ running }) => running).map(({ url }) => url)
    await Promise.all(urls.map(count))
    expect(await atomic.app.bucket(bucket).get('n')).toBe(60)
  }

  test('create, lock and increment may be the first call', async () => {
    const creators = [atomic.app, atomic.admin].map((db) => db.bucket('names').create('k', 1))
    expect((await Promise.all(creators)).filter(Boolean)).toHaveLength(1)
    expect(await (await atomic.app.bucket('locks').lock('k')).release()).toBe(true)
    expect(await atomic.app.bucket('sums').increment('k', 2)).toBe(2)
  })

  test('concurrent updates of a new bucket lose nothing, also with a member dead', async () => {
    using warn = vi.spyOn(process, 'emitWarning')
    await countTo60('counted')
    await atomic.cluster.kill(2)
    await countTo60('counted-by-two')
    expect(warn).not.toHaveBeenCalled()
  })
})
