// What an operator can learn about callers, through HTTP, batches and the Redis port: who loads the cluster, and who has
// changed or deleted what.

import { Client } from 'undici'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import { createRespServer } from '../../../src/server/resp/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { MANY_KEYS } from '../../../src/server/service/deletion-counts.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { startCluster, startNode, type TestNode } from '../http/in-memory-node.ts'

const SCOPES = { ops: 'admin', loader: 'write:*', reader: 'read:*', lister: 'read:*', watcher: 'monitor' }
type Name = keyof typeof SCOPES
const EVERY_REQUEST_MS = Number.MIN_VALUE
const programs = new RedisPrograms(1 << 20, vi.fn(), Math.random, () => 1000 * Date.now())

async function serve(node: TestNode, { slowMs = 0, hasTokens = true, trustProxy = [] as string[] } = {}) {
  const logger = recordingLogger()
  const timers: (() => void)[] = []
  const settings = { slowMs, logsEveryRequest: false }
  const audit = new AuditLog(
    logger,
    () => performance.now(),
    settings,
    (run) => timers.push(run),
  )
  /** The new lines, after the deletions have paused for two checks. */
  const lines = () => {
    for (let check = 0; check < 2; check++) timers.shift()?.()
    return logger.lines.splice(0)
  }
  const access = new AccessControl(hasTokens ? (token) => token : null, audit)
  access.setTokens(Object.entries(SCOPES).map(([name, scope]) => ({ name, hash: `secret-${name}`, scopes: [scope] })))
  const admission = new Admission(NODE_EVENT_LOOP)
  const http = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, access, admission, trustProxy })
  const resp = await createRespServer({
    ...{ node, admission, access, hosts: ['127.0.0.1'], port: 0, logger: recordingLogger() },
    ...{ counters: new RedisCounters(), databases: [], programs, isMultiLoose: false, tls: null },
  })
  onTestFinished(async () => {
    await Promise.all([http.close(0), resp.close(0)])
  })
  const ask = async (name: Name, method: string, path: string, body?: unknown, headers = {}) => {
    const response = await fetch(`${http.address}/v1/${path}`, {
      method,
      headers: { authorization: `Bearer secret-${name}`, 'content-type': 'application/json', ...headers },
      body: body === undefined ? null : JSON.stringify(body),
    })
    const text = await response.text()
    return { status: response.status, text, json: () => JSON.parse(text) as Record<string, Record<string, unknown>[]> }
  }
  const batch = (op: string, bucket: string, count: number, more = {}) =>
    ask('loader', 'POST', 'batch', {
      ops: Array.from({ length: count }, (_, n) => ({ op, bucket, key: `private-${n}`, ...more })),
    })
  const redis = async (name: Name) => {
    const client = await RawClient.connect(resp.port)
    await client.send('AUTH', `secret-${name}`)
    return client
  }
  return { url: http.address, ask, batch, redis, lines }
}

test('a token that loops over large listings comes before a busier reader of one small key', async () => {
  const nodes = await startCluster()
  const [a, b, c] = [await serve(nodes[0]), await serve(nodes[1]), await serve(nodes[2])]
  await a.batch('put', 'reports', 1000, { text: 'x'.repeat(900) })
  await a.ask('loader', 'PUT', 'kv/flags/dark', true)
  const reads = Array.from({ length: 1000 }, () => ({ op: 'get', bucket: 'flags', key: 'dark' }))
  for (let round = 0; round < 2; round++) {
    for (let n = 0; n < 3; n++) await a.ask('reader', 'POST', 'batch', { ops: reads })
    for (const member of [b, c])
      expect((await member.ask('lister', 'GET', 'kv/reports?values=true&limit=1000')).json()['items']).toHaveLength(
        1000,
      )
  }

  const { callers = [], unreported } = (await a.ask('watcher', 'GET', 'callers')).json()
  expect(unreported).toEqual([])
  expect(callers.map(({ tokenName, bucket, address }) => [tokenName, bucket, address])).toEqual([
    ['lister', 'reports', '127.0.0.1'],
    ['reader', 'flags', '127.0.0.1'],
    ['loader', 'reports', '127.0.0.1'],
    ['loader', 'flags', '127.0.0.1'],
  ])
  expect(callers.reduce((sum, { share }) => sum + Number(share), 0)).toBeCloseTo(1, 1)
  expect((await a.ask('reader', 'GET', 'callers')).status).toBe(403)
  const { stdout } = await runCli(['callers', '--limit', '1', '--url', b.url, '--token', 'secret-watcher'])
  expect(stdout.trim().split('\n').at(-1)).toMatch(
    /^lister +127\.0\.0\.1 +reports +\d\d% +[\d.]+ +[\d.]+ [KM]iB +0\.00$/,
  )

  await nodes[2].lifecycle.stop()
  expect((await a.ask('watcher', 'GET', 'callers')).json()['unreported']).toEqual(['node-2'])
})

