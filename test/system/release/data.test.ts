// Opens copies of the data directories that each release wrote. The nodes' clocks are set relative to the time of the
// recording, so the result does not depend on today's date.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import {
  type Content,
  contentOf,
  type Fixture,
  FIXTURE_KINDS,
  type Page,
  type Recording,
  storageStats,
} from '../../../scripts/release/fixture.ts'
import { CONTESTED_PATH, FAILED, PASSED } from '../../../scripts/release/cancellation-fixture.ts'
import { type ChangeFixture, DEAD, NEWCOMER, pathsIn } from '../../../scripts/release/change-fixtures.ts'
import { follow, FOLLOWED, mirrorOnce } from '../../../scripts/release/follower-samples.ts'
import { LOCKED } from '../../../scripts/release/lock-samples.ts'
import { INTACT_PATH, type LossFixture, LOST_PATH } from '../../../scripts/release/loss-fixture.ts'
import type { PlacementFixture } from '../../../scripts/release/placement-fixture.ts'
import { recordingOf, releaseOf, releases } from '../../../scripts/release/releases.ts'
import { runCommand } from '../../../scripts/release/surface/probe.ts'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type Answer, type CallOptions, jsonBody, kvPath } from '../../../scripts/harness/http-client.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { IS_RELEASE } from '../../suites.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
const WITHIN_MS = 180_000
const NOT_FOUND: Content = { status: 404, headers: {}, body: null }
const EVERY_PRIMARY = { 'quorate-r': 'all', 'quorate-sloppy': '?0', 'quorate-timeout': '15000' }
/**
 * The cache keys that may miss once the last node of a cluster is back. It drops a value whose touch it has missed at the
 * first expiry, and what it receives for the full bucket evicts other keys.
 */
const MAY_MISS = /^\/v1\/kv\/(cache\/hinted%2Ftouched|crowded)/

/**
 * Beside the latest release, CI opens the first recording of each format: disk format 5, backup format 1 and disk
 * format 6. The release check opens all.
 */
const FIRST_OF_A_FORMAT = new Set(['single of 0.1.0', 'single of 0.2.0', 'cluster of 0.3.0'])
const sampled = IS_RELEASE ? releases() : [releaseOf()]

const allRecordings = releases().flatMap(({ version, commit }) =>
  FIXTURE_KINDS.map(({ name }) => {
    const [fixture, archive] = fixtureOf<Fixture>(commit, name)
    return [
      `${name} of ${version}`,
      { ...fixture, keys: fixture.keys.filter(({ path }) => fixture.nodes === 1 || !MAY_MISS.test(path)) },
      archive,
    ] as const
  }),
)

const isLatest = (name: string): boolean => name.endsWith(` ${releaseOf().version}`)
const recordings = allRecordings.filter(([name]) => IS_RELEASE || isLatest(name) || FIRST_OF_A_FORMAT.has(name))
const isIn = (path: string, ...buckets: string[]): boolean => buckets.includes(path.split('/')[3] ?? '')
/** These keys take no PUT. */
const isDataType = (path: string): boolean => isIn(path, 'counter', 'set', 'map')

/** The flag for Node that sets its clock to this long after the recording. */
function clockFlag(fixture: Recording, ageMs: number): string {
  const shiftClock = `const now = Date.now; Date.now = () => now() + ${fixture.recordedAtMs + ageMs - Date.now()}`
  return `--import=data:text/javascript,${encodeURIComponent(shiftClock)}`
}

