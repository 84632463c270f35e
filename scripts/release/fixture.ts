// Records data directories that a release wrote, with the answers that it gave for them. Uses only the HTTP API, the
// Redis port and the command line. Every kind of record is written three times: into a checkpoint, into the WAL alone, and
// while one node is down. From feature level 2 on, the cluster has values on disk and so disk format 6, while the single
// node keeps format 5. From level 3 on, the nodes are stopped with the locks of unfinished transactions. From level 4
// on, a second backup reads those locks from a snapshot, and the cluster's member table has a cancelled replacement.
// From level 7 on, there is a differential backup with its base, and a narrowed context. From level 8 on, there are
// first attempts of fenced writes. From level 10 on, there are keys that a client has updated with conditions.
// From level 11 on, one of those updates is a retry, and a bucket has a quota.

import { execFileSync } from 'node:child_process'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { numberedKeyOf } from '../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import { narrowedContexts } from '../../src/support/narrowed-context.ts'
import { Cluster, SLOW_FAILURE_DETECTION } from '../harness/cluster.ts'
import { type Answer, type CallOptions, jsonBody, kvPath } from '../harness/http-client.ts'
import type { PortPair } from '../harness/ports.ts'
import { until } from '../harness/waiting.ts'
import { featureLevelOf } from './checkout.ts'
import { FOLLOWED, FOLLOWED_SETTINGS, type Follower, writeFollowerSamples } from './follower-samples.ts'
import { KEEP_LOCKS, LOCKED, LOCKED_SETTINGS, type LockedKey, writeLockSamples } from './lock-samples.ts'
import { DISK_BUCKETS, DISK_SAMPLES, MODE_BUCKETS, type Retry, writeModeSamples } from './mode-samples.ts'
import { runCommand } from './surface/probe.ts'

export interface FixtureKind {
  readonly name: string
  readonly nodes: number
  readonly args: readonly string[]
}

/**
 * Few partitions keep the files small. Without anti-entropy, tombstones are not purged and no peer can repair a
 * directory that a later build misreads.
 */
export const ARGS: readonly string[] = [
  '--partitions',
  '16',
  '--anti-entropy-interval-ms',
  '86400000',
  '--log-level',
  'warn',
]

export const FIXTURE_KINDS: readonly FixtureKind[] = [
  { name: 'single', nodes: 1, args: ARGS },
  { name: 'cluster', nodes: 4, args: [...ARGS, '--secret', 'a-secret-for-the-recorded-fixture-only'] },
]

/** The parts of a read response that every later build must reproduce. */
export interface Content {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** Base64 of the value, the list of siblings, or null for a 404. */
  readonly body: unknown
}

export interface RecordedKey {
  readonly path: string
  readonly content: Content
  readonly context: string | null
}

export interface Page {
  readonly keys: readonly string[]
  readonly cursor: string | null
  readonly more: boolean
}