test.for([
  [['127.0.0.0/8', '10.0.0.5'], true],
  [['10.0.0.5'], false],
  [[], false],
] as const)('with the trusted proxies %j, X-Forwarded-For names the client: %s', async ([trusted, isBelieved]) => {
  const { url, ask, lines } = await serve(await startNode(), { trustProxy: [...trusted] })
  const clients = [
    ['192.0.2.1', '192.0.2.1'],
    [undefined, '127.0.0.1'],
    ['2001:db8::1', '2001:db8::1'],
    ['192.0.2.9, 192.0.2.2, 10.0.0.5', '192.0.2.2'],
    ['192.0.2.3:51234', '192.0.2.3'],
    ['[2001:db8::2]:51234', '2001:db8::2'],
    ['192.0.2.9, 192.0.2.4:51234, 10.0.0.5:443', '192.0.2.4'],
    ['192.0.2.9, unknown, 10.0.0.5', '10.0.0.5'],
    ['"},{"audit":"forged"', '127.0.0.1'],
    [`fe80::1%${'x'.repeat(5000)}`, '127.0.0.1'],
    ['', '127.0.0.1'],
  ] as const
  const connection = new Client(url)
  onTestFinished(() => connection.destroy())
  for (const [at, [header, client]] of clients.entries()) {
    const headers = { authorization: 'Bearer secret-ops', 'x-forwarded-for': header }
    for (const path of [`/v1/buckets/b${at}`, `/v1/kv/b${at}/k`])
      await (await connection.request({ method: 'PUT', path, headers, body: '{}' })).body.dump()
    const address = isBelieved ? client : '127.0.0.1'
    expect(JSON.stringify(lines())).toContain(`"client":"${address}"`)
    const { callers } = (await ask('watcher', 'GET', 'callers')).json()
    expect(callers?.filter(({ bucket }) => bucket === `b${at}`)).toMatchObject([{ address }])
  }
})

test('the operations and bytes of Redis commands and of feeds are counted', async () => {
  const node = await startNode()
  const { ask, redis } = await serve(node)
  await node.putBucket('redis-0', { conflict: 'atomic', changesSeconds: 60 })
  const { cursor } = (await ask('lister', 'GET', 'changes/redis-0')).json()
  using writer = await redis('loader')
  using reader = await redis('reader')
  await writer.pipeline('SET a 12345', 'SET b 12345', 'SET c 12345 NX')
  await reader.pipeline('GET a', 'MGET b c')
  await ask('lister', 'POST', 'changes/redis-0', { cursor })
  const shares = new Map(node.callers.heaviest(9).map((one) => [one.tokenName, one.bytes / one.operations]))
  expect(shares.get('loader')).toBeCloseTo(5)
  expect(shares.get('reader')).toBeCloseTo(5)
  expect(shares.get('lister')).toBeGreaterThan(0)
})

test('a listing makes no key hot', async () => {
  const node = await startNode()
  const { ask, batch } = await serve(node)
  await batch('put', 'reports', 3, { text: 'x' })
  for (let n = 0; n < 20; n++) await ask('lister', 'GET', 'kv/reports?values=true')
  const { keys } = await node.status.hotKeys()
  expect(keys.map(({ readsPerSecond }) => readsPerSecond)).toEqual([0, 0, 0])
})

