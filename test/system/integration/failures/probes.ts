// The rows of the table in docs/operations/failures.md. Each probe tries its operations once through one node. Its
// cell says "yes", unless it throws an `Outcome` with another text.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Redis } from 'ioredis6'
import { expect } from 'vitest'
import type { Cluster, MembersJson } from '../../../../scripts/harness/cluster.ts'
import { jsonBody, type Method, resendAfterPause } from '../../../../scripts/harness/http-client.ts'
import type { NodeProcess } from '../../../../scripts/harness/node-process.ts'
import { KeyvQuorate } from '../../../../src/clients/adapters/keyv.ts'
import { QuorateStore } from '../../../../src/clients/adapters/session.ts'
import quorateDriver from '../../../../src/clients/adapters/unstorage.ts'
import {
  type Bucket,
  type BucketSettings,
  type Client,
  connect,
  StorageFullError,
  UnavailableError,
} from '../../../../src/clients/client/index.ts'
import { runCli } from '../../../tools/cli/fake-node.ts'
import { CLOSED, RawClient } from '../../../../scripts/harness/raw-redis-client.ts'
import { POLL } from './states.ts'

export interface Site {
  readonly cluster: Cluster
  /** The node that gets the requests. Its name is also the key that they change. */
  readonly node: NodeProcess
  /** Another, healthy cluster, with a feed in the bucket `inbound`. */
  readonly standby: Cluster
  /** What the page says. */
  readonly expected: string
  /** How long tools and clients retry. It is short only where the page says that they fail. */
  readonly patience: string
}

export class Outcome extends Error {
  readonly cell: string

  constructor(cell: string | number, detail: string) {
    super(detail)
    this.cell = String(cell)
  }
}

export const SEEDED = '"seeded"'

/** Creates what the probes use, while the cluster is healthy. */
export async function seed(cluster: Cluster): Promise<void> {
  const site = { cluster, node: cluster.node(0) }
  const names = [0, 2].map((index) => cluster.node(index).name)
  const feed = { conflict: 'lww', changesSeconds: 3600 }
  const buckets = { feed, cache: { preset: 'cache' }, 'redis-0': { conflict: 'atomic' } }
  const modes = ['siblings', 'lww', 'atomic', 'counter', 'set', 'map'].map(
    (conflict) => [conflict, { conflict }] as const,
  )
  const doomed = names.flatMap((name) => ['all-0', 'all-1', 'some-0', 'some-1'].map((prefix) => `${prefix}-${name}`))
  await Promise.all([...Object.entries(buckets), ...modes].map(([name, settings]) => cluster.configure(name, settings)))
  const keys = ['kept', ...names.flatMap((name) => [`deleted-${name}`, `changed-${name}`])]
  const ops = ['siblings', 'lww', 'atomic', 'feed', 'redis-0', ...doomed].flatMap((bucket) =>
    keys.map((key) => ({ op: 'put', bucket, key, text: SEEDED, w: 'all' })),
  )
  await batch(site, ops)
  await cluster.quiet()
}

async function http(
  site: Pick<Site, 'cluster' | 'node'>,
  request: string,
  body?: object,
  headers = {},
): Promise<string> {
  const [method, path] = request.replaceAll('$key', site.node.name).split(' ') as [Method, string]
  const all = { 'quorate-timeout': '60s', ...headers }
  const options = { timeoutMs: 90_000, ...(body ? jsonBody(body, all) : { headers: all }) }
  const answer = await resendAfterPause(() => site.cluster.http.call(site.node.url, method, path, options))
  if (answer.status >= 300) throw new Outcome(answer.status, `${request}: ${answer.body.toString()}`)
  return answer.body.toString()
}

async function batch(site: Pick<Site, 'cluster' | 'node'>, ops: readonly object[]): Promise<void> {
  const { results } = JSON.parse(await http(site, 'POST /v1/batch', { ops })) as { results: { status: number }[] }
  for (const result of results) if (result.status >= 300) throw new Outcome(result.status, JSON.stringify(result))
}

export async function cli({ node }: Pick<Site, 'node'>, line: string, stdin = ''): Promise<string> {
  const { status, stdout, stderr } = await runCli(line.split(' '), { stdin, env: { QUORATE_URL: node.url } })
  if (status !== 0) throw new Outcome(`exit ${status}`, `${line}: ${stderr}`)
  return stdout
}

export type Probe = (site: Site) => Promise<unknown>