interface Put {
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

interface FencedPut {
  readonly path: string
  readonly body: string
  readonly untilMs: number
  readonly id: string
}

interface BackupSummary {
  readonly keys: number
  /** Absent without a snapshot. */
  readonly snapshotAt: string | undefined
}

interface Replacement {
  readonly member: string
  readonly with: string
}

export interface Recording extends FixtureKind {
  readonly recordedAtMs: number
}

export interface Fixture extends Recording {
  readonly clusterId: string
  readonly preferenceLists: unknown
  readonly buckets: unknown
  /** By node: the number of records in its directory, and the hints that it holds for the last node. */
  readonly stored: readonly { readonly keys: number; readonly hints: number }[]
  readonly keys: readonly RecordedKey[]
  /** Contexts that cover only the first of their key's two siblings. */
  readonly partialContexts: readonly { readonly path: string; readonly context: string; readonly unseen: string }[]
  readonly idempotentPuts: readonly (Put & { readonly version: string })[]
  /** Writes to counters, sets and maps. A release has them, and a backup file, from feature level 1 on. */
  readonly retries?: readonly Retry[]
  /** A release has these, and the directory of a mirror's standby, from feature level 2 on. */
  readonly followers?: readonly Follower[]
  /** A release has these, and Redis sets and sorted sets, from feature level 3 on. */
  readonly lockedKeys?: readonly LockedKey[]
  /** A release has this backup of the locked keys from feature level 4 on. */
  readonly snapshotBackup?: BackupSummary
  /** A cluster has this from feature level 4 on. */
  readonly cancelledReplacement?: Replacement
  /** From feature level 7 on: a set of `covered` and `spared`, and a context that covers only the first. */
  readonly narrowedContext?: { readonly path: string; readonly context: string }
  /** From feature level 8 on: first attempts, whose keys are not among `keys`. */
  readonly fencedPuts?: readonly FencedPut[]
  readonly listings: readonly { readonly path: string; readonly pages: readonly Page[] }[]
}

const BUCKETS: Readonly<Record<string, object>> = {
  latest: { conflict: 'lww', w: 'quorum', r: 2 },
  pairs: { n: 2, r: 'one', w: 1, sloppy: false },
  leases: { ttlSeconds: 3_000_000_000, ttlJitter: 0.01 },
  volatile: { durability: 'memory' },
}
const CONTENT_HEADER =
  /^(content-(type|encoding)|etag|last-modified|quorate-(version|revision|siblings|expires|meta-.*))$/
const WITHIN_MS = 60_000

export function contentOf({ status, headers, body }: Answer): Content {
  if (status === 404) return { status, headers: {}, body: null }
  return {
    status,
    headers: Object.fromEntries(Object.entries(headers).filter(([name]) => CONTENT_HEADER.test(name))),
    body: status === 300 ? (JSON.parse(body.toString()) as { siblings: unknown }).siblings : body.toString('base64'),
  }
}

interface StorageStats extends Record<'keys' | 'hints' | 'checkpoints', number> {
  readonly values?: Record<'onDisk' | 'reads' | 'corrupt', number>
}

export async function storageStats(cluster: Cluster, index: number): Promise<StorageStats> {
  return (await cluster.json<{ storage: StorageStats }>(cluster.node(index), '/v1/stats')).storage
}

/** Writes `<name>.tar.gz`, `<name>.json`, `<name>.standby.tar.gz` and the backups `<name>[.<kind>].backup`. */
export async function recordFixture(kind: FixtureKind, main: string, folder: string): Promise<void> {
  const args = [...kind.args, ...SLOW_FAILURE_DETECTION]
  await using cluster = await Cluster.prepare({ ...kind, args, main, addressOf })
  const fixture = await new Recorder(cluster).record(kind, join(folder, kind.name))
  archive(cluster, join(folder, `${kind.name}.tar.gz`))
  writeFileSync(join(folder, `${kind.name}.json`), `${JSON.stringify(fixture, null, 2)}\n`)
}

/** A reopened node connects to the addresses in its directory, so no other test or local cluster may listen on these. */
export function addressOf(index: number): PortPair & { readonly host: string } {
  return { host: '127.81.0.1', client: 23_900 + 10 * index, peer: 23_901 + 10 * index }
}

export async function backUp(cluster: Cluster, file: string, flags: readonly string[]): Promise<BackupSummary> {
  const { main, url } = cluster.node(0)
  const { status, stdout } = await runCommand(main, ['backup', file, ...flags, '--url', url, '--json'])
  if (status !== 0) throw new Error(`quorate backup exited with ${status}`)
  const { keys, snapshotAt } = JSON.parse(stdout) as BackupSummary
  return { keys, snapshotAt }
}

export function archive(cluster: Cluster, path: string): void {
  const files = cluster.nodes.flatMap(({ name, plan }) =>
    readdirSync(plan.dir)
      .filter((file) => statSync(join(plan.dir, file)).isFile())
      .map((file) => `${name}/${file}`),
  )
  execFileSync('tar', ['-czf', path, '-C', cluster.folder, ...files])
}

class Recorder {
  readonly #cluster: Cluster
  readonly #paths = new Set<string>()
  readonly #partialContexts: Fixture['partialContexts'][number][] = []
  readonly #idempotentPuts: Fixture['idempotentPuts'][number][] = []
  readonly #retries: Retry[] = []
  readonly #fencedPuts: FencedPut[] = []
  readonly #level: number
  readonly #hasModes: boolean
  #requests = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#level = featureLevelOf(cluster.node(0).main)
    this.#hasModes = this.#level >= 1
  }

