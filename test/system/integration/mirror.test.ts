// Ranges, watches, feeds and `quorate mirror` on nodes in this process, and on clusters of processes that are killed.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import {
  type BucketChanges,
  type Client,
  connect,
  createClient,
  UnavailableError,
} from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { RECEIPT } from '../../server/http/in-memory-node.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { IS_RELEASE } from '../../suites.ts'
import { keyUrl, putAsMirror, send, storedTexts, storedValues } from './stored-values.ts'

const SMALL = ['--partitions', '8']

/** The mirror's state exceeds this limit as soon as it names a few dozen keys. */
const TARGET_VALUE_BYTES = 512
const served = await Promise.all([servedNode(afterAll), servedNode(afterAll, TARGET_VALUE_BYTES)])

type Side = Pick<TestCluster, 'urls'>
let source: Side
let target: Side
let from: Client
let to: Client

/** Points the helpers below at two clusters. Returns the clean-up. */
async function use(...clusters: [Side, Side]): Promise<() => Promise<void>> {
  ;[source, target] = clusters
  const clients = await Promise.all([
    connect(source.urls, { timeout: '60s' }),
    connect(target.urls, { timeout: '60s' }),
  ])
  ;[from, to] = clients
  return async () => {
    await Promise.all(clients.map((client) => client.close()))
  }
}

beforeAll(() => use({ urls: [served[0].url] }, { urls: [served[1].url] }))

/** Like `mirrorOnce`, on a fast clock that shortens the ten seconds for which keys stay in doubt. */
async function mirrorUntilSettled(bucket: string): Promise<Record<string, unknown>> {
  const now = performance.now.bind(performance)
  using _clock = vi.spyOn(performance, 'now').mockImplementation(() => 10 * now())
  return await mirrorOnce(bucket, '--retry-for', '1h')
}

const keysUpTo = (length: number): string[] => Array.from({ length }, (_, at) => `key-${at}`)
const pick = <T>(items: readonly T[]): T => items[Math.floor(Math.random() * items.length)]!
const sides = (): string[] => ['--from', source.urls.join(), '--to', target.urls.join()]
const cli = (line: string, terminal = false): Promise<Ran> =>
  runCli([...line.split(' '), '--url', source.urls[0]], { terminal })

async function filled(name: string, keys: string[], settings: BucketChanges = {}) {
  await from.createBucket(name, { changesSeconds: 3600, ...settings })
  const bucket = from.bucket<unknown>(name)
  await bucket.setMany(keys.map((key) => [key, key]))
  // Other nodes hear of a setting by gossip.
  for (const url of source.urls)
    await expect.poll(() => send('GET', `${url}/v1/buckets/${name}`)).toContain('changesSeconds')
  return bucket
}

const runOnce = (bucket: string, ...flags: string[]): Promise<Ran> =>
  runCli(['mirror', ...sides(), '--bucket', bucket, '--once', '--json', ...flags])

async function mirrorOnce(bucket: string, ...flags: string[]): Promise<Record<string, unknown>> {
  const { status, stdout, stderr } = await runOnce(bucket, ...flags)
  expect(status, stderr).toBe(0)
  return { ...(JSON.parse(stdout) as object), stderr }
}

class Mirror {
  output = ''
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown[]>