/** Adds the flag to the options that start a command from its bundle. */
const envWith = (flag: string) => ({ NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} ${flag}` })

/** Unpacks the directories for nodes on free ports. No node is started yet. */
async function unpack(fixture: Recording, archive: string, ageMs: number): Promise<Cluster> {
  const flag = clockFlag(fixture, ageMs)
  const args = [...fixture.args, ...SLOW_FAILURE_DETECTION]
  const cluster = await Cluster.prepare({ nodes: fixture.nodes, args, runtimeFlags: () => [flag] })
  execFileSync('tar', ['-xzf', archive, '--no-same-owner', '-C', cluster.folder])
  return cluster
}

async function hintsDelivered(cluster: Cluster): Promise<void> {
  await cluster.whole(WITHIN_MS)
  for (const node of cluster.nodes) {
    const isEmpty = async () => (await cluster.json<{ hints: number }>(node, '/v1/hints')).hints === 0
    await until(`${node.name} has delivered its hints`, isEmpty, WITHIN_MS)
  }
}

/** The keys that transactions had locked must have their final values, and be free for the next transaction. */
async function expectResolved(cluster: Cluster, { lockedKeys = [] }: Fixture): Promise<void> {
  const node = cluster.node(cluster.nodes.length - 1)
  for (const { path, text } of lockedKeys) {
    const { status, body } = await cluster.http.call(node.url, 'GET', path, { headers: EVERY_PRIMARY })
    expect([status, status === 404 ? null : body.toString()], path).toEqual([text === null ? 404 : 200, text])
    const ops = [{ op: 'delete', key: decodeURIComponent(path.split('/')[4]!) }]
    await cluster.call(node, 'POST', `/v1/transactions/${LOCKED}?timeout=15s`, jsonBody({ ops }))
  }
}

describe.each(recordings)('%s, an hour later', (name, fixture, archive) => {
  /** CI leaves out the slowest cases for the cluster of an older release. */
  const hasSlowCases = IS_RELEASE || isLatest(name) || fixture.nodes === 1
  let cluster: Cluster
  let requests = 0
  const call = (
    method: 'GET' | 'PUT' | 'POST',
    path: string,
    headers: CallOptions['headers'],
    body?: string,
  ): Promise<Answer> =>
    cluster.http.call(cluster.node(requests++ % fixture.nodes).url, method, path, {
      headers: { ...(method === 'GET' ? EVERY_PRIMARY : { 'quorate-w': 'all' }), ...headers },
      ...(body !== undefined && { body }),
    })
  const heldHints: number[] = []

  beforeAll(async () => {
    cluster = await unpack(fixture, archive, HOUR_MS)
    // The last node is the target of the hints.
    await cluster.startNodes(cluster.nodes.slice(0, -1))
    for (const node of cluster.serving) heldHints.push((await cluster.json<{ hints: number }>(node, '/v1/hints')).hints)
    const last = cluster.node(fixture.nodes - 1)
    await cluster.startNodes([last], ...(fixture.retries ? ['--resp-port', String(last.respPort)] : []))
    await hintsDelivered(cluster)
  }, 2 * WITHIN_MS)
  afterAll(() => cluster.stop())

  test('each directory is read whole', async () => {
    for (const [index, node] of cluster.nodes.entries()) {
      const { recovery } = await cluster.json<{ recovery: object }>(node, '/v1/stats')
      expect(recovery, node.name).toMatchObject({ isNew: false, damaged: [], ...fixture.stored[index] })
      expect(await cluster.repair(node), node.name).toMatchObject({ filling: 0 })
    }
    expect(heldHints).toEqual(fixture.stored.slice(0, -1).map(({ hints }) => hints))
    expect(heldHints.some((count) => count > 0)).toBe(fixture.nodes > 1)
  })

  test('the cluster keeps its identity, placement and bucket settings', async () => {
    for (const node of cluster.nodes) {
      expect(await cluster.json(node, '/v1/cluster')).toMatchObject({ id: fixture.clusterId, change: null })
      expect(await cluster.json(node, '/v1/ring')).toMatchObject({ preferenceLists: fixture.preferenceLists })
      expect(await cluster.json(node, '/v1/buckets')).toMatchObject(fixture.buckets as object)
    }
  })

  test('every key reads as it did, and hints alone have brought the last node up to date', async () => {
    for (const { path, content } of fixture.keys) {
      const answer = await call('GET', `${path}?explain=1`, {})
      expect(contentOf(answer), path).toMatchObject(content)
      // Replicas purge tombstones and expired versions independently.
      if (content.status === 404 || path.endsWith('partly-deleted')) continue
      // These leave no hints.
      if (isIn(path, 'atomic', 'redis-0') || path.includes('/cleared-') || path.includes('hinted%2Ftouched')) continue
      const versions = answer.headers['quorate-explain']?.match(/versions="[^"]*"/g) ?? []
      expect(new Set(versions).size, `${path}: ${answer.headers['quorate-explain']}`).toBe(1)
    }
  })

  if (fixture.followers && fixture.nodes > 1)
    test('each node has read its own value files', async () => {
      for (const index of cluster.nodes.keys()) {
        const { values } = await storageStats(cluster, index)
        expect(values).toMatchObject({ corrupt: 0, repaired: 0 })
        expect(values?.reads).toBeGreaterThan(0)
      }
    })

  // Older recordings have no samples of later features.
  if (fixture.followers) {
    test('its feed cursors deliver what their consumers have missed', async () => {
      for (const [index, recorded] of fixture.followers!.entries()) {
        const { follower, delivered } = await follow(cluster, recorded)
        expect(follower.copy).toEqual((await follow(cluster, { query: recorded.query, copy: {} })).follower.copy)
        if (index === 0) expect(new Set(delivered)).toEqual(new Set(['key-0', 'key-1', 'key-12']))
      }
    })

    test('its feed cursor resumes an event stream', async () => {
      const headers = { accept: 'text/event-stream', 'last-event-id': fixture.followers![0]!.cursor! }
      const { body } = await fetch(`${cluster.node(0).url}/v1/changes/followed`, { headers })
      const deletion = '{"key":"key-1","deleted":true}'
      let text = ''
      for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
        text += chunk
        if (text.includes(deletion)) break
      }
      expect(text).toContain(deletion)
    })

    if (hasSlowCases)
      test('a mirror continues from the state in its standby', async () => {
        await using standby = await unpack({ ...fixture, nodes: 1 }, archive.replace(/tar\.gz$/, 'standby.$&'), HOUR_MS)
        await standby.startNodes(standby.nodes)
        // A target from before feature level 11 needs this upgrade step.
        const { featureLevel } = releaseOf(name.split(' ').at(-1))
        if (featureLevel < 11) await standby.configure(FOLLOWED, { standby: true })
        const refused = await standby.http.call(standby.node(0).url, 'PUT', kvPath(FOLLOWED, 'own'), { body: 'own' })
        expect(JSON.parse(refused.body.toString())).toMatchObject({ code: 'standby' })
        const { status, stdout } = await mirrorOnce(cluster, standby, { NODE_OPTIONS: clockFlag(fixture, HOUR_MS) })
        expect(status, stdout).toBe(0)
        expect(JSON.parse(stdout)).toMatchObject({ written: 2, deleted: 1, unchanged: 0 })
        const copyOf = async (side: Cluster) => (await follow(side, { query: {}, copy: {} })).follower.copy
        expect(await copyOf(standby)).toEqual(await copyOf(cluster))
      })

    test('the Redis port serves its hashes', async () => {
      using redis = await RawClient.connect(cluster.node(fixture.nodes - 1).respPort)
      expect(await redis.pipeline('HGETALL checkpoint/hash', 'HGETALL wal/binary-hash')).toEqual([
        ['*4', '$name', '$alice', '$visits', '$1'],
        ['*2', '$\u00FF', '$\0\u0080'],
      ])
    })
  }

  if (fixture.lockedKeys) {
    test('its committed transaction is completed, and its undecided one is undone', async () => {
      await expectResolved(cluster, fixture)
      const resolved = cluster.nodes.map((node) => cluster.metric(node, 'quorate_transaction_locks_resolved_total'))
      expect((await Promise.all(resolved)).reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(2)
    })

    test('the Redis port serves its sets, sorted sets and binary keys', async () => {
      using redis = await RawClient.connect(cluster.node(fixture.nodes - 1).respPort)
      for (const prefix of ['checkpoint', 'wal', ...(fixture.nodes > 1 ? ['hinted'] : [])]) {
        const replies = await redis.pipeline(
          'SELECT 0',
          `SMISMEMBER ${prefix}/set admin guest gone`,
          `SMEMBERS ${prefix}/binary-set`,
          `ZRANGE ${prefix}/sorted-set 0 -1 WITHSCORES`,
          `ZRANGE ${prefix}/binary-sorted-set 0 -1`,
          'SELECT 1',
          ['GET', Buffer.from(`${prefix}/\u00FF`, 'latin1')],
        )
        expect(replies, prefix).toEqual([
          '+OK',
          ['*3', ':1', ':1', ':0'],
          ['*1', '$\u00FF\0'],
          ['*6', '$alice', '$-inf', '$bob', '$2.5', '$carol', '$2.5'],
          ['*1', '$\u00FF\0'],
          '+OK',
          '$binary key',
        ])
      }
    })
  }

  test('its cursors continue the same listings', async () => {
    for (const { path, pages } of fixture.listings) {
      expect(pages.length).toBeGreaterThan(1)
      for (const [index, { cursor }] of pages.slice(0, -1).entries()) {
        const rest: string[] = []
        for (let page: Page = { keys: [], cursor, more: true }; page.more; rest.push(...page.keys))
          page = await cluster.json<Page>(cluster.node(index % fixture.nodes), `${path}&cursor=${page.cursor}`)
        expect(rest).toEqual(pages.slice(index + 1).flatMap(({ keys }) => keys))
      }
    }
  })

  if (hasSlowCases)
    test('its ETags and contexts work in reads', async () => {
      for (const { path, content, context } of fixture.keys) {
        const { etag = '' } = content.headers
        if (content.status === 200) expect((await call('GET', path, { 'if-none-match': etag })).status, path).toBe(304)
        if (context !== null)
          expect((await call('GET', path, { 'quorate-context': context })).status, path).toBe(content.status)
      }
    })

  test('a retry with one of its idempotency keys is the same write', async () => {
    for (const { path, headers, body, version } of fixture.idempotentPuts) {
      expect((await call('PUT', path, headers, body)).headers['quorate-version'], path).toBe(version)
      expect((await call('PUT', path, headers, '"another body"')).status, path).toBe(422)
      const before = fixture.keys.find((key) => key.path === path)?.content
      expect(contentOf(await call('GET', path, {})), path).toEqual(before)
    }
  })

  if (fixture.retries) {
    test('a retry in a counter, set or map changes nothing, and a new write does', async () => {
      for (const { path, operation, headers, body } of fixture.retries ?? []) {
        const read = async () => (await call('GET', path, {})).body.toString()
        const before = await read()
        expect((await call('POST', `${path}/${operation}`, headers, body)).status, path).toBe(200)
        expect(await read(), path).toBe(before)
        await call('POST', `${path}/${operation}`, { ...headers, 'idempotency-key': 'another' }, body)
        expect(await read(), path).not.toBe(before)
      }
    })

    test('the Redis port serves the keys that were written through it', async () => {
      using redis = await RawClient.connect(cluster.node(fixture.nodes - 1).respPort)
      const replies = await redis.pipeline('GET checkpoint/text', 'GET wal/number', 'TTL wal/text', 'DBSIZE')
      expect(replies).toEqual([
        '$good day',
        '$42',
        ':-1',
        `:${fixture.keys.filter(({ path }) => isIn(path, 'redis-0')).length}`,
      ])
    })
  }

  if (hasSlowCases)
    test('a write with one of its contexts replaces exactly what that context had seen', async () => {
      for (const { path, context, unseen } of fixture.partialContexts) {
        await call('PUT', path, { 'quorate-context': context }, 'new')
        const siblings = contentOf(await call('GET', path, {})).body as readonly { text: string }[]
        expect(siblings.map(({ text }) => text).sort(), path).toEqual([unseen, 'new'].sort())
      }
      for (const { path, content, context } of fixture.keys) {
        if (context === null || isDataType(path) || fixture.partialContexts.some((partial) => partial.path === path))
          continue
        const { etag, 'quorate-revision': revision } = content.headers
        const written = await call(
          'PUT',
          path,
          { 'quorate-context': context, ...(etag && { 'if-match': etag }) },
          'new',
        )
        expect(written.status, `${path}: ${written.body.toString()}`).toBeLessThan(300)
        if (revision) expect(Number(written.headers['quorate-revision']), path).toBeGreaterThan(Number(revision))
        expect((await call('GET', path, {})).body.toString(), path).toBe('new')
      }
    })

  // 0.2.0 wrote the first backups.
  if (fixture.retries && fixture.nodes === 1 && (IS_RELEASE || name.endsWith(' 0.2.0')))
    test('its backup is the base of a differential one', async () => {
      const env = { ...envWith(clockFlag(fixture, HOUR_MS)), QUORATE_URL: cluster.node(0).url }
      const files = [join(cluster.folder, 'differential'), '--base', archive.replace(/tar\.gz$/, 'backup'), '--json']
      const saved = await runCommand(MAIN, ['backup', ...files], env)
      expect(saved.status, saved.stdout).toBe(0)
      const { keys, changed } = JSON.parse(saved.stdout) as { keys: number; changed: number }
      expect(changed).toBeLessThan(keys)
      const verified = await runCommand(MAIN, ['restore', ...files, '--verify'], env)
      expect([verified.status, JSON.parse(verified.stdout)]).toMatchObject([0, { keys }])
    })

  if (fixture.narrowedContext)
    test('a removal with its narrowed context spares what a later call has added', async () => {
      const { path, context } = fixture.narrowedContext!
      const headers = { 'content-type': 'application/json', 'quorate-context': context }
      expect((await call('POST', `${path}/update`, headers, '{"remove":["covered","spared"]}')).status).toBe(200)
      expect(JSON.parse((await call('GET', path, {})).body.toString())).toEqual({ value: ['spared'] })
    })

  if (fixture.fencedPuts)
    test('a retry of its fenced writes adds no sibling', async () => {
      for (const { path, body, untilMs, id } of fixture.fencedPuts!) {
        const read = async () => (await call('GET', path, {})).body.toString()
        expect(await read(), path).toBe(body)
        const headers = { 'content-type': 'text/plain', 'quorate-fence': `${untilMs}.${untilMs + 2 * HOUR_MS}.${id}` }
        expect((await call('PUT', path, headers, body)).status, path).toBeLessThan(300)
        expect(await read(), path).toBe(body)
      }
    })

  // This test changes the members, so it comes last.
  if (fixture.cancelledReplacement && IS_RELEASE)
    test('its cancelled replacement stays cancelled when the awaited node joins, and a new one counts', async () => {
      const { member, with: awaited } = fixture.cancelledReplacement!
      const pending = async () =>
        (await cluster.json<{ replacements: object[] }>(cluster.node(0), '/v1/cluster')).replacements
      expect(await pending()).toEqual([])
      const names = [...cluster.nodes.map(({ name }) => name), awaited]
      const joining = await cluster.another(awaited, join(cluster.folder, awaited))
      cluster.nodes = [...cluster.nodes, joining]
      await cluster.startNodes([joining], ...fixture.args, ...SLOW_FAILURE_DETECTION)
      await cluster.untilStable()
      const { members } = (await cluster.members(joining))!
      expect(members.map(({ name }) => name).sort()).toEqual(names.sort())

      const path = `/v1/cluster/members/${member}/replace`
      await cluster.call(cluster.node(0), 'POST', path, jsonBody({ with: 'another' }))
      expect(await pending()).toHaveLength(1)
      await cluster.call(cluster.node(0), 'DELETE', path)
      expect(await pending()).toEqual([])
    })
})

// CI ages the latest release's single node. The release check ages every single node, and the latest release's cluster.
const aged = recordings.filter(([name, { nodes }]) =>
  IS_RELEASE ? isLatest(name) || nodes === 1 : isLatest(name) && nodes === 1,
)

test.each(aged)(
  '%s has lost only expired values after twenty years',
  { timeout: 2 * WITHIN_MS },
  async (_name, fixture, archive) => {
    await using cluster = await unpack(fixture, archive, 20 * YEAR_MS)
    await cluster.startNodes(cluster.nodes)
    await hintsDelivered(cluster)
    await expectResolved(cluster, fixture)
    const { url } = cluster.node(fixture.nodes - 1)
    for (const { path, content, context } of fixture.keys) {
      const answer = await cluster.http.call(url, 'GET', path, { headers: EVERY_PRIMARY })
      expect(contentOf(answer), path).toMatchObject(path.endsWith('expires-in-a-week') ? NOT_FOUND : content)
      if (context === null || isDataType(path)) continue
      await cluster.http.call(url, 'PUT', path, {
        body: 'new',
        headers: { 'quorate-context': context, 'quorate-w': 'all' },
      })
      expect((await cluster.http.call(url, 'GET', path, { headers: EVERY_PRIMARY })).body.toString(), path).toBe('new')
    }
  },
)

function fixtureOf<T extends Recording>(commit: string, name: string): readonly [fixture: T, archive: string] {
  const base = join(recordingOf(commit), name)
  return [JSON.parse(readFileSync(`${base}.json`, 'utf8')) as T, `${base}.tar.gz`]
}

/** By bucket mode: the operation and body of a write to a new key, and the value that it leaves. */
const UPDATES: Readonly<Record<string, readonly [string, object, unknown]>> = {
  counter: ['increment', { by: 7 }, 7],
  set: ['update', { add: ['new'] }, ['new']],
  map: ['update', { set: { new: 7 } }, { new: 7 }],
}

test.each(sampled)(
  'every bucket of $version takes writes while a member stays down',
  { timeout: 2 * WITHIN_MS },
  async ({ commit }) => {
    const [fixture, archive] = fixtureOf<Fixture>(commit, 'cluster')
    await using cluster = await unpack(fixture, archive, HOUR_MS)
    await cluster.startNodes(cluster.nodes.slice(0, -1))
    await untilOneIsDown(cluster)
    const { buckets } = fixture.buckets as { buckets: { name: string; settings: { conflict: string } }[] }
    for (const { name, settings } of [...buckets, { name: 'samples', settings: { conflict: 'siblings' } }]) {
      for (const node of cluster.serving) {
        const path = kvPath(name, `through-${node.name}`)
        const [operation, body, value = 'new'] = UPDATES[settings.conflict] ?? []
        if (body) await cluster.call(node, 'POST', `${path}/${operation}?timeout=15s`, jsonBody(body))
        else await cluster.call(node, 'PUT', `${path}?timeout=15s`, jsonBody({ value }))
        // A full cache may evict the key at once, and this bucket's quorums do not overlap.
        if (name === 'crowded' || name === 'pairs') continue
        expect(await cluster.json(node, `${path}?timeout=15s`), path).toEqual({ value })
      }
    }
  },
)

async function untilOneIsDown(cluster: Cluster): Promise<void> {
  for (const node of cluster.serving) {
    const isOneDown = async () =>
      (await cluster.members(node))?.members.filter(({ status }) => status === 'unreachable').length === 1
    await until(`${node.name} reaches all members but one`, isOneDown, WITHIN_MS)
  }
}

describe.each(sampled)('a change of members that $version has left', { timeout: 2 * WITHIN_MS }, ({ commit }) => {
  /** Starts all nodes but the dead member, reads the recorded keys and writes more. Returns the paths of all. */
  async function reopen(cluster: Cluster, { buckets }: ChangeFixture): Promise<string[]> {
    await cluster.startNodes(cluster.nodes.filter(({ name }) => name !== DEAD))
    await untilOneIsDown(cluster)
    const call = (method: 'GET' | 'PUT', path: string, options?: CallOptions) =>
      cluster.call(cluster.node(1), method, `${path}?timeout=15s`, options)
    for (const path of pathsIn(buckets)) expect(String((await call('GET', path)).body)).toBe(path)
    const added = pathsIn(buckets, ['upgraded'])
    for (const path of added) await call('PUT', path, { body: path })
    return [...pathsIn(buckets), ...added]
  }

  /** The members must become those in `cluster.nodes`, and the newcomer must have received its keys. */
  async function expectFinished(cluster: Cluster, paths: readonly string[]): Promise<void> {
    await cluster.untilStable()
    await cluster.whole(WITHIN_MS)
    const newcomer = cluster.named(NEWCOMER)
    const members = cluster.nodes.map(({ name }) => ({ name }))
    expect(await cluster.json(newcomer, '/v1/cluster')).toMatchObject({ members, replacements: [] })
    let share = 0
    for (const path of paths) {
      const [bucket = '', key = ''] = path.split('/').slice(3)
      if ((await cluster.primariesOf(bucket, key)).includes(NEWCOMER)) share++
    }
    expect(share).toBeGreaterThan(0)
    expect((await storageStats(cluster, cluster.nodes.indexOf(newcomer))).keys).toBeGreaterThanOrEqual(share)
    for (const path of paths)
      expect(String((await cluster.call(newcomer, 'GET', path, { headers: EVERY_PRIMARY })).body)).toBe(path)
  }

  test.for(['stays dead', ...(IS_RELEASE ? ['returns'] : [])])(
    'finishes a replacement whose member %s',
    async (fate) => {
      const [fixture, archive] = fixtureOf<ChangeFixture>(commit, 'replacement')
      await using cluster = await unpack(fixture, archive, HOUR_MS)
      const paths = await reopen(cluster, fixture)
      expect(await cluster.json(cluster.node(0), '/v1/cluster')).toMatchObject({ replacements: [{}] })
      const replaced = cluster.named(DEAD)
      if (fate === 'returns') {
        await cluster.startNodes([replaced])
        await cluster.whole(WITHIN_MS)
      }
      const newcomer = await cluster.another(NEWCOMER, join(cluster.folder, NEWCOMER))
      cluster.nodes = [...cluster.nodes, newcomer]
      await cluster.startNodes([newcomer], ...fixture.args, ...SLOW_FAILURE_DETECTION)
      await until(`${DEAD} has left`, () => !replaced.running, WITHIN_MS)
      cluster.nodes = cluster.nodes.filter((node) => node !== replaced)
      await expectFinished(cluster, paths)
    },
  )

  test('finishes a join when the member that it waits for returns', async () => {
    const [fixture, archive] = fixtureOf<ChangeFixture>(commit, 'join')
    await using cluster = await unpack(fixture, archive, HOUR_MS)
    const paths = await reopen(cluster, fixture)
    expect((await cluster.members(cluster.node(0)))?.change?.waitingFor).toContain(DEAD)
    await cluster.startNodes([cluster.named(DEAD)])
    await expectFinished(cluster, paths)
  })
})

/** What a backup keeps of a read: restored values get new versions and timestamps. */
function restorable({ status, headers, body }: Content): object {
  const isKept = (name: string): boolean => /^(content|quorate-(siblings|expires|meta))/.test(name)
  const siblings = Array.isArray(body) ? (body as Record<string, unknown>[]) : null
  return {
    status,
    headers: Object.entries(headers)
      .filter(([name]) => isKept(name))
      .sort(),
    body: siblings?.map(({ text, contentType, meta }) => JSON.stringify([text, contentType, meta])).sort() ?? body,
  }
}

/** The backups of a cluster have the same format as those of a single node. */
const restored = recordings.filter(([, { nodes }]) => IS_RELEASE || nodes === 1)

const backups = restored.flatMap(([name, fixture, archive]) => {
  const file = (ending: string): string => archive.replace(/tar\.gz$/, ending)
  const full = [`backup of ${name}`, fixture, [file('backup')]] as const
  const withBase = [file('differential.backup'), '--base', file('base.backup')]
  const differential = [`differential backup of ${name}`, fixture, withBase] as const
  // Differential backups came with the same feature level as narrowed contexts.
  return [...(fixture.retries ? [full] : []), ...(fixture.narrowedContext ? [differential] : [])]
})

test.each(backups)(
  'the %s restores every value and bucket',
  { timeout: 2 * WITHIN_MS },
  async (_name, fixture, files) => {
    const flag = clockFlag(fixture, HOUR_MS)
    await using cluster = await Cluster.start({ nodes: 1, args: fixture.args, runtimeFlags: () => [flag] })
    const { url } = cluster.node(0)
    const args = ['restore', ...files, '--url', url, '--json']
    const { status, stdout } = await runCommand(MAIN, args, envWith(flag))
    expect(status, stdout).toBe(0)
    expect(await cluster.json(cluster.node(0), '/v1/buckets')).toMatchObject(fixture.buckets as object)
    for (const { path, content } of fixture.keys) {
      const read = contentOf(await cluster.http.call(url, 'GET', path))
      // The new node evicts other keys than the old ones did.
      if (isIn(path, 'crowded') && [read.status, content.status].includes(404)) continue
      expect(restorable(read), path).toEqual(restorable(content))
    }
  },
)

test.each(restored.filter(([, { snapshotBackup }]) => snapshotBackup))(
  'the backup that %s read from a snapshot has its committed transaction whole, and nothing of its undecided one',
  { timeout: 2 * WITHIN_MS },
  async (_name, fixture, archive) => {
    const flag = clockFlag(fixture, HOUR_MS)
    await using cluster = await Cluster.start({ nodes: 1, args: fixture.args, runtimeFlags: () => [flag] })
    const file = archive.replace(/tar\.gz$/, 'snapshot.backup')
    const { keys, snapshotAt } = fixture.snapshotBackup!
    const args = ['restore', file, '--url', cluster.node(0).url, '--json']
    const { status, stdout } = await runCommand(MAIN, args, envWith(flag))
    expect(status, stdout).toBe(0)
    expect(JSON.parse(stdout)).toMatchObject({ stored: keys, snapshot: true, snapshotAt })
    await expectResolved(cluster, fixture)
  },
)

test.each(sampled.filter(({ featureLevel }) => featureLevel >= 6))(
  'a loss that $version has left open is reported until it is restored and accepted',
  { timeout: 2 * WITHIN_MS },
  async ({ commit }) => {
    const [fixture, archive] = fixtureOf<LossFixture>(commit, 'loss')
    await using cluster = await unpack(fixture, archive, HOUR_MS)
    await cluster.startNodes(cluster.nodes)
    await cluster.whole(WITHIN_MS)
    const node = cluster.node(0)
    const read = async (path: string) => (await cluster.http.call(node.url, 'GET', path)).body.toString()
    expect(await cluster.json(node, '/v1/cluster')).toMatchObject({ losses: fixture.losses })
    expect(await read(INTACT_PATH)).toBe(INTACT_PATH)
    expect(JSON.parse(await read(LOST_PATH))).toMatchObject({ status: 500, code: 'value-lost', absent: true })

    const env = { ...envWith(clockFlag(fixture, HOUR_MS)), QUORATE_URL: node.url }
    expect(await runCommand(MAIN, ['restore', join(recordingOf(commit), 'loss.backup')], env)).toMatchObject({
      status: 0,
    })
    await cluster.call(node, 'POST', '/v1/repair/accept-loss')
    expect(await read(LOST_PATH)).toBe(LOST_PATH)
    expect(await cluster.json(node, '/v1/cluster')).not.toHaveProperty('losses')
  },
)

test.each(sampled.filter(({ featureLevel }) => featureLevel >= 9))(
  'a cluster that has grown under $version keeps its placement and its order of primaries',
  { timeout: 2 * WITHIN_MS },
  async ({ commit }) => {
    const [fixture, archive] = fixtureOf<PlacementFixture>(commit, 'placement')
    await using cluster = await unpack(fixture, archive, HOUR_MS)
    // With a member down, the others could not repeat a switch of the order that they had failed to read.
    await cluster.startNodes(cluster.nodes.slice(0, -1))
    for (const node of cluster.serving) {
      expect(await cluster.json(node, '/v1/ring')).toMatchObject(fixture.ring)
      expect(await cluster.json(node, '/v1/cluster')).toMatchObject({ members: fixture.members, change: null })
    }
  },
)

test.each(sampled.filter(({ featureLevel }) => featureLevel >= 11))(
  'a conditional write that $version has cancelled does not return as a sibling',
  { timeout: 2 * WITHIN_MS },
  async ({ commit }) => {
    const [fixture, archive] = fixtureOf<Recording>(commit, 'cancellation')
    await using cluster = await unpack(fixture, archive, HOUR_MS)
    const stranded = cluster.node(0)
    const read = async (headers: Readonly<Record<string, string>>) =>
      (await cluster.http.call(stranded.url, 'GET', CONTESTED_PATH, { headers })).body.toString()
    await cluster.startNodes([stranded])
    expect(await read({ 'quorate-r': '1' })).toBe(FAILED)
    await cluster.startNodes(cluster.nodes.slice(1))
    await cluster.whole(WITHIN_MS)
    expect(await read(EVERY_PRIMARY)).toBe(PASSED)
  },
)
