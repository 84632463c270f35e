// `quorate import redis://…` from real Redis servers into a real node. `QUORATE_IMPORT_KEYS` sets the number of keys.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { reservePorts } from '../../../src/tools/testing/port-blocks.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { configure, startRespCluster } from '../../server/resp/cluster.ts'
import { RawClient, scanAll, type Wire, type Word } from '../../../scripts/harness/raw-redis-client.ts'
import { probe, TOOLS_ENV } from '../../../scripts/harness/redis-tools.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

const KEYS = Number(process.env['QUORATE_IMPORT_KEYS'] ?? 2500)
const VALUE_BYTES_MAX = 100_000
/** A user with the least rights that an import needs. */
const READER = 'ACL SETUSER reader on >s3cret ~* +@read +select'
/** For imports whose keys no test looks at. */
const SCRATCH = ['--bucket', 'redis-9']
const binary = (text: string): Buffer => Buffer.from(text, 'latin1')

let cluster: TestCluster

async function clientAt(port: number, database = 0): Promise<RawClient> {
  const client = await vi.waitFor(() => RawClient.connect(port))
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

/** Awaits `action` before the import's first SCAN. */
function proxyBeforeScan(port: number, action: () => Promise<unknown>): Promise<string> {
  let acting: Promise<unknown> | undefined
  return proxyTo(port, async (text) => {
    if (text.includes('SCAN')) await (acting ??= action())
  })
}

type IssueOptions = Parameters<typeof issue>[1]

function forName(name: string): IssueOptions {
  return { extensions: [{ name: 'subjectAltName', altNames: [{ type: 2, value: name }] }] }
}

/** One certificate of a new authority, with the flags that let a Redis serve it, and an import trust or present it. */
async function certificateFiles(options: IssueOptions) {
  const authority = await newAuthority()
  const { cert, key } = await issue(authority, options)
  const directory = scratchDirectory()
  const path = (name: string): string => join(directory, name)
  for (const [name, text] of Object.entries({ cert, key, both: `${key}\n${cert}`, ca: authority.cert }))
    writeFileSync(path(name), text)
  const files = ['--tls-cert-file', path('cert'), '--tls-key-file', path('key'), '--tls-ca-cert-file', path('ca')]
  return {
    path,
    serving: (tlsPort: number): Word[] => ['--tls-port', tlsPort, ...files],
    trusting: ['--tls-ca', path('ca')],
    presenting: ['--source-tls-cert', path('cert'), '--source-tls-key', path('key')],
  }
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

describe.skipIf(probe('redis-server', '--version') === null)('with redis-server', () => {
  beforeAll(async () => {
    cluster = await startRespCluster(1, ['--resp-databases', '1=mapped', '--value-bytes-max', String(VALUE_BYTES_MAX)])
  })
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
    const differences = { 'an expiry beyond 100 years, which is shortened to that': { count: 1, keys: ['fits'] } }
    for (const _ of ['first', 'after its own commands']) {
      const report = JSON.parse((await runImport(url, '--dry-run', '--json')).stdout) as Record<string, unknown>
      expect(report).toMatchObject({ bucket: 'redis-2', keys: 1, skipped: 6, skips, differences })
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

  test.each([
    ['INFO', ''],
    ['SELECT, for a user who may not run INFO', 'reader:s3cret@'],
  ])('names the other databases that have keys, by %s', async (_, login) => {
    const { client, port } = await startRedis()
    await client.pipeline(READER, 'MSET a 1 b 2', 'SELECT 3', 'SET c 1', 'SELECT 15', 'SET d 1')
    const url = `redis://${login}127.0.0.1:${port}/3`
    const warning = saying('other databases are not copied: database 0 (2 keys), database 15 (1 key)')
    const { status, stdout, stderr } = await runImport(url, '--bucket', 'redis-8', '--json')
    expect([status, stderr]).toEqual([0, warning])
    expect(JSON.parse(stdout)).toMatchObject({ complete: true, stored: 1, otherDatabases: { 0: 2, 15: 1 } })
    expect(await scanAll([await ours(8)])).toEqual(['c'])
    expect(await runImport(url, '--dry-run')).toMatchObject({ status: 0, stderr: warning })
  })

  test.each([
    ['RENAME a b', 1, 'was written to during the import'],
    ['SWAPDB 0 1', 1, 'ran SWAPDB during the import'],
    ['FLUSHALL', 1, 'ran FLUSHALL during the import'],
  ])('says that the source ran "%s" meanwhile', async (command, status, message) => {
    const { client, port } = await startRedis()
    await client.send('SET', 'a', 1)
    const host = await proxyBeforeScan(port, () => client.pipeline(command))
    expect(await runImport(`redis://${host}`, ...SCRATCH)).toMatchObject({ status, stderr: saying(message) })
  })

  describe('from a replica', () => {
    async function startPair() {
      const primary = await startRedis(() => ['--repl-diskless-sync-delay', 0])
      // After a failover, the old primary must not start to load a snapshot while it is read.
      const replica = await startRedis(() => [
        '--replicaof',
        '127.0.0.1',
        primary.port,
        '--repl-diskless-sync-delay',
        600,
      ])
      await primary.client.send('SET', 'k', 'v')
      await expect.poll(() => replica.client.send('GET', 'k')).toBe('$v')
      const cutLink = async (): Promise<void> => {
        await primary.stop()
        await expect.poll(() => replica.client.send('INFO', 'replication')).toContain('master_link_status:down')
      }
      return { primary, replica, cutLink }
    }

    test('succeeds while its link is up, and copies but fails once it is down', async () => {
      const { replica, cutLink } = await startPair()
      expect(await runImport(replica.url, ...SCRATCH)).toMatchObject({ status: 0, stderr: '' })
      await cutLink()
      const { status, stdout, stderr } = await runImport(replica.url, ...SCRATCH, '--json')
      expect([status, stderr]).toEqual([1, saying(/link to its primary is down.*may be incomplete or out of date/s)])
      expect(JSON.parse(stdout)).toMatchObject({ complete: false, stored: 1, problems: [saying('stale')] })
      await replica.client.pipeline(READER)
      expect(await runImport(`redis://reader:s3cret@127.0.0.1:${replica.port}`, ...SCRATCH)).toMatchObject({
        stderr: saying('is a replica and refuses INFO'),
      })
      await replica.client.send('CONFIG', 'SET', 'replica-serve-stale-data', 'no')
      expect(await runImport(replica.url, ...SCRATCH)).toEqual({ status: 1, stdout: '', stderr: saying('MASTERDOWN') })
    })

    test('fails if the link goes down during the scan', async () => {
      const { replica, cutLink } = await startPair()
      const host = await proxyBeforeScan(replica.port, cutLink)
      expect(await runImport(`redis://${host}`, ...SCRATCH)).toMatchObject({ status: 1, stderr: saying('went down') })
    })

    test('fails if a failover makes the source a replica during the scan', async () => {
      const { primary, replica } = await startPair()
      const host = await proxyBeforeScan(primary.port, async () => {
        await replica.client.send('REPLICAOF', 'NO', 'ONE')
        await primary.client.send('REPLICAOF', '127.0.0.1', replica.port)
      })
      expect(await runImport(`redis://${host}`, ...SCRATCH)).toMatchObject({ status: 1, stderr: saying('failover') })
    })
  })

  describe('from a cluster', () => {
    const SLOT_OF_A = 15495
    const start = (...flags: Word[]) =>
      startRedis((busPort) => ['--cluster-enabled', 'yes', '--cluster-port', busPort, ...flags])
    type Node = Awaited<ReturnType<typeof start>>
    const idOf = async ({ client }: Node): Promise<string> => String(await client.send('CLUSTER', 'MYID')).slice(1)

    /** Gives each node its range of slots, if it has one, and waits until both know all about each other. */
    async function connectNodes(one: Node, two: Node, ...ranges: string[]): Promise<void> {
      for (const [at, range] of ranges.entries())
        await [one, two][at]?.client.pipeline(`CLUSTER ADDSLOTSRANGE ${range}`)
      await one.client.send('CLUSTER', 'MEET', '127.0.0.1', two.port, two.sparePort)
      for (const { client } of [one, two]) {
        await expect.poll(() => client.send('CLUSTER', 'NODES')).toMatch(/^(?:.* (?:myself,)?master .*\n){2}$/)
        await expect.poll(() => client.send('CLUSTER', 'INFO')).toContain('cluster_state:ok')
      }
    }

    async function openSlot(from: Node, to: Node, ...keys: string[]): Promise<void> {
      const replies = [
        await to.client.send('CLUSTER', 'SETSLOT', SLOT_OF_A, 'IMPORTING', await idOf(from)),
        await from.client.send('CLUSTER', 'SETSLOT', SLOT_OF_A, 'MIGRATING', await idOf(to)),
        await from.client.send('MIGRATE', '127.0.0.1', to.port, '', 0, 60_000, 'KEYS', ...keys),
      ]
      expect(replies).toEqual(['+OK', '+OK', '+OK'])
    }

    test('reads every primary, also for a user who may not run CLUSTER NODES', async () => {
      const [one, two] = await Promise.all([start(), start()])
      await connectNodes(one, two, '0 8191', '8192 16383')
      await one.client.pipeline('SET b 1', `${READER} +cluster|slots`)
      await two.client.pipeline('SET a 1', `${READER} +cluster|slots`)
      expect(await runImport(one.url, '--bucket', 'redis-6')).toMatchObject({
        status: 0,
        stderr: 'the source is a cluster, so its 2 primaries are read in turn\n',
      })
      expect(await scanAll([await ours(6)])).toEqual(['a', 'b'])
      const asReader = `redis://reader:s3cret@127.0.0.1:${one.port}`
      expect(await runImport(asReader, ...SCRATCH)).toMatchObject({
        status: 0,
        stderr: expect.not.stringContaining('warning') as unknown,
      })
      await two.client.pipeline('ACL SETUSER reader resetkeys ~a')
      expect(await runImport(asReader, ...SCRATCH)).toEqual({
        status: 1,
        stdout: saying('2 of 2'),
        stderr: saying('allow +cluster|nodes'),
      })
      await two.stop()
      expect(await runImport(one.url, ...SCRATCH)).toMatchObject({
        status: 1,
        stderr: saying(`${two.port}: connection refused; the cluster announces this address`),
      })
    })

    test('names an open slot and the keys that have moved, also to a primary without slots', async () => {
      const [old, added] = await Promise.all([start(), start()])
      await connectNodes(old, added, '0 16383')
      await old.client.send('MSET', '{a}stays', 1, '{a}moves', 2)
      expect(await runImport(old.url, ...SCRATCH)).toMatchObject({ status: 0, stdout: saying('2 of 2') })
      await openSlot(old, added, '{a}moves')
      const expected = {
        status: 1,
        stdout: saying(/^1 of 2 .*migrating slot 15495/s),
        stderr: saying('key "{a}moves" is skipped: its slot belongs to another node'),
      }
      expect(await runImport(old.url, ...SCRATCH)).toEqual(expected)
      await old.client.pipeline(`${READER} +cluster|slots`)
      expect(await runImport(`redis://reader:s3cret@127.0.0.1:${old.port}`, ...SCRATCH)).toMatchObject({
        status: 1,
        stderr: saying('migrating slot 15495,'),
      })
      // Now only the new primary knows about the migration.
      await old.client.send('CLUSTER', 'SETSLOT', SLOT_OF_A, 'STABLE')
      expect(await runImport(old.url, ...SCRATCH)).toEqual(expected)
    })

    test('fails if a slot moves during the scan to a primary that was read already', async () => {
      const [one, two] = await Promise.all([start(), start()])
      await connectNodes(one, two, '0 8191', '8192 16383')
      await two.client.send('SET', 'a', 1)
      const host = await proxyBeforeScan(two.port, async () => {
        await openSlot(two, one, 'a')
        for (const { client } of [one, two]) await client.send('CLUSTER', 'SETSLOT', SLOT_OF_A, 'NODE', await idOf(one))
      })
      const [, proxyPort = ''] = host.split(':')
      await two.client.send('CONFIG', 'SET', 'cluster-announce-port', proxyPort)
      await expect.poll(() => one.client.send('CLUSTER', 'NODES')).toContain(`${host}@`)
      expect(await runImport(one.url, ...SCRATCH)).toEqual({
        status: 1,
        stdout: saying(/^0 of 0 .*slots of the cluster changed.*ran (MIGRATE|RESTORE-ASKING)/s),
        stderr: saying('may be incomplete'),
      })
    })

    test('names the slots that no primary serves', async () => {
      const { client, url } = await start('--cluster-require-full-coverage', 'no')
      expect(await runImport(url, ...SCRATCH)).toMatchObject({ status: 1, stderr: saying('serves slots 0-16383') })
      await client.send('CLUSTER', 'ADDSLOTSRANGE', 1, 16000)
      await expect.poll(() => client.send('SET', 'a', 1)).toBe('+OK')
      expect(await runImport(url, ...SCRATCH)).toMatchObject({
        status: 1,
        stdout: saying(/^1 of 1 .*no primary serves slots 0, 16001-16383/s),
      })
    })

    test('accepts the certificate of the given name from nodes that announce addresses', async () => {
      const files = await certificateFiles(forName('localhost'))
      const startWithTls = async () => {
        const { port: tlsPort, release } = await reservePorts()
        onTestFinished(release)
        return { ...(await start('--tls-cluster', 'yes', ...files.serving(tlsPort))), tlsPort }
      }
      const [one, two] = await Promise.all([startWithTls(), startWithTls()])
      await connectNodes(one, two, '0 8191', '8192 16383')
      await one.client.send('SET', 'b', 1)
      await two.client.send('SET', 'a', 1)
      for (const [host, ...flags] of [['localhost'], ['127.0.0.1', '--source-tls-name', 'localhost']])
        expect(
          await runImport(
            `rediss://${host}:${one.tlsPort}`,
            ...files.trusting,
            ...files.presenting,
            ...flags,
            ...SCRATCH,
          ),
        ).toMatchObject({ status: 0, stdout: saying('2 of 2') })
    })
  })

  describe('with TLS', () => {
    async function startWithTls(options: IssueOptions, ...flags: Word[]) {
      const files = await certificateFiles(options)
      const redis = await startRedis((tlsPort) => [...files.serving(tlsPort), ...flags])
      await redis.client.send('SET', 'k', 'v')
      return { ...files, port: redis.port, tlsPort: redis.sparePort, url: `rediss://127.0.0.1:${redis.sparePort}` }
    }
    const failing = (message: RegExp | string, status = 1): Ran =>
      ({ status, stdout: '', stderr: saying(message) }) as Ran

    test('verifies the issuer of the certificate, and tells the two kinds of port apart', async () => {
      const { url, tlsPort, trusting } = await startWithTls({}, '--tls-auth-clients', 'no')
      expect(await runImport(url)).toEqual(failing(/not trusted.*--tls-ca/))
      expect(await runImport(url, ...(await certificateFiles({})).trusting)).toEqual(failing('lacks its issuer'))
      expect(await runImport(`redis://127.0.0.1:${tlsPort}`)).toEqual(failing('use rediss://'))
      expect(await runImport(`rediss://${new URL(cluster.node(0).url).host}`)).toEqual(failing('does not speak TLS'))
      expect(await runImport(url, ...trusting)).toMatchObject({ status: 0 })
      expect(await (await ours(0)).send('GET', 'k')).toBe('$v')
    })

    test('accepts another name from --source-tls-name, or else from --tls-name', async () => {
      const { url, trusting } = await startWithTls(forName('cache.example'), '--tls-auth-clients', 'no')
      const importWith = (flags: string): Promise<Ran> => runImport(url, ...trusting, ...SCRATCH, ...flags.split(' '))
      for (const flags of ['--quiet', '--tls-name other', '--tls-name cache.example --source-tls-name other'])
        expect(await importWith(flags)).toEqual(failing(/another name \("cache.example"\).*--source-tls-name/))
      for (const flags of ['--tls-name cache.example', '--tls-name other --source-tls-name one,cache.example'])
        expect(await importWith(flags)).toMatchObject({ status: 0 })
    })

    test('accepts a common name that is no host name, and refuses a certificate that has expired', async () => {
      const plain = await startWithTls({ extensions: [{ name: 'basicConstraints', cA: false }] })
      const flags = [...plain.trusting, ...plain.presenting, ...SCRATCH]
      const [, name = ''] = /another name \("(node \d+)"\)/.exec((await runImport(plain.url, ...flags)).stderr) ?? []
      expect(await runImport(plain.url, ...flags, '--source-tls-name', name)).toMatchObject({ status: 0 })
      const old = await startWithTls({ notBeforeDate: new Date('2020-01-01'), notAfterDate: new Date('2021-01-01') })
      expect(await runImport(old.url, ...old.trusting)).toEqual(failing(/not valid now.*expired/))
    })

    test.each(['TLSv1.2', 'TLSv1.3'])(
      'presents a client certificate in %s, and explains a refusal',
      async (version) => {
        const { url, trusting, presenting, path } = await startWithTls({}, '--tls-protocols', version)
        const importWith = (...flags: string[]): Promise<Ran> => runImport(url, ...trusting, ...SCRATCH, ...flags)
        expect(await importWith(...presenting)).toMatchObject({ status: 0 })
        expect(await importWith('--source-tls-cert', path('both'))).toMatchObject({ status: 0 })
        expect(await importWith()).toEqual(failing(/requires a client certificate.*--source-tls-cert/))
        const foreign = await certificateFiles({})
        expect(await importWith(...foreign.presenting)).toEqual(failing('refused the client certificate'))
      },
    )

    test('refuses options for TLS that cannot work', async () => {
      const [{ path, presenting }, other] = [await certificateFiles({}), await certificateFiles({})]
      const { port, release } = await reservePorts()
      onTestFinished(release)
      const url = `rediss://127.0.0.1:${port}`
      for (const [message, source, ...flags] of [
        ['starts with rediss://', `redis://127.0.0.1:${port}`, ...presenting],
        ['starts with rediss://', '-', '--source-tls-name', 'name'],
        ['needs its certificate', url, '--source-tls-key', path('key')],
        ['has no private key', url, '--source-tls-cert', path('cert')],
        ['has no certificate', url, '--source-tls-cert', path('key')],
        ['cannot read', url, '--source-tls-cert', path('missing')],
        ['does not match', url, '--source-tls-cert', path('cert'), '--source-tls-key', other.path('key')],
      ] as const)
        expect(await runImport(source, ...flags)).toEqual(failing(message, 2))
    })
  })

  test('gives the cause when the source has no room for a client, or no password', async () => {
    const { client, port, url } = await startRedis()
    const withPassword = `redis://:s3cret@127.0.0.1:${port}`
    expect(await runImport(withPassword)).toMatchObject({ status: 1, stderr: saying('it has no password') })
    await client.send('CONFIG', 'SET', 'maxclients', 1)
    for (const source of [url, withPassword])
      expect(await runImport(source)).toMatchObject({ status: 1, stderr: saying('max number of clients') })
  })

  test("the guide's recipe for an RDB file leaves the file as it is", async () => {
    const { client, directory, stop } = await startRedis()
    await client.pipeline('SET k v', 'SAVE')
    await stop()
    const dump = join(directory, 'dump.rdb')
    const before = [statSync(dump).ino, readFileSync(dump)]
    const guide = readFileSync(join(import.meta.dirname, '../../../docs/guides/redis.md'), 'utf8')
    const [recipe = ''] = /^redis-server .*/m.exec(guide) ?? []
    expect((await runImport(dump)).stderr).toContain(recipe.replace('dump.rdb', 'FILE'))
    const { port, release } = await reservePorts()
    const command = `exec ${recipe.replace('6390', String(port)).replace('FOLDER', directory)}`
    const child = spawn('sh', ['-c', command], { env: TOOLS_ENV, stdio: 'ignore' })
    const exited = once(child, 'exit')
    onTestFinished(() => (child.kill('SIGKILL'), exited.then(release)))
    const served = await clientAt(port)
    await expect.poll(() => served.send('PING')).toBe('+PONG')
    expect(await runImport(`redis://127.0.0.1:${port}`, ...SCRATCH)).toMatchObject({
      status: 0,
      stdout: saying('1 of 1'),
    })
    child.kill('SIGINT')
    await exited
    expect([statSync(dump).ino, readFileSync(dump)]).toEqual(before)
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