test.each([true, false])(
  'a change, a refused change and no change differ in the log (tokens: %s)',
  async (hasTokens) => {
    const { ask, lines } = await serve(await startNode(), { hasTokens })
    await ask('ops', 'PUT', 'buckets/orders', { conflict: 'lww' })
    expect(lines()).toMatchObject([{ changed: { configured: { from: false, to: true }, conflict: { to: 'lww' } } }])
    const changed = await ask('ops', 'PUT', 'buckets/orders', { ttlSeconds: 1 })
    await ask('ops', 'PUT', 'buckets/orders', { conflict: 'atomic' })
    await ask('ops', 'PUT', 'buckets/orders', {})
    const logged = lines()
    expect(logged.map((line) => [line['status'], line['changed']])).toEqual([
      [200, { ttlSeconds: { from: null, to: 1 } }],
      [409, undefined],
      [200, {}],
    ])
    expect(logged[0]).toMatchObject({
      audit: 'administrative',
      tokenName: hasTokens ? 'ops' : null,
      operation: 'PUT /v1/buckets/:bucket',
      bucket: 'orders',
      client: '127.0.0.1',
      ms: expect.any(Number) as number,
      requestBytes: '{"ttlSeconds":1}'.length,
      responseBytes: changed.text.length,
    })
  },
)

test('each way to delete many keys gets one line with their number, and without a key or a token', async () => {
  const node = await startNode()
  const { ask, batch, redis, lines } = await serve(node)
  await node.putBucket('redis-0', { conflict: 'atomic' })
  using client = await redis('loader')
  const keys = Array.from({ length: MANY_KEYS }, (_, n) => `private-${n}`)
  const ways = {
    'DELETE /v1/kv/:bucket': () => ask('loader', 'DELETE', 'kv/redis-0?prefix=private'),
    'POST /v1/batch': () => batch('delete', 'redis-0', MANY_KEYS),
    'POST /v1/transactions/:bucket': () =>
      ask('loader', 'POST', 'transactions/redis-0', { ops: keys.map((key) => ({ op: 'delete', key })) }),
    DEL: () => client.send('DEL', ...keys),
    FLUSHDB: () => client.send('FLUSHDB'),
    FLUSHALL: () => client.send('FLUSHALL'),
  }
  for (const [operation, deleteAll] of Object.entries(ways)) {
    await batch('put', 'redis-0', MANY_KEYS, { text: 'x' })
    await ask('loader', 'DELETE', 'kv/redis-0?prefix=private&dryRun=true')
    await ask('loader', 'DELETE', 'kv/redis-0/other')
    await deleteAll()
    const logged = lines()
    const bucket = operation === 'FLUSHALL' ? undefined : 'redis-0'
    expect(logged).toMatchObject([
      {
        audit: 'deletion',
        operation,
        tokenName: 'loader',
        client: '127.0.0.1',
        bucket,
        status: 200,
        deleted: MANY_KEYS,
      },
    ])
    expect(JSON.stringify(logged)).not.toMatch(/private|secret/)
  }
})

const KEYS = Array.from({ length: MANY_KEYS }, (_, n) => `private-${n}`)