const reads =
  (path: string, text = 'seeded'): Probe =>
  async (site) =>
    expect(await http(site, `GET ${path}`)).toContain(text)
const sends =
  (request: string, body?: object, headers?: object): Probe =>
  async (site) => {
    await http(site, request, body, headers)
  }
const inBoth = (probeOf: (path: string) => Probe): Probe[] =>
  ['siblings', 'lww'].map((mode) => probeOf(`/v1/kv/${mode}`))

const transacts =
  (op: string): Probe =>
  async (site) => {
    // Of these keys, only `changed-…` has a value, and only these probes use it in this bucket.
    const ops = [`changed-${site.node.name}`, `${op}-${site.node.name}`].map((key) => ({
      op,
      key,
      ...(op === 'put' && { json: 1 }),
    }))
    await http(site, 'POST /v1/transactions/atomic', { ops }).catch(async (error: unknown) => {
      if (error instanceof Outcome && error.cell === '507' && error.message.includes('not-applied'))
        await expect(http(site, `GET /v1/kv/atomic/${op}-$key`)).rejects.toMatchObject({ cell: '404' })
      throw error
    })
  }

const withClient =
  (use: (client: Client, key: string, timeout: string) => Promise<unknown>): Probe =>
  async ({ node, patience }) => {
    try {
      await using client = await connect(node.url, { timeout: patience })
      await use(client, `client-${node.name}`, patience)
    } catch (error) {
      if (error instanceof StorageFullError) throw new Outcome(507, error.message)
      throw error instanceof UnavailableError ? new Outcome('gives up', error.message) : error
    }
  }

/** One client creates the bucket, and another writes enough keys to use every node as a coordinator. */
const inNewBucket =
  (conflict: BucketSettings['conflict'], write: (bucket: Bucket<unknown>, key: string) => Promise<unknown>): Probe =>
  async (site) => {
    const name = `client-${conflict}-${site.node.name}`
    await withClient((client) => client.createBucket(name, { conflict }))(site)
    await withClient((client) =>
      Promise.all(Array.from({ length: 12 }, (_, key) => write(client.bucket(name), `k${key}`))),
    )(site)
  }

const redis =
  (command: string, expected: string, database = 0): Probe =>
  async (site) => {
    const { node } = site
    using client = await RawClient.connect(node.respPort)
    await client.send('SELECT', database)
    const reply = String(await client.send(...command.replace('$key', node.name).split(' ')))
    // A node without a quorum closes its connections every few seconds, so that clients ask a Sentinel again.
    if (reply === CLOSED && site.expected === 'TRYAGAIN') await redis(command, expected, database)(site)
    else if (reply !== expected) throw new Outcome(reply.replace(/^-(\w+).*/, '$1'), reply)
  }

const backsUp =
  (flags: string): Probe =>
  async (site) => {
    const file = join(site.cluster.folder, `${site.node.name}-${flags.length}.backup`)
    expect(await cli(site, `backup ${file} --bucket feed --retry-for ${site.patience}${flags}`)).toContain('5 keys')
  }

/** Asks this node's Sentinel first. */
const setsThroughSentinel: Probe = async ({ cluster, node, patience }) => {
  const sentinels = [...new Set([node, ...cluster.nodes])].map(({ host, sentinelPort: port }) => ({ host, port }))
  const client = new Redis({ name: 'quorate', sentinels, commandTimeout: 1000 * Number.parseInt(patience) }).on(
    'error',
    () => {},
  )
  try {
    await client.set(`sentinel-${node.name}`, '1')
  } catch (error) {
    const { name, message } = error as Error
    throw new Outcome(name === 'ReplyError' ? message.replace(/ .*/, '') : 'gives up', message)
  } finally {
    client.disconnect()
  }
}

const creates =
  (conflict: string): Probe =>
  async (site) => {
    await http(site, `PUT /v1/buckets/new-${conflict}-$key`, { conflict })
    await reads(`/v1/buckets/new-${conflict}-$key`, conflict)(site)
  }

/** Probes that clear one bucket and delete another. */
const drops = (prefix: string, query: string): Probe[] =>
  [`POST /v1/buckets/${prefix}-0-$key/clear`, `DELETE /v1/buckets/${prefix}-1-$key`].map(
    (request, at) => async (site) => {
      await http(site, request + query)
      await reads(`/v1/kv/${prefix}-${at}-$key`, '"keys":[]')(site)
    },
  )