  constructor(bucket: string, ...flags: string[]) {
    this.#child = spawn(process.execPath, [MAIN, 'mirror', ...sides(), '--bucket', bucket, ...flags], {
      env: WITHOUT_SETTINGS,
    })
    this.#closed = once(this.#child, 'close')
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.output += chunk.toString()))
    onTestFinished(() => void this.#child.kill('SIGKILL'))
  }

  async metrics(): Promise<string> {
    return send('GET', await vi.waitUntil(() => /http:\S+\/metrics/.exec(this.output)?.[0]))
  }

  /** The first sample of the metric. */
  async metric(name: string): Promise<number> {
    return Number(new RegExp(`^quorate_mirror_${name}.* (\\S+)$`, 'm').exec(await this.metrics())?.[1])
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  async status(): Promise<unknown> {
    return (await this.#closed)[0]
  }

  /** Returns the exit status. Fails if the mirror has exited by itself. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<unknown> {
    if (this.#child.exitCode !== null) throw new Error(`the mirror has exited: ${this.output}`)
    this.signal(signal)
    return await this.status()
  }
}

/** The bytes, content type, metadata and expiry of every sibling, from all replicas. */
async function contents(db: Client, name: string): Promise<Record<string, string[]>> {
  const all: Record<string, string[]> = {}
  const keys = await Array.fromAsync(db.bucket(name).keys({ r: 'all' }))
  const body = JSON.stringify({ ops: keys.map((key) => ({ op: 'get', bucket: name, key, r: 'all' })) })
  type Value = Record<string, unknown> & { siblings?: Value[] }
  const { results = [] } = (await db.request('POST', '/v1/batch', { body })).json() as { results?: Value[] }
  for (const [at, key] of keys.entries()) {
    const values = results[at]?.siblings ?? [results[at] ?? {}]
    all[key] = values
      .map((one) =>
        JSON.stringify(['code', 'text', 'base64', 'contentType', 'meta', 'expires'].map((field) => one[field])),
      )
      .sort()
  }
  return all
}

describe('ranges and watches', () => {
  test('the client and the command line list a range in both directions', async () => {
    const bucket = await filled('range', ['a', 'b', 'c', '\uffff', '😀'], { ordered: true })
    expect(await Array.fromAsync(bucket.keys({ order: 'asc', start: 'b', pageSize: 2 }))).toEqual([
      'b',
      'c',
      '\uffff',
      '😀',
    ])
    const entries = await Array.fromAsync(bucket.entries({ order: 'desc', end: 'c', pageSize: 1 }))
    expect(entries.map(({ value }) => value)).toEqual(['b', 'a'])
    expect(await cli('keys range --start b --end d')).toMatchObject({ status: 0, stdout: 'b\nc\n' })
    expect(await cli('keys range --order desc --limit 1')).toMatchObject({ status: 0, stdout: '😀\n' })
    expect(await cli('keys plain --order asc')).toMatchObject({ status: 1, stderr: saying('ordered=true') })
  })

  test('quorate watch prints one escaped line for each state', async () => {
    await filled('shown', [])
    await send('PUT', keyUrl(source.urls[0], 'shown', 'a\nb'), '\u001b[2J\u009b\n')
    const line = '"a\\nb"\t"\\u001b[2J\\u009b\\n"\n'
    expect(await cli('watch shown --limit 1', true)).toMatchObject({ status: 0, stdout: line })
    const { stdout } = await cli('watch shown a\nb --limit 1 --json', true)
    expect(stdout).toMatch(/^[ -~]+\n$/)
    expect(JSON.parse(stdout)).toMatchObject({ key: 'a\nb', siblings: [{ text: '\u001b[2J\u009b\n' }] })
    expect(await cli('watch shown none --limit 1')).toMatchObject({ stdout: 'none\t(no value)\n' })
    expect(await cli('watch plain')).toMatchObject({ status: 1, stderr: saying('changesSeconds') })
  })

  test('quorate watch resumes from the cursor that it has printed', async () => {
    await filled('resumed', [])
    await send('PUT', keyUrl(source.urls[0], 'resumed', 'a'), 'one')
    const first = await cli('watch resumed --limit 1 --print-cursor')
    const [, cursor] = /^a\t"one"\ncursor (\S+)\n$/.exec(first.stdout) ?? []
    await send('PUT', keyUrl(source.urls[0], 'resumed', 'b'), 'two')
    const { stdout } = await cli(`watch resumed --limit 1 --print-cursor --json --cursor ${cursor}`)
    expect(stdout).toMatch(/^{"key":"b".*\n{"cursor":"\S+"}\n$/m)
  })
})

describe('quorate mirror', () => {
  test('creates the bucket, copies exact values, resumes, and deletes other keys only with --prune', async () => {
    const bucket = await filled('copy', keysUpTo(50), { ttl: '1h' })
    const url = keyUrl(source.urls[0], 'copy', 'odd')
    await send('PUT', url, Buffer.from([255, 0]), {
      'quorate-meta-name': Buffer.from('é').toString('latin1'),
      'quorate-ttl': 'none',
    })
    for (const _ of [1, 2]) await send('PUT', url, 'twice', { 'content-encoding': 'gzip', 'quorate-ttl': 'none' })
    expect(await mirrorOnce('copy')).toMatchObject({ written: 51, inDoubt: 0 })
    expect(await to.bucketSettings('copy')).toEqual({ ...(await from.bucketSettings('copy')), standby: true })
    const odd = (origin: string) => storedValues(origin, 'copy', 'odd')
    expect(await odd(target.urls[0])).toEqual(await odd(source.urls[0]))

    for (const key of keysUpTo(20)) await putAsMirror(target.urls[0], 'copy', `own-${key}`, '1')
    await bucket.delete('key-0')
    await bucket.set('key-1', 'expired before it is copied', { ttl: '1ms' })
    // The feed may report the write and its expiry separately.
    const unchanged: unknown = expect.toBeOneOf([0, 1])
    expect(await mirrorOnce('copy')).toMatchObject({ written: 0, deleted: 2, unchanged })
    const halves = [
      await mirrorOnce('copy', '--prune', '--shard', '0/2'),
      await mirrorOnce('copy', '--prune', '--shard', '1/2'),
    ]
    expect(halves.map(({ deleted }) => deleted)).not.toContain(0)
    expect(await contents(to, 'copy')).toEqual(await contents(from, 'copy'))

    await to.deleteBucket('copy')
    expect(await mirrorOnce('copy')).toMatchObject({ written: 49 })
    await bucket.clear()
    await bucket.set('new', 1)
    const stdout = saying('"written":1,"deleted":0')
    expect(await runOnce('copy')).toEqual({ status: 1, stdout, stderr: saying(/cleared.*--once --prune/s) })
    // Other systems have only one loopback address.
    const host = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1'
    const mirror = new Mirror('copy', '--metrics-port', '0', '--metrics-host', host)
    expect(await mirror.metric('needs_prune')).toBe(1)
    expect(mirror.output).toContain(`metrics at http://${host}:`)
    await expect.poll(() => mirror.metric('lag_seconds')).toBe(0)
    expect(await mirror.kill('SIGTERM')).toBe(0)
    expect(await mirrorOnce('copy', '--prune')).toMatchObject({ deleted: 49 })
  })

  test.for(IS_RELEASE ? (['siblings', 'lww'] as const) : (['lww'] as const))(
    'fills a deleted %s target again',
    async (conflict) => {
      const name = `refill-${conflict}`
      const bucket = await filled(name, keysUpTo(5), { conflict, n: 2 })
      const copied = async () => Object.keys(await contents(to, name)).sort()
      const mirror = new Mirror(name, '--metrics-port', '0')
      for (const drop of [() => to.deleteBucket(name), () => null]) {
        await expect.poll(copied).toEqual(keysUpTo(5))
        await expect.poll(() => mirror.metric('lag_seconds')).toBe(0)
        await drop()
        await bucket.set('key-0', Math.random())
      }
      expect(await to.bucketSettings(name)).toEqual({ ...(await from.bucketSettings(name)), standby: true })
      expect(await mirror.metric('full_copies_total')).toBeGreaterThanOrEqual(2)
      expect(await mirror.kill('SIGTERM')).toBe(0)
      await to.deleteBucket(name)
      expect(await mirrorOnce(name)).toMatchObject({ written: 5, stderr: saying('target was cleared or deleted') })
    },
  )

  test('outlasts clears of the source, and exits if the source comes back in another mode', async () => {
    const bucket = await filled('cleared', [], { conflict: 'lww' })
    const mirror = new Mirror('cleared', '--prune')
    for (const key of keysUpTo(2)) {
      for (const _ of keysUpTo(5)) await bucket.clear()
      await bucket.set(key, 1)
      await expect.poll(async () => Object.keys(await contents(to, 'cleared'))).toEqual([key])
    }
    mirror.signal('SIGSTOP')
    await from.deleteBucket('cleared')
    await filled('cleared', ['other'])
    mirror.signal('SIGCONT')
    expect(await mirror.status()).toBe(1)
    expect(mirror.output).toContain('conflict=siblings')
    expect(await to.bucket('cleared').get('other')).toBeUndefined()
  })

  test('says what it cannot mirror, and skips a value that the target refuses until it changes', async () => {
    const run = (bucket: string, flags = sides()) => runCli(['mirror', ...flags, '--bucket', bucket, '--once'])
    await filled('count', [], { conflict: 'counter' })
    await filled('mode', [])
    await to.createBucket('mode', { conflict: 'lww' })
    await (await filled('large', [])).set('k', 'x'.repeat(600))
    await from.bucket('large').setMany(keysUpTo(5).map((key) => [key, 1]))
    const refusals = {
      plain: 'changesSeconds=',
      count: 'conflict=counter',
      mode: 'conflict=lww',
      large: 'value-too-large',
    }
    for (const [bucket, cause] of [...Object.entries(refusals), ['large', refusals.large] as const])
      expect(await run(bucket)).toMatchObject({ status: 1, stderr: saying(cause) })
    expect(Object.keys(await contents(to, 'large')).sort()).toEqual(keysUpTo(5))
    await from.bucket('large').set('k', 'small')
    expect(await mirrorOnce('large')).toMatchObject({ written: 1, skipped: 0 })
    expect(await run('mode', ['--from', source.urls[0], '--to', source.urls[0]])).toMatchObject({ status: 2 })
    const [a, b] = [source.urls[0], target.urls[0]]
    for (const flags of [
      ['--from', `${a},${b}`, '--to', b],
      ['--from', a, '--to', `${b},${a}`],
    ])
      expect(await run('mode', flags)).toMatchObject({ status: 2, stderr: saying('different clusters') })
    expect(await runCli(['export', '-', '--bucket', 'mode', '--url', `${a},${b}`])).toMatchObject({ status: 2 })
  })

  test('uses a token and an authority for each side', async () => {
    const directory = scratchDirectory()
    const secured = async (name: string, ...scopes: string[]) => {
      const authority = await newAuthority()
      const path = (file: string): string => join(directory, `${name}-${file}`)
      for (const [file, text] of Object.entries({ ...(await issue(authority)), ca: authority.cert }))
        if (typeof text === 'string') writeFileSync(path(file), text)
      const create = async (who: string, ...given: string[]): Promise<string> =>
        (
          await runCli([
            'token',
            'create',
            '--auth-file',
            path('auth'),
            '--name',
            who,
            ...given.flatMap((scope) => ['--scope', scope]),
          ])
        ).stdout.trim()
      const [token, scoped] = [await create('ops', 'admin'), await create('mirror', ...scopes)]
      const args = [...SMALL, '--auth-file', path('auth'), '--tls-cert', path('cert'), '--tls-key', path('key')]
      const cluster = await startCluster({ nodes: 1, args, token, ca: authority.cert, timeoutMs: 180_000 })
      const db = await connect(cluster.urls, { token, ca: authority.cert, timeout: '60s' })
      onTestFinished(() => db.close().then(() => cluster.stop()))
      await db.createBucket('b', { changesSeconds: 3600, standby: name === 'to' })
      return { bucket: db.bucket('b'), scoped, flags: [`--${name}`, cluster.urls[0], `--${name}-tls-ca`, path('ca')] }
    }
    const [a, b] = await Promise.all([secured('from', 'read:b'), secured('to', 'write:b', 'write:quorate-mirror')])
    await a.bucket.set('k', 1)
    const line = ['mirror', ...a.flags, ...b.flags, '--bucket', 'b', '--once', '--from-token', a.scoped]
    expect(await runCli(line, { env: { QUORATE_TOKEN: b.scoped } })).toMatchObject({
      status: 1,
      stderr: saying(/target: .*--to-token/s),
    })
    expect(await runCli(line, { env: { QUORATE_TO_TOKEN: b.scoped } })).toMatchObject({ status: 0 })
    expect(await b.bucket.get('k')).toBe(1)
  })

  test.for(IS_RELEASE ? (['siblings', 'lww', 'atomic'] as const) : (['siblings'] as const))(
    'does not let a %s target grow with overwrites',
    async (conflict) => {
      const name = `busy-${conflict}`
      const bucket = await filled(name, [], { conflict })
      const sizes: number[] = []
      for (const value of [1, 2, 3, 4, 5, 6]) {
        await bucket.setMany(keysUpTo(100).map((key) => [key, value]))
        expect(await mirrorOnce(name)).toMatchObject({ written: 100 })
        sizes.push(((await to.request('GET', '/v1/stats')).json() as { storage: { bytes: number } }).storage.bytes)
      }
      expect((sizes[5]! - sizes[1]!) / 100).toBeLessThan(30)
    },
  )

  test('keeps a key in doubt after a write with an unknown outcome, and removes that write when it appears', async () => {
    await filled('doubt', ['k'])
    const { coordinator } = served[1].node
    const put = coordinator.put.bind(coordinator)
    let hasFailed = false
    vi.spyOn(coordinator, 'put').mockImplementation(async (options) => {
      if (options.bucket !== 'doubt' || hasFailed) return put(options)
      hasFailed = true
      const counts = { required: 2, acknowledged: 1, replicas: [] }
      return { type: 'quorum-not-met', operation: 'write', outcome: 'unknown', ...counts, receipt: RECEIPT }
    })
    const mirror = new Mirror('doubt', '--metrics-port', '0')
    const copy = () => storedTexts(target.urls[0], 'doubt', 'k')
    await expect.poll(copy).toEqual(['"k"'])
    expect(await mirror.metric('keys_in_doubt')).toBe(1)
    await putAsMirror(target.urls[0], 'doubt', 'k', 'late')
    await expect.poll(copy).toEqual(['"k"'])
  })
})

describe('while processes are killed', () => {
  let source: TestCluster
  let target: TestCluster
  beforeAll(async () => {
    const start = (...args: string[]) =>
      startCluster({ args: [...SMALL, ...SLOW_FAILURE_DETECTION, ...args], timeoutMs: 180_000 })
    const starting = start('--value-bytes-max', String(TARGET_VALUE_BYTES))
    // Only the release check kills nodes of both sides at once. The other tests need one cluster at a time.
    ;[source, target] = await Promise.all([IS_RELEASE ? start() : starting, starting])
  })
  afterAll(() => Promise.all([...new Set([source, target])].map((cluster) => cluster?.stop())))

  test('a mirror removes a write of a killed run that appears after its key has changed', async () => {
    onTestFinished(await use({ urls: [served[0].url] }, target))
    const bucket = await filled('late', ['other'])
    const doubts = async (): Promise<unknown> => {
      const [state] = await Array.fromAsync(
        to.bucket<{ doubts?: string[] }>('quorate-mirror', { codec: 'json' }).entries({ prefix: 'late/' }),
      )
      return state?.value.doubts?.toSorted()
    }
    // The keys of a page stay in the stored state until the next one.
    await expect
      .poll(async () => {
        await bucket.setMany({ changed: Math.random(), deleted: Math.random() })
        const expected = await bucket.get('deleted')
        const killed = new Mirror('late')
        await vi.waitUntil(async () => (await to.bucket('late').get('deleted', { context: null })) === expected)
        await killed.kill()
        return doubts()
      })
      .toEqual(expect.arrayContaining(['changed', 'deleted']))
    // These stand for writes that only one replica had received when the mirror died.
    const cut = ['node-1', 'node-2'].map((peer) => ['node-0', peer])
    await send('PUT', `${target.urls[0]}/v1/dev/links`, JSON.stringify({ cut }), { 'content-type': 'application/json' })
    for (const key of ['changed', 'deleted']) await putAsMirror(target.urls[0], 'late', key, 'late', '?w=1')
    await target.kill(0)
    await target.heal()
    await bucket.set('changed', 'new')
    await bucket.delete('deleted')
    expect(await runOnce('late')).toMatchObject({ status: 1, stderr: saying('may still get a late write') })
    expect(await storedTexts(target.urls[1]!, 'late', 'changed')).toEqual(['"new"'])
    await target.restart(0)
    expect((await contents(to, 'late'))['changed']).toHaveLength(2)
    expect(await mirrorUntilSettled('late')).toMatchObject({ inDoubt: 0 })
    expect(await contents(to, 'late')).toEqual(await contents(from, 'late'))
  })

  if (IS_RELEASE)
    test('a mirror loses nothing and adds no sibling while it and nodes of both sides are killed', async () => {
      onTestFinished(await use(source, target))
      // A mirror sends the same requests to an lww bucket as to an atomic one.
      const MODES = ['siblings', 'atomic'] as const
      const keys = keysUpTo(60)
      for (const conflict of MODES) await filled(conflict, keys, { conflict })
      const write = async (mode: string, key: string, dice: number): Promise<unknown> => {
        const bucket = from.bucket(mode)
        if (dice < 0.2) return bucket.delete(key)
        if (dice < 0.3 && mode !== 'siblings') return bucket.touch(key, 3600 + dice)
        // A blind write adds a sibling, and few distinct values make keys return to earlier ones.
        const options = { ttl: pick([null, null, '1h', '200ms']), meta: { m: pick(['a', 'b']) } }
        return bucket.set(key, pick([1, 2, 3]), dice < 0.6 ? { ...options, context: null } : options)
      }
      const stop = new AbortController()
      onTestFinished(() => stop.abort())
      const writing = (async () => {
        for (; !stop.signal.aborted; await delay(100))
          await Promise.all(keysUpTo(10).map(() => write(pick(MODES), pick(keys), Math.random()))).catch(
            (error: unknown) => {
              if (!(error instanceof UnavailableError)) throw error
            },
          )
      })()
      const start = (): Mirror[] => MODES.map((mode) => new Mirror(mode, '--metrics-port', '0'))
      let mirrors = start()
      const progress = async (): Promise<void> => {
        for (const mirror of mirrors) {
          const before = await mirror.metric('keys_total')
          await expect.poll(() => mirror.metric('keys_total')).toBeGreaterThan(before)
        }
      }
      await progress()
      const node = pick([0, 1, 2])
      const survivor = target.node((node + 1) % 3).url
      await Promise.all([source.kill(node), target.kill(node)])
      // A page's cursor is stored before the next page is written, and a new key cannot be on the first page.
      for (const mode of MODES) await from.bucket(mode).set('new', 1)
      for (const mode of MODES) await expect.poll(() => storedTexts(survivor, mode, 'new')).toContain('1')
      await Promise.all(mirrors.map((mirror) => mirror.kill()))
      mirrors = start()
      await progress()
      stop.abort()
      await Promise.all([writing, source.restart(node), target.restart(node)])
      const names = (text: string): Set<string> => new Set(text.match(/quorate_mirror_\w+/g))
      for (const [at, mode] of MODES.entries()) {
        const mirror = mirrors[at]!
        await expect.poll(() => mirror.metric('lag_seconds')).toBe(0)
        await vi.waitFor(async () => {
          const wanted = await contents(from, mode)
          expect(await contents(to, mode)).toEqual(wanted)
          expect(Math.max(...Object.values(wanted).map(({ length }) => length)) > 1).toBe(mode === 'siblings')
        })
        expect(names(await mirror.metrics())).toEqual(
          names(readFileSync(`${import.meta.dirname}/../../../docs/operations/mirror.md`, 'utf8')),
        )
        expect(await mirror.metric('full_copies_total'), mirror.output).toBe(0)
        expect(await mirror.kill('SIGTERM')).toBe(0)
        expect(await mirrorUntilSettled(mode)).toMatchObject({ inDoubt: 0 })
        expect(await contents(to, mode)).toEqual(await contents(from, mode))
      }
    })

  test('a consumer whose node is killed goes on through another, misses nothing and gets no key again', async () => {
    onTestFinished(await use(source, target))
    const bucket = await filled('feed', keysUpTo(300), { conflict: 'lww' })
    await using first = await connect(source.urls[0], { discover: false })
    const seen: string[] = []
    let cursor = ''
    for await (const page of first.bucket('feed').changes({ pageSize: 100 })) {
      seen.push(...page.changes.map(({ key }) => key))
      cursor = page.cursor
      if (!page.more) break
    }
    expect(new Set(seen.splice(0))).toEqual(new Set(keysUpTo(300)))
    // Each consumer takes the nodes in another order, so one of them waits at the node that dies.
    const consumers = [0, 1, 2].map((start) => {
      const urls = [...source.urls.slice(start), ...source.urls.slice(0, start)]
      const db = createClient(urls, { discover: false })
      onTestFinished(() => db.close())
      return { db, changes: [] as string[], states: [] as unknown[], isWaiting: false }
    })
    const consuming = consumers.map(async (consumer) => {
      for await (const page of consumer.db.bucket('feed').changes({ cursor })) {
        consumer.changes.push(...page.changes.map(({ key, value }) => `${key}=${String(value)}`))
        consumer.isWaiting = !page.more
      }
    })
    await vi.waitUntil(() => consumers.every(({ isWaiting }) => isWaiting))
    const watching = consumers.map(async ({ db, states }) => {
      for await (const { value } of db.bucket('feed').watch('key-0')) states.push(value)
    })
    await vi.waitUntil(() => consumers.every(({ states }) => states.length > 0))
    await source.kill(0)
    await bucket.set('key-0', 0)
    await bucket.delete('key-1')
    for (const { db, changes, states } of consumers) {
      await expect.poll(() => new Set(changes)).toEqual(new Set(['key-0=0', 'key-1=undefined']))
      await expect.poll(() => states.at(-1)).toBe(0)
      await db.close()
    }
    await Promise.all([...consuming, ...watching])
  })
})