test.each([
  ['atomic', { conflict: 'atomic' }],
  ['lww', { conflict: 'lww' }],
  ['cache', { conflict: 'lww', eviction: true }],
] as const)('keys that are deleted in small or nested steps share a line (%s)', async (mode, settings) => {
  const [node] = await startCluster({ programs })
  const { ask, batch, redis, lines } = await serve(node)
  await node.putBucket('redis-0', settings)
  using client = await redis('loader')
  const each = (command: string) => KEYS.map((key) => command.replace('KEY', key))
  const script = (text: string, ...keys: string[]) => client.send('EVAL', text, String(keys.length), ...keys)
  const ways: Record<string, () => Promise<unknown>> = {
    requests: () => Promise.all(KEYS.map((key) => ask('loader', 'DELETE', `kv/redis-0/${key}`))),
    pipeline: () => client.pipeline(...each('UNLINK KEY')),
    expiry: () => client.pipeline(...each('PEXPIREAT KEY 1')),
    ...(mode !== 'lww' && {
      getdel: () => client.pipeline(...each('GETDEL KEY')),
      scripts: () => Promise.all(KEYS.map((key) => script("return redis.call('del', KEYS[1])", key))),
    }),
    ...(mode === 'atomic' && {
      multi: () => client.pipeline('MULTI', `DEL ${KEYS.join(' ')}`, 'EXEC'),
      unlinks: () => client.pipeline('MULTI', ...each('UNLINK KEY'), 'EXEC'),
      script: () => script("return redis.call('del', unpack(KEYS))", ...KEYS),
    }),
  }
  for (const [way, deleteAll] of Object.entries(ways)) {
    await batch('put', 'redis-0', MANY_KEYS, { text: 'x', w: 3 })
    await client.pipeline(...each('EXPIRE KEY 100'), ...each('GET KEY'))
    await deleteAll()
    const line = { audit: 'deletion', tokenName: 'loader', client: '127.0.0.1', bucket: 'redis-0', deleted: MANY_KEYS }
    expect(lines(), way).toMatchObject([line])
    if (mode === 'cache') continue
    await deleteAll()
    expect(lines(), `${way}, of absent keys`).toEqual([])
  }
})

test('a member logs its share of a deletion that is spread over the cluster', async () => {
  const [node] = await startCluster()
  const { batch, lines } = await serve(node)
  await batch('put', 'orders', 34, { text: 'x' })
  await batch('delete', 'orders', 33)
  expect(lines()).toEqual([])
  await batch('delete', 'orders', 34)
  expect(lines()).toMatchObject([{ audit: 'deletion', bucket: 'orders', deleted: 34 }])
})

test('a slow request gets one line, within a budget, unless it waits on purpose or has low priority', async () => {
  // On the stepped clock, a request can otherwise take no time at all.
  const now = performance.now.bind(performance)
  let readings = 0
  using _now = vi.spyOn(performance, 'now').mockImplementation(() => now() + 1e-6 * readings++)
  const node = await startNode()
  const { ask, redis, lines } = await serve(node, { slowMs: EVERY_REQUEST_MS })
  await node.putBucket('redis-0', { conflict: 'lww', eviction: true, changesSeconds: 60 })
  const lease = { 'quorate-lease': '10s', 'quorate-timeout': '50' }
  await ask('loader', 'GET', 'kv/redis-0/missing', undefined, lease)
  await ask('loader', 'PUT', 'kv/redis-0/private', 'abc')
  await ask('reader', 'GET', 'kv/redis-0/private')
  await ask('reader', 'PUT', 'kv/redis-0/private', 'abc')
  await ask('loader', 'DELETE', 'kv/redis-0?prefix=none')
  using client = await redis('lister')
  await client.send('GET', 'private')
  expect(lines()).toMatchObject([
    { audit: 'slow', status: 404 },
    { audit: 'slow', operation: 'PUT /v1/kv/:bucket/:key', bucket: 'redis-0', requestBytes: 5 },
    { audit: 'slow', operation: 'GET /v1/kv/:bucket/:key', tokenName: 'reader', status: 200, responseBytes: 5 },
    { audit: 'refused', status: 403 },
    { audit: 'deletion', deleted: 0 },
    { audit: 'slow', operation: 'GET', tokenName: 'lister', requestBytes: 'GETprivate'.length },
  ])

  expect((await ask('loader', 'GET', 'kv/redis-0/missing', undefined, lease)).status).toBe(404)
  expect((await ask('reader', 'GET', 'kv/redis-0?lines=true', undefined, { priority: 'u=7' })).status).toBe(200)
  expect((await ask('reader', 'GET', 'changes/redis-0')).status).toBe(200)
  expect((await ask('reader', 'GET', 'kv/redis-0/private/watch')).status).toBe(200)
  expect(lines()).toEqual([])

  for (let n = 0; n < 100; n++) await ask('ops', 'GET', 'kv/redis-0/private')
  expect(lines().length).toBeLessThanOrEqual(40)
})