/** For a cell that describes a lasting state, which a node takes a while to reach or notice. */
async function settles({ expected }: Site, observe: () => Promise<string>): Promise<never> {
  await expect.poll(observe, POLL).toBe(expected)
  throw new Outcome(expected, '')
}

const addsNode: Probe = async (site) => {
  const { cluster, node } = site
  const guest = await cluster.join()
  const progress = async (): Promise<string> => {
    const { change, members, warnings } = await cluster.json<MembersJson>(node, '/v1/cluster')
    if (!members.some(({ name }) => name === guest.name)) return 'not begun'
    if (change === null) return 'yes'
    const isAwaited =
      change.waitingFor.join() === 'node-2' ||
      /change is waiting for [^.]*node-2|node-2 has no disk[^.]*change cannot finish/.test(warnings.join())
    return isAwaited ? 'waits' : JSON.stringify([change, warnings])
  }
  // Any change waits for a moment, so a wait must outlast two heartbeats.
  return settles(site, () => progress().then((first) => (first === 'waits' ? delay(2000).then(progress) : first)))
}

async function readSeeded(client: Client): Promise<void> {
  expect(await client.bucket('lww').get('kept')).toBe('seeded')
}

async function compute(client: Client, key: string): Promise<void> {
  const errors: unknown[] = []
  const value = await client.bucket('cache').getOrCompute(key, () => 1, { onError: (error) => errors.push(error) })
  expect(value).toBe(1)
  if (errors.length > 0) throw new Outcome('not stored', String(errors[0]))
}

