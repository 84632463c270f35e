// `quorate import redis://…` from real Redis servers into a real node. `QUORATE_IMPORT_KEYS` sets the number of keys.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { TestCluster } from '../../src/testing/index.ts'
import { reservePorts } from '../../src/testing/port-blocks.ts'
import { issue, newAuthority } from '../certificates.ts'
import { type Ran, runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { configure, startRespCluster } from '../resp/cluster.ts'
import { RawClient, scanAll, type Wire, type Word } from '../resp/raw-client.ts'
import { probe, TOOLS_ENV } from '../resp/tools.ts'
import { servedNode } from '../transfer/served-node.ts'

const KEYS = Number(process.env['QUORATE_IMPORT_KEYS'] ?? 2500)
const VALUE_BYTES_MAX = 100_000
const binary = (text: string): Buffer => Buffer.from(text, 'latin1')

let cluster: TestCluster

async function clientAt(port: number, database = 0): Promise<RawClient> {
  const client = await vi.waitFor(() => RawClient.connect(port), { timeout: 60_000 })
  onTestFinished(() => void client.socket.destroy())
  if (database > 0) await client.send('SELECT', database)
  return client
}

/** `flagsOf` gets a second free port. */
async function startRedis(flagsOf: (sparePort: number) => Word[] = () => [], database = 0) {
  const { port, sparePort, release } = await reservePorts()
  const directory = scratchDirectory()
  const flags = ['--port', port, '--bind', '127.0.0.1', '--save', '', '--dir', directory, ...flagsOf(sparePort)]
  const child = spawn('redis-server', flags.map(String), { env: TOOLS_ENV, stdio: 'ignore' })
  const exited = once(child, 'exit')
  const stop = (): Promise<unknown> => (child.kill('SIGKILL'), exited)
  onTestFinished(() => stop().then(release))
  const client = await clientAt(port, database)
  return { port, sparePort, directory, client, stop, url: `redis://127.0.0.1:${port}/${database}` }
}

const ours = (database: number): Promise<RawClient> => clientAt(cluster.node(0).sparePort, database)
const runImport = (source: string, ...flags: string[]): Promise<Ran> =>
  runCli(['import', source, '--url', cluster.node(0).url, ...flags])

/** Awaits `before` for everything that the import sends. If that returns false, the connection is cut instead. */
async function proxyTo(port: number, before: (text: string) => Promise<unknown>): Promise<string> {
  const server = createServer((client) => {
    const target = connect(port, '127.0.0.1').on('error', () => client.destroy())
    target.pipe(client)
    const forward = async (): Promise<void> => {
      for await (const chunk of client) {
        if ((await before(String(chunk))) === false) return
        target.write(chunk as Buffer)
      }
    }
    void forward()
      .catch(() => {})
      .then(() => target.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** The commands that create a key, and the one that reads it. */
function sample(at: number): { readonly key: Buffer; readonly writes: Word[][]; readonly read: Word[] } {
  const key = binary(at % 7 === 0 ? `\xac\xed\0${at}` : `key/${at} \xc3\xa9`)
  const text = at % 3 === 0 ? binary(`\xff\r\n${at}`) : 'v'.repeat(at % 200)
  const [write, read] = [
    [
      ['SET', key, text],
      ['GET', key],
    ],
    [
      ['HSET', key, 'name', text, text, at],
      ['HGETALL', key],
    ],
    [
      ['SADD', key, text, at, 'z'],
      ['SMEMBERS', key],
    ],
    [
      ['ZADD', key, at / 3, text, '-inf', 'low', 'inf', 'high', '1e17', 'far'],
      ['ZRANGE', key, 0, -1, 'WITHSCORES'],
    ],
  ][at % 4] as [Word[], Word[]]
  return { key, writes: at % 5 < 2 ? [write, ['PEXPIRE', key, 3_600_000 + at]] : [write], read }
}

async function inPipelines(client: RawClient, commands: Word[][]): Promise<Wire[]> {
  const replies: Wire[] = []
  for (let at = 0; at < commands.length; at += 1000)
    replies.push(...(await client.pipeline(...commands.slice(at, at + 1000))))
  return replies
}

describe.skipIf(probe('redis-server', '--version') === null)('with redis-server', { timeout: 300_000 }, () => {
  beforeAll(async () => {
    cluster = await startRespCluster(1, ['--resp-databases', '1=mapped', '--value-bytes-max', String(VALUE_BYTES_MAX)])
  }, 120_000)
  afterAll(() => cluster.stop())

  test('keeps values and expiry times, changes nothing in the source, and writes nothing twice', async () => {
    const { client, url } = await startRedis(() => ['--enable-debug-command', 'local'], 1)
    const samples = Array.from({ length: KEYS }, (_, at) => sample(at))
    await inPipelines(
      client,
      samples.flatMap(({ writes }) => writes),
    )
    const stateOfSource = async (): Promise<unknown> => [
      await client.send('DEBUG', 'DIGEST'),
      /rdb_changes_since_last_save:\d+/.exec(String(await client.send('INFO', 'persistence')))?.[0],
    ]
    const before = await stateOfSource()
    const { status, stdout, stderr } = await runImport(url, '--json', '--quiet')
    expect([status, stderr]).toEqual([0, ''])
    expect(JSON.parse(stdout)).toMatchObject({ bucket: 'mapped', created: KEYS, skipped: 0, types: { zset: KEYS / 4 } })
    expect(await stateOfSource()).toEqual(before)

    const reads = samples.flatMap(({ key, read }) => [read, ['PEXPIRETIME', key]])
    const contentsOf = async (one: RawClient): Promise<Wire[]> =>
      (await inPipelines(one, reads)).map((reply, at) =>
        Array.isArray(reply) && reads[at]?.[0] !== 'ZRANGE' ? reply.map(String).sort() : reply,
      )
    expect(await contentsOf(await ours(1))).toEqual(await contentsOf(client))
    expect(JSON.parse((await runImport(url, '--json')).stdout)).toMatchObject({ unchanged: KEYS })
  })

  test('a dry run and an import name what does not fit, and only the import writes', async () => {
    const { client, url } = await startRedis(() => [], 2)
    const members = Array.from({ length: VALUE_BYTES_MAX / 2 }, (_, at) => at)
    await client.pipeline(
      ['SET', 'fits', Buffer.alloc(VALUE_BYTES_MAX)],
      'PEXPIREAT fits 9000000000000000000',
      ['RPUSH', binary('list\x1b\xff'), 'a'],
      ['SET', 'long', Buffer.alloc(VALUE_BYTES_MAX + 1)],
      ['SADD', 'many', ...members],
      ['HSET', 'wide', 'a', Buffer.alloc(10 * VALUE_BYTES_MAX)],
      ['HSET', 'escaped', 'a', Buffer.alloc(VALUE_BYTES_MAX / 2)],
      ['SET', '', 'a'],
      'CLIENT GETNAME',
      'CLIENT LIST',
    )
    const sizes = `the value would have over ${VALUE_BYTES_MAX} bytes`
    const skips = {
      'Quorate lacks the type list': { count: 1, keys: ['list\\x1b\\xff'] },
      [sizes]: { count: 4, keys: expect.arrayContaining(['long', 'many', 'wide', 'escaped']) as unknown },
    }
    for (const _ of ['first', 'after its own commands']) {
      const report = JSON.parse((await runImport(url, '--dry-run', '--json')).stdout) as Record<string, unknown>
      expect(report).toMatchObject({ bucket: 'redis-2', keys: 1, skipped: 6, skips })
      expect(report['unsupportedCommands']).toEqual({ rpush: 1, 'client|list': 1 })
    }
    expect(await (await fetch(`${cluster.urls[0]}/v1/buckets`)).text()).not.toContain('redis-2')
    expect(await runImport(url)).toEqual({
      status: 1,
      stdout: saying(/^1 of 7 items imported into redis-2.*4 keys skipped: the value/s),
      stderr: saying(`key "wide" is skipped: ${sizes}`),
    })
    expect(await (await ours(2)).pipeline('KEYS *', 'TTL fits')).toEqual([['*1', '$fits'], saying(/^:315\d{7}$/)])
    // Only the hash whose size shows in its JSON was read, once in each run.
    expect(await client.send('INFO', 'commandstats')).toMatch(/^(?!.*smembers).*hgetall:calls=3,/s)
  })

  test('a user who may only read can import, and no message shows a password', async () => {
    const { client, port } = await startRedis()
    await client.pipeline(
      'SET a:1 x PX 3600000',
      'SET b:1 x',
      ['HSET', 'a:wide', 'a', Buffer.alloc(10 * VALUE_BYTES_MAX)],
      'ACL SETUSER reader on >s3cret/# ~* +@read -memory -pexpiretime',
      'CONFIG SET requirepass s3cret',
    )
    const host = `127.0.0.1:${port}`
    expect(await runImport(`redis://reader:s3cret%2F%23@${host}`, '--bucket', 'redis-3', '--match', 'a:*')).toEqual({
      status: 1,
      stdout: saying('1 of 2 items imported'),
      stderr: saying('"a:wide" is skipped'),
    })
    expect(await (await ours(3)).pipeline('KEYS *', 'TTL a:1')).toEqual([['*1', '$a:1'], saying(/^:3[56]\d\d$/)])
    const { port: unused, release } = await reservePorts()
    onTestFinished(release)
    const withoutNode = ['import', `redis://${host}`, '--dry-run', '--url', `127.0.0.1:${unused}`]
    expect(await runCli(withoutNode, { env: { REDISCLI_AUTH: 's3cret' } })).toEqual({
      status: 0,
      stdout: saying(/^2 keys.*lacks: acl\|setuser \(1 call\), config\|set \(1 call\)/s),
      stderr: saying('default limits are assumed'),
    })
    for (const [status, message, ...words] of [
      [1, 'needs a password', `redis://${host}`],
      [1, 'refused the login', `redis://:s3cret2@${host}`],
      [1, 'refused SELECT', `redis://s3cret@${host}/99`],
      [1, 'connection refused', `redis://:s3cret@127.0.0.1:${unused}`],
      [1, 'cannot connect', `redis://:s3cret@127.0.0.1:${new URL(cluster.node(0).url).port}`],
      [2, 'must have the form', `redis://reader:s3cret/#@${host}`],
      [2, 'cannot read', `reddis://:s3cret@${host}`],
      [2, 'too many arguments', 'from', `redis://:s3cret@${host}`],
      [2, '--format applies only to files', `redis://:s3cret@${host}`, '--format', 'csv'],
    ] as const) {
      const ran = await runImport(...(words as [string]))
      expect(ran).toEqual({ status, stdout: '', stderr: saying(message) })
      expect(ran.stderr).not.toContain('s3cret')
    }
  })

  test('follows keys that vanish or change their type, and replaces a lost connection', async () => {
    const { client, port } = await startRedis(() => [], 4)
    await client.pipeline('MSET early 1 late 1 turns 1', 'HSET fields a 1')
    const steps = new Map<string, () => Promise<unknown>>([
      ['TYPE', () => client.send('DEL', 'early')],
      ['STRLEN', () => Promise.resolve(false)],
      ['HGETALL', () => client.pipeline('DEL late turns', 'SADD turns a', 'SET fields 2')],
    ])
    const host = await proxyTo(port, async (text) => {
      for (const [name, step] of steps) if (text.includes(name) && steps.delete(name)) return step()
      return true
    })
    expect(JSON.parse((await runImport(`redis://${host}/4`, '--json')).stdout)).toMatchObject({
      stored: 2,
      vanished: 2,
    })
    expect(await (await ours(4)).pipeline('SMEMBERS turns', 'GET fields')).toEqual([['*1', '$a'], '$2'])
  })

  test('keeps what it has read when the source dies, and says so', async () => {
    const { client, port, stop } = await startRedis(() => [], 5)
    await client.send('MSET', ...Array.from({ length: 3000 }, (_, at) => [at, at]).flat())
    let pages = 0
    const host = await proxyTo(port, async (text) => !text.includes('SCAN') || ++pages < 2 || !(await stop()))
    expect(await runImport(`redis://${host}/5`)).toEqual({
      status: 1,
      stdout: saying(/^(10\d\d) of \1 items imported/),
      stderr: saying(/connection to the Redis at .* was lost.*run it again/s),
    })
  })

  test('reads every primary of a cluster', async () => {
    const start = () => startRedis((busPort) => ['--cluster-enabled', 'yes', '--cluster-port', busPort])
    const [one, two] = await Promise.all([start(), start()])
    await one.client.pipeline('CLUSTER ADDSLOTSRANGE 0 8191', `CLUSTER MEET 127.0.0.1 ${two.port} ${two.sparePort}`)
    await two.client.send('CLUSTER', 'ADDSLOTSRANGE', 8192, 16383)
    await expect.poll(() => one.client.send('SET', 'b', 1), { timeout: 60_000 }).toBe('+OK')
    await expect.poll(() => two.client.send('SET', 'a', 1), { timeout: 60_000 }).toBe('+OK')
    expect(await runImport(one.url, '--bucket', 'redis-6')).toMatchObject({ status: 0, stderr: saying('2 primaries') })
    expect(await scanAll([await ours(6)])).toEqual(['a', 'b'])
  })

  test('verifies the certificate of a source with TLS', async () => {
    const [authority, directory] = [await newAuthority(), scratchDirectory()]
    const path = (name: string): string => join(directory, name)
    for (const [name, text] of Object.entries({ ...(await issue(authority)), ca: authority.cert }))
      writeFileSync(path(name), text)
    const files = ['--tls-cert-file', path('cert'), '--tls-key-file', path('key'), '--tls-auth-clients', 'no']
    const { client, sparePort } = await startRedis((tlsPort) => ['--tls-port', tlsPort, ...files])
    await client.send('SET', 'k', 'v')
    const url = `rediss://127.0.0.1:${sparePort}`
    expect(await runImport(url)).toMatchObject({ status: 1, stderr: saying(/certificate.*--tls-ca/) })
    expect(await runImport(url, '--tls-ca', path('ca'))).toMatchObject({ status: 0 })
    expect(await (await ours(0)).send('GET', 'k')).toBe('$v')
  })

  test('refuses a bucket that cannot be a database, and explains an RDB file', async () => {
    const { client, url, directory } = await startRedis()
    await client.pipeline('SET k v', 'SAVE')
    await configure(cluster, 'carts', { conflict: 'siblings' })
    expect(await runImport(url, '--bucket', 'carts')).toMatchObject({ status: 1, stderr: saying('conflict=siblings') })
    for (const flags of [[], ['--bucket', 'b'], ['--dry-run']])
      expect(await runImport(join(directory, 'dump.rdb'), ...flags)).toMatchObject({
        status: 2,
        stderr: saying(/RDB.*redis-server.*quorate import redis:/),
      })
  })

  test('warns if no Redis client can reach the bucket', async () => {
    const { client, url } = await startRedis()
    await client.send('SET', 'k', 'v')
    expect(await runImport(url, '--bucket', 'aside')).toMatchObject({
      status: 0,
      stderr: saying(/aside\S* is not a Redis database.*--resp-databases/),
    })
  })

  test('a binary key survives a backup and the mirror', async () => {
    const client = await ours(7)
    await client.send('SET', binary('\xff\0/'), 'kept')
    const [from, file, { url: to }] = [cluster.node(0).url, join(scratchDirectory(), 'backup'), await servedNode()]
    await runCli(['backup', file, '--bucket', 'redis-7', '--url', from])
    await client.send('FLUSHDB')
    await runCli(['restore', file, '--url', from])
    expect(await client.pipeline('KEYS *', ['GET', binary('\xff\0/')])).toEqual([['*1', '$\xff\0/'], '$kept'])
    await configure(cluster, 'redis-7', { changesSeconds: 60 })
    expect(await runCli(['mirror', '--from', from, '--to', to, '--bucket', 'redis-7', '--once'])).toMatchObject({
      status: 0,
    })
    expect(await (await fetch(`${to}/v1/kv/redis-7/%EF%B7%90quorate:redis-binary:_wAv`)).text()).toBe('kept')
  })
})