  /** Leaves all nodes stopped: the first and the last by SIGKILL, the others by SIGTERM. */
  async record(kind: FixtureKind, basePath: string): Promise<Fixture> {
    const cluster = this.#cluster
    const { nodes } = cluster
    const first = cluster.node(0)
    await this.#start('--checkpoint-bytes-min', '64KiB', '--segment-bytes-max', '64KiB')
    const hasFeeds = this.#level >= 2
    const hasLocks = this.#level >= 3
    const onDisk = hasFeeds && nodes.length > 1
    for (const [name, settings] of Object.entries({
      ...BUCKETS,
      ...(this.#hasModes && MODE_BUCKETS),
      ...(hasFeeds && { ...DISK_BUCKETS, [FOLLOWED]: FOLLOWED_SETTINGS }),
      ...(hasLocks && { [LOCKED]: LOCKED_SETTINGS }),
      ...(this.#level >= 11 && { limited: { conflict: 'lww', quotaBytes: '1GiB' } }),
    })) {
      const headers = { 'content-type': 'application/json' }
      const body = JSON.stringify({
        ...settings,
        ...(nodes.length === 1 && { r: 1 }),
        ...(onDisk && name in DISK_BUCKETS && { values: 'disk' }),
      })
      await this.#send('PUT', `/v1/buckets/${name}`, { headers, body })
    }
    await this.#writeSamples('checkpoint')
    if (onDisk) await this.#untilOnDisk(DISK_SAMPLES)
    await this.#forceCheckpoints()
    await Promise.all(nodes.map((node) => node.terminate()))
    if (hasLocks) for (const node of nodes) node.runtimeFlags = KEEP_LOCKS
    await this.#start()
    await this.#writeSamples('wal')
    const changedIn = (bucket: string) => ['a', 'b', 'c', 'd'].map((key) => kvPath(bucket, `changed/${key}`))
    const changed = [...changedIn('samples'), ...(onDisk ? changedIn('files') : [])]
    for (const path of changed) await this.#put(path, 'before'.repeat(20), { 'quorate-w': 'all' })
    if (onDisk) await this.#untilOnDisk(2 * DISK_SAMPLES + changedIn('files').length)
    const followers = hasFeeds ? await this.#follow(`${basePath}.standby.tar.gz`) : null

    const narrowedContext = this.#level >= 7 ? await this.#narrowContext() : null
    const baseBackup = this.#level >= 7 ? `${basePath}.base.backup` : null
    if (baseBackup) await backUp(cluster, baseBackup, [])

    const cancelledReplacement = this.#level >= 4 && nodes.length > 1 ? await this.#cancelReplacement() : null

    const stored = [await storageStats(cluster, nodes.length - 1)]
    if (nodes.length > 1) {
      await cluster.node(nodes.length - 1).kill()
      await this.#writeSamples('hinted')
    }
    for (const [index, path] of changed.entries()) {
      if (index % 2 === 0) await this.#send('DELETE', path)
      else await this.#put(path, 'after', { 'quorate-context': 'latest' })
    }

    const keys: RecordedKey[] = []
    for (const path of this.#paths) {
      const read = () => cluster.http.call(first.url, 'GET', path, { headers: { 'quorate-sloppy': '?0' } })
      if (path.endsWith('expired')) await until(`${path} expires`, async () => (await read()).status === 404, WITHIN_MS)
      const answer = await read()
      if (![200, 300, 404].includes(answer.status)) throw new Error(`GET ${path}: ${answer.body.toString()}`)
      keys.push({ path, content: contentOf(answer), context: answer.headers['quorate-context'] ?? null })
    }
    const listings = [await this.#list('/v1/kv/samples?limit=7'), await this.#list('/v1/kv/samples?limit=3&prefix=wal')]
    if (hasFeeds) listings.push(await this.#list('/v1/kv/files?limit=2&order=desc&start=checkpoint/t'))
    const { id: clusterId } = await cluster.json<{ id: string }>(first, '/v1/cluster')
    const { preferenceLists } = await cluster.json<{ preferenceLists: unknown }>(first, '/v1/ring')
    const buckets = await cluster.json<unknown>(first, '/v1/buckets')
    const hasSnapshots = this.#level >= 4
    if (this.#hasModes) await backUp(cluster, `${basePath}.backup`, hasSnapshots ? ['--require-snapshot'] : [])
    if (baseBackup) await backUp(cluster, `${basePath}.differential.backup`, ['--base', baseBackup])
    const lockedKeys = hasLocks ? await writeLockSamples(cluster, (...request) => this.#send(...request)) : null
    const snapshotBackup = hasSnapshots
      ? await backUp(cluster, `${basePath}.snapshot.backup`, ['--bucket', LOCKED, '--require-snapshot'])
      : null
    const running = await Promise.all(cluster.serving.map((_, index) => storageStats(cluster, index)))
    await Promise.all(cluster.serving.slice(1).map((node) => node.terminate()))
    await first.kill()
    return {
      ...kind,
      recordedAtMs: Date.now(),
      clusterId,
      preferenceLists,
      buckets,
      stored: [...running, ...stored].slice(0, nodes.length).map(({ keys: count, hints }) => ({ keys: count, hints })),
      keys,
      partialContexts: this.#partialContexts,
      idempotentPuts: this.#idempotentPuts,
      ...(this.#hasModes && { retries: this.#retries }),
      ...(followers && { followers }),
      ...(lockedKeys && { lockedKeys }),
      ...(snapshotBackup && { snapshotBackup }),
      ...(cancelledReplacement && { cancelledReplacement }),
      ...(narrowedContext && { narrowedContext }),
      ...(this.#level >= 8 && { fencedPuts: this.#fencedPuts }),
      listings,
    }
  }

  async #start(...args: string[]): Promise<void> {
    const cluster = this.#cluster
    const first = cluster.node(0)
    const redis = this.#hasModes ? ['--resp-port', String(first.respPort)] : []
    await Promise.all([
      cluster.startNodes([first], ...args, ...redis),
      cluster.startNodes(cluster.nodes.slice(1), ...args),
    ])
    await cluster.whole()
  }

  async #writeSamples(prefix: string): Promise<void> {
    const at = (key: string, bucket = 'samples'): string => kvPath(bucket, `${prefix}/${key}`)
    const meta = { 'content-type': 'application/json', 'quorate-meta-owner': 'alice', 'quorate-meta-note': 'a, "b"' }
    await this.#put(at('text'), 'good day')
    await this.#put(at('empty'), '')
    await this.#put(at('ключ 🔑'), 'значение')
    await this.#put(at('binary'), Buffer.from([0, 255, 128, 10]), { 'content-type': 'application/octet-stream' })
    await this.#put(at('metadata'), '{"a":1}', meta)
    for (const value of ['one', 'two', 'three'])
      await this.#put(at('overwritten'), value, { 'quorate-context': 'latest' })

    const milk = await this.#put(at('siblings'), 'milk')
    await this.#put(at('siblings'), '"bread"', meta)
    this.#partialContexts.push({ path: at('siblings'), context: contextOf(milk), unseen: '"bread"' })

    await this.#put(at('deleted'), 'gone')
    await this.#send('DELETE', at('deleted'))
    const seen = await this.#put(at('partly-deleted'), 'gone')
    await this.#put(at('partly-deleted'), 'stays')
    await this.#send('DELETE', at('partly-deleted'), { headers: { 'quorate-context': contextOf(seen) } })

    await this.#put(at('expired'), 'gone', { 'quorate-ttl': '0.5' })
    await this.#put(at('expires-in-a-week'), 'soon', { 'quorate-ttl': '604800' })
    await this.#put(at('expires-in-a-century'), 'late', { 'quorate-ttl': '3155760000' })

    for (const key of ['idempotent', 'idempotent-overwritten']) {
      const put = { path: at(key), body: '"once"', headers: { ...meta, 'idempotency-key': `${prefix}-${key}` } }
      const { headers } = await this.#put(put.path, put.body, put.headers)
      this.#idempotentPuts.push({ ...put, version: headers['quorate-version'] ?? '' })
    }
    await this.#put(at('idempotent-overwritten'), 'later', { 'quorate-context': 'latest' })

    if (this.#level >= 8) {
      const put = { path: at('fenced'), body: 'once', untilMs: Date.now() + WITHIN_MS, id: '0123456789abcdef' }
      const headers = { 'content-type': 'text/plain', 'quorate-fence': `0.${put.untilMs}.${put.id}` }
      await this.#send('PUT', put.path, { body: put.body, headers })
      this.#fencedPuts.push(put)
    }

    if (this.#level >= 10) for (const bucket of ['samples', 'latest']) await this.#update(at('updated', bucket))

    if (this.#level >= 11) await this.#put(at('counted', 'limited'), 'within the quota')

    for (const value of ['loses', 'wins']) await this.#put(at('lww', 'latest'), value)
    await this.#put(at('lease', 'leases'), 'held')
    if (prefix !== 'hinted') await this.#put(at('pair', 'pairs'), 'twice', { 'quorate-w': 'all' })
    if (!this.#hasModes) return
    const { paths, retries } = await writeModeSamples(prefix, this.#level, this.#cluster.node(0), (...request) =>
      this.#send(...request),
    )
    for (const path of paths) this.#paths.add(path)
    this.#retries.push(...retries)
  }

  /** Writes as the client's `update` does. From level 11 on, only a value that a retry has sent leaves a token tombstone. */
  async #update(path: string): Promise<void> {
    let condition: Record<string, string> = { 'if-none-match': '*' }
    for (let number = 1; number <= 3; number++) {
      const idempotencyKey = numberedKeyOf({ client: 'fedcba9876543210', number, floor: number })
      const headers = { ...condition, 'quorate-context': 'latest', 'idempotency-key': idempotencyKey }
      const answer = await this.#put(path, String(number), headers)
      if (this.#level >= 11 && number === 2)
        await this.#put(path, String(number), { ...headers, 'quorate-retry-age': '1s' })
      condition = { 'if-match': answer.headers['etag'] ?? '' }
    }
  }

  async #follow(standbyArchive: string): Promise<Follower[]> {
    const cluster = this.#cluster
    // A small value limit makes the mirror store its state in parts.
    const args = [...ARGS, ...(cluster.nodes.length > 1 ? ['--value-bytes-max', '200'] : [])]
    await using standby = await Cluster.start({ nodes: 1, main: cluster.node(0).main, args })
    const followers = await writeFollowerSamples(cluster, standby, (...request) => this.#send(...request))
    await standby.node(0).terminate()
    archive(standby, standbyArchive)
    return followers
  }

  /** Returns the context that the client gives to the first of two calls that it has combined. */
  async #narrowContext(): Promise<Fixture['narrowedContext']> {
    const path = kvPath('set', 'narrowed')
    this.#paths.add(path)
    const answer = await this.#send('POST', `${path}/update`, jsonBody({ add: ['covered', 'spared'] }))
    const [context] = narrowedContexts(contextOf(answer), [['covered'], ['spared']])
    return { path, context: context ?? '' }
  }

  /** The request stays in the member table, where only the cancellation keeps it from taking effect. */
  async #cancelReplacement(): Promise<Replacement> {
    const cluster = this.#cluster
    const replacement = { member: cluster.node(1).name, with: 'awaited' }
    const path = `/v1/cluster/members/${replacement.member}/replace`
    const untilPending = async (count: number): Promise<void> => {
      for (const node of cluster.nodes) {
        const hasCount = async (): Promise<boolean> =>
          (await cluster.json<{ replacements: unknown[] }>(node, '/v1/cluster')).replacements.length === count
        await until(`${node.name} has ${count} pending replacements`, hasCount, WITHIN_MS)
      }
    }
    await cluster.call(cluster.node(0), 'POST', path, jsonBody({ with: replacement.with }))
    await untilPending(1)
    await cluster.call(cluster.node(2), 'DELETE', path)
    await untilPending(0)
    return replacement
  }

  /** Waits until value files hold all three replicas of this many values. */
  async #untilOnDisk(count: number): Promise<void> {
    const haveMoved = async (): Promise<boolean> => {
      const stats = await Promise.all(this.#cluster.nodes.map((_, index) => storageStats(this.#cluster, index)))
      return stats.reduce((sum, { values }) => sum + (values?.onDisk ?? 0), 0) >= 3 * count
    }
    await until(`${count} values have moved to disk`, haveMoved, WITHIN_MS)
  }

  /** Overwrites filler keys until each node has replaced its early WAL segments by checkpoints. */
  async #forceCheckpoints(): Promise<void> {
    const { nodes } = this.#cluster
    const headers = { 'quorate-context': 'latest', 'quorate-w': 'all' }
    await until(
      'every node has written checkpoints',
      async () => {
        for (const key of 'abcdef') await this.#send('PUT', kvPath('filler', key), { headers, body: 'x'.repeat(8000) })
        const stats = await Promise.all(nodes.map((_, index) => storageStats(this.#cluster, index)))
        return stats.every(({ checkpoints }) => checkpoints >= 3)
      },
      WITHIN_MS,
    )
  }

  async #list(path: string): Promise<Fixture['listings'][number]> {
    const pages: Page[] = []
    do {
      const cursor = pages.at(-1)?.cursor
      pages.push(await this.#cluster.json<Page>(this.#cluster.node(0), cursor ? `${path}&cursor=${cursor}` : path))
    } while (pages.at(-1)?.more)
    return { path, pages }
  }

  #put(path: string, body: string | Buffer, headers: Readonly<Record<string, string>> = {}): Promise<Answer> {
    this.#paths.add(path)
    return this.#send('PUT', path, { body, headers: { 'content-type': 'text/plain', ...headers } })
  }

  /**
   * Rotates over the nodes, so that records hold the dots of several actors. Writes wait for all replicas or their
   * fallbacks.
   */
  async #send(method: 'PUT' | 'POST' | 'DELETE', path: string, options: CallOptions = {}): Promise<Answer> {
    const { serving, http } = this.#cluster
    const url = serving[this.#requests++ % serving.length]?.url ?? ''
    const headers = {
      ...(path.startsWith('/v1/kv/') && { 'quorate-w': 'all', 'quorate-timeout': '30000' }),
      ...options.headers,
    }
    const answer = await http.call(url, method, path, { ...options, headers })
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.body.toString()}`)
    return answer
  }
}

function contextOf({ headers }: Answer): string {
  return headers['quorate-context'] ?? ''
}