/** All probes of a row must give the same cell. */
export const PROBES: Record<string, readonly Probe[]> = {
  Read: inBoth((path) => reads(`${path}/kept`)),
  'Read with r=1': inBoth((path) => reads(`${path}/kept?r=1`)),
  'Read with r=all': inBoth((path) => reads(`${path}/kept?r=all`)),
  'Write, alone or in a batch': [
    ...inBoth((path) => sends(`PUT ${path}/$key`, {})),
    sends('PUT /v1/kv/cache/$key', {}),
    (site) => batch(site, [{ op: 'put', bucket: 'lww', key: 'batched', text: '1' }]),
  ],
  'Write with w=1': inBoth((path) => sends(`PUT ${path}/one-$key?w=1`, {})),
  'Write with w=all': inBoth((path) => sends(`PUT ${path}/all-$key?w=all`, {})),
  'Conditional write': inBoth((path) => sends(`PUT ${path}/new-$key`, {}, { 'if-none-match': '*' })),
  'Delete, or shorten a TTL': [
    ...inBoth((path) => sends(`DELETE ${path}/deleted-$key`)),
    sends('POST /v1/kv/lww/changed-$key/touch?ttl=1h'),
  ],
  'Atomic read or delete': [reads('/v1/kv/atomic/kept'), sends('DELETE /v1/kv/atomic/deleted-$key')],
  'Atomic write': [sends('PUT /v1/kv/atomic/$key', {}), sends('POST /v1/kv/atomic/sum-$key/increment', { by: 1 })],
  'Transaction that only reads or deletes': [transacts('get'), transacts('delete')],
  'Transaction that writes': [transacts('put')],
  'Change a counter, set or map': [
    sends('POST /v1/kv/counter/$key/increment', { by: 1 }),
    sends('POST /v1/kv/set/$key/update', { add: ['a'] }),
    sends('POST /v1/kv/map/$key/update', { set: { a: 1 } }),
  ],
  'List keys, watch, read a feed': [
    reads('/v1/kv/feed', 'kept'),
    reads('/v1/kv/feed/kept/watch'),
    reads('/v1/changes/feed'),
  ],
  'List with ?salvage=true': [reads('/v1/kv/atomic?salvage=true', 'kept')],

  'Node client: read': [withClient(readSeeded)],
  'Node client and adapters: write, lock': [
    withClient((client, key) => client.bucket('lww').set(key, 1)),
    withClient(async (client, key, timeout) => (await client.bucket('atomic').lock(key, { timeout })).release()),
    withClient((client, key) => new KeyvQuorate({ client, bucket: 'lww' }).set(`keyv-${key}`, '1')),
    withClient(async (client, key) => quorateDriver({ client, bucket: 'lww' }).setItem(`unstorage-${key}`, '1')),
    withClient((client, key) => {
      const store = new QuorateStore({ client, bucket: 'siblings' })
      return promisify<string, object, void>(store.set.bind(store))(key, { cookie: {} })
    }),
  ],
  'Node client: use a new bucket': [
    inNewBucket('lww', (bucket, key) => bucket.set(key, 1)),
    inNewBucket('counter', (bucket, key) => bucket.increment(key)),
    inNewBucket('atomic', (bucket, key) => bucket.create(key, 1)),
  ],
  'Node client: getOrCompute': [withClient(compute)],
  'Redis GET, DEL': [redis('GET kept', `$${SEEDED}`), redis('DEL deleted-$key', ':1')],
  'Redis SET, also in a new database': [redis('SET $key 1', '+OK'), redis('SET $key 1', '+OK', 1)],
  'Redis SET in Sentinel mode': [setsThroughSentinel],

  'Create a bucket': ['lww', 'atomic'].map(creates),
  'Create a bucket and write to it': [
    async (site) => {
      await http(site, 'PUT /v1/buckets/written-$key', { conflict: 'atomic' })
      await http(site, 'PUT /v1/kv/written-$key/k', {})
    },
    sends('PUT /v1/kv/unconfigured-$key/k', {}),
  ],
  'Clear or delete a bucket': drops('all', ''),
  'The same with ?withoutAbsent=true': drops('some', '?withoutAbsent=true'),
  'Change a bucket’s settings': [(site) => sends('PUT /v1/buckets/set', { ttlSeconds: site.node.respPort })(site)],
  'quorate backup, export': [
    backsUp(''),
    async (site) => expect(await cli(site, `export - --bucket atomic --retry-for ${site.patience}`)).toContain('kept'),
  ],
  'quorate backup --require-snapshot': [
    async (site) => {
      const file = join(site.cluster.folder, `${site.node.name}-snapshot.backup`)
      const command = `backup ${file} --bucket atomic --require-snapshot --retry-for ${site.patience}`
      expect(await cli(site, command)).toContain('from a snapshot')
    },
  ],
  'quorate backup --r 1': [backsUp(' --r 1')],
  'quorate import': [
    async (site) => {
      const line = JSON.stringify({ key: `imported-${site.node.name}`, text: '1' })
      await cli(site, `import - --bucket lww --retry-for ${site.patience}`, line)
    },
  ],
  'quorate restore': [
    async (site) => {
      const { standby, cluster, node, patience } = site
      const file = join(cluster.folder, `${node.name}.backup`)
      const bucket = `restored-${node.name}`
      await standby.configure(bucket, { conflict: 'atomic' })
      await standby.call(standby.node(0), 'PUT', `/v1/kv/${bucket}/k`, { body: '1' })
      await cli({ node: standby.node(0) }, `backup ${file} --bucket ${bucket}`)
      await cli(site, `restore ${file} --retry-for ${patience}`)
    },
  ],
  'quorate mirror --once from it': [
    async (site) => {
      const { id } = await site.cluster.json<{ id: string }>(site.node, '/v1/cluster')
      const flags = `--bucket feed --once --from-start --prune --new-source ${id} --retry-for ${site.patience}`
      await cli(site, `mirror --from ${site.node.url} --to ${site.standby.node(0).url} ${flags}`)
    },
  ],
  'quorate mirror --once to it': [
    async (site) => {
      const source = site.standby.node(0)
      await site.standby.call(source, 'PUT', `/v1/kv/inbound/${site.node.respPort}`, { body: '1' })
      await cli(
        site,
        `mirror --from ${source.url} --to ${site.node.url} --bucket inbound --once --retry-for ${site.patience}`,
      )
    },
  ],
  '/healthz, /readyz, /metrics, the console': ['/healthz', '/readyz', '/metrics', '/console', '/v1/overview'].map(
    (path) => sends(`GET ${path}`),
  ),
  '/readyz?quorum=true': [sends('GET /readyz?quorum=true')],
  '/readyz?complete=true': [sends('GET /readyz?complete=true')],

  'quorate cluster shows it as': [
    (site) =>
      settles(site, async () => {
        const output = await cli(site, 'cluster')
        return /^node-2 .*\b(slow|filling|unreachable|alive)\b/m.exec(output)?.[1] ?? output
      }),
  ],
  'quorate repair': [(site) => cli(site, 'repair')],
  'Add a node': [addsNode],
  'Remove the member': [sends('POST /v1/cluster/members/node-2/remove')],
}
