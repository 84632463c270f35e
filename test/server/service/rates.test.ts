// A token's rate through HTTP, the Redis port, the Node client and the commands. Rates run on a clock that only the tests
// advance, so a debt lasts until a test pays it.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { FeedTurns } from '../../../src/extensions/watch/feed-turns.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { BodyBudget } from '../../../src/server/http/requests/body-budget.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { DEFAULT_LIMITS } from '../../../src/server/node/options.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import { createRespServer } from '../../../src/server/resp/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import type { TokenRate } from '../../../src/server/service/token-rate.ts'
import { TrafficMeter } from '../../../src/support/telemetry/traffic.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { startCluster, startNode, type TestNode } from '../http/in-memory-node.ts'

const RATE = 100
const SMALL = { kind: 'keys' } as const
const LARGE = { kind: 'page' } as const
const programs = new RedisPrograms(1 << 20, vi.fn(), Math.random, () => 1000 * Date.now())

async function serve(given?: TestNode) {
  const node = given ?? (await startNode({ clock: new SystemClock() }))
  const clock = { ms: 0 }
  const logger = recordingLogger()
  const audit = new AuditLog(logger, () => performance.now())
  const loop = { ...NODE_EVENT_LOOP, monotonic: () => clock.ms }
  const access = new AccessControl((token) => token, audit, loop)
  const setRate = (rate: number | undefined, scopes = ['write:*']): void =>
    access.setTokens([
      { name: 'ops', hash: 'ops', scopes: ['admin'] },
      { name: 'tenant', hash: 'tenant', scopes, rate },
    ])
  setRate(RATE)
  const rate = access.rateOf(access.authenticate('tenant')) as TokenRate
  const traffic = new TrafficMeter()
  const shared = { node, access, admission: new Admission(NODE_EVENT_LOOP), port: 0 }
  const http = await createHttpServer({ ...shared, host: '127.0.0.1', logger: null, traffic })
  const resp = await createRespServer({
    ...{ ...shared, hosts: ['127.0.0.1'], logger, counters: traffic.redis },
    ...{ databases: [], programs, isMultiLoose: false, tls: null },
  })
  onTestFinished(async () => {
    await Promise.all([http.close(0), resp.close(0)])
  })
  const open = (token: string, method: string, path: string, body?: unknown, headers = {}) =>
    fetch(`${http.address}/v1/${path}`, {
      method,
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers },
      body: body === undefined ? null : JSON.stringify(body),
    })
  const ask = async (...request: Parameters<typeof open>) => {
    const response = await open(...request)
    const text = await response.text()
    const json = () => JSON.parse(text) as Record<string, Record<string, unknown>[]>
    return { status: response.status, headers: response.headers, json }
  }
  const puts = (count: number) => ({
    ops: Array.from({ length: count }, (_, at) => ({ op: 'put', bucket: 'b', key: `k${at}`, text: 'v' })),
  })
  const client = (options = {}) => {
    const db = createClient(http.address, { token: 'tenant', discover: false, warnings: false, ...options })
    onTestFinished(() => db.close())
    return db
  }
  const debtMs = (): number => Math.max(rate.debtMsOf(SMALL), rate.debtMsOf(LARGE))
  const pay = (): void => void (clock.ms += debtMs() + 1000)
  /** Pays each debt once a request has been refused for it. Returns a spy that is called then. */
  const payAfterRefusals = () => {
    const paid = vi.fn(pay)
    const refusals = vi.spyOn(rate, 'holdRefusal')
    const isRefused = () => debtMs() > 0 && refusals.mock.calls.length > 0
    const payer = setInterval(() => isRefused() && (refusals.mockClear(), paid()), 20)
    onTestFinished(() => clearInterval(payer))
    return paid
  }
  await node.putBucket('b', { conflict: 'atomic', changesSeconds: 60 })
  return {
    ...{
      node,
      clock,
      loop,
      rate,
      setRate,
      open,
      ask,
      puts,
      client,
      logger,
      traffic,
      url: http.address,
      respPort: resp.port,
    },
    /** Leaves a debt of a little more than `seconds`, for small and for large calls. */
    overdraw: (seconds = 0) => {
      const cost = RATE * (1 + seconds) + 1
      rate.charge(cost)
      rate.charge(cost / 10, { isLarge: true, spend: vi.fn(), end: vi.fn() })
    },
    pay,
    payAfterRefusals,
    refused: () => node.callers.heaviest(10).some(({ refused }) => refused > 0),
  }
}

test('a batch beyond the rate succeeds whole, and only large requests are refused until it is paid for', async () => {
  const { ask, puts, clock, logger, traffic } = await serve()
  const { results = [] } = (await ask('tenant', 'POST', 'batch', puts(300))).json()
  expect(results.filter(({ status }) => status === 201)).toHaveLength(300)
  logger.lines.length = 0
  const gets = (count: number) => puts(count).ops.map(({ key }) => ({ op: 'get', key }))
  const large = [
    ['PUT', 'kv/b/new', 'x'.repeat(65_536)],
    ['GET', 'kv/b'],
    ['DELETE', 'kv/b?prefix=k'],
    ['GET', 'changes/b'],
    ['POST', 'transactions/b', { ops: gets(101) }],
    ['POST', 'batch', puts(101)],
    ['POST', 'batch', 'not parsed'.repeat(7000)],
  ] as const
  for (const [method, path, body] of large) {
    const refusal = await ask('tenant', method, path, body)
    expect([refusal.status, refusal.headers.get('retry-after')]).toEqual([429, '9'])
    expect(refusal.json()).toMatchObject({ code: 'rate-limited', outcome: 'not-applied' })
  }
  expect((await ask('ops', 'GET', 'kv/b/new')).status).toBe(404)
  const small = [
    ['GET', 'kv/b/k0'],
    ['PUT', 'kv/b/k0', 1],
    ['GET', 'kv/b/k0/watch'],
    ['POST', 'transactions/b', { ops: gets(2) }],
    ['POST', 'batch', { ops: gets(100).map((one) => ({ ...one, bucket: 'b' })) }],
  ] as const
  for (const [method, path, body] of small) expect((await ask('tenant', method, path, body)).status).toBeLessThan(300)
  // These have used up the balance of small calls too.
  for (const [method, path, body] of small) expect((await ask('tenant', method, path, body)).status).toBe(429)
  expect(logger.lines).toEqual([])
  expect(traffic.totals()).toMatchObject({ shed: 0, failed: 0 })
  clock.ms += 10_000
  expect((await ask('tenant', 'GET', 'kv/b')).status).toBe(200)
})

test('one read of a large value delays no small call, but a second one in its debt does', async () => {
  const { ask } = await serve()
  await ask('ops', 'PUT', 'kv/b/large', 'x'.repeat(900_000))
  const statuses = []
  for (const key of ['large', 'absent', 'large', 'absent'])
    statuses.push((await ask('tenant', 'GET', `kv/b/${key}`)).status)
  expect(statuses).toEqual([200, 404, 200, 429])
})

test('a batch that is refused for its keys holds no body memory while its refusal is delayed', async () => {
  const { ask, puts, rate } = await serve()
  await ask('tenant', 'POST', 'batch', puts(200))
  const fits = vi.spyOn(BodyBudget.prototype, 'fits')
  onTestFinished(() => fits.mockRestore())
  let heldBytes
  vi.spyOn(rate, 'holdRefusal').mockImplementation(async () => {
    heldBytes = fits.mock.calls.reduce((sum, [bytes]) => sum + bytes, 0)
  })
  expect((await ask('tenant', 'POST', 'batch', puts(200))).status).toBe(429)
  expect([fits.mock.calls.length > 0, heldBytes]).toEqual([true, 0])
})

test('listings, snapshots, deletes, transactions, watches and feeds cost about one for each small key', async () => {
  const { ask, puts, rate, pay } = await serve()
  const { cursor } = (await ask('ops', 'GET', 'changes/b?prefix=k')).json()
  await ask('ops', 'POST', 'batch', puts(200))
  await ask('ops', 'PUT', 'kv/b/large', 'x'.repeat(400 * 1024))
  const { id } = (await ask('ops', 'POST', 'snapshots', { buckets: ['b'] })).json()
  const charges = vi.spyOn(rate, 'charge')
  const costOf = async (method: string, path: string, body?: unknown): Promise<number> => {
    pay()
    charges.mockClear()
    expect((await ask('tenant', method, path, body)).status).toBe(200)
    return Math.round(charges.mock.calls.reduce((sum, [cost]) => sum + cost, 0) / 100)
  }
  const gets = puts(200).ops.map(({ key }) => ({ op: 'get', key }))
  const hundreds = [
    await costOf('GET', 'kv/b?prefix=k&limit=1000'),
    await costOf('GET', `kv/b?prefix=k&limit=1000&snapshot=${id as unknown as string}`),
    await costOf('POST', 'transactions/b', { ops: gets }),
    await costOf('GET', 'kv/b/large'),
    await costOf('GET', 'kv/b/large/watch'),
    await costOf('POST', 'changes/b', { cursor, prefix: 'k' }),
    await costOf('DELETE', 'kv/b?prefix=k'),
  ]
  expect(hundreds).toEqual([2, 4, 2, 1, 1, 1, 8])
})

test.each(['', '&values=true'])(
  'a page that is built in slices is the page of a token without a rate (%s)',
  async (query) => {
    const { ask, puts, pay } = await serve()
    await ask('ops', 'POST', 'batch', puts(330))
    for (const limit of [1, 64, 65, 250, 330, 1000]) {
      const pageOf = async (token: string) => (await ask(token, 'GET', `kv/b?limit=${limit}${query}`)).json()
      pay()
      expect(await pageOf('tenant')).toEqual(await pageOf('ops'))
    }
  },
)

test('a page of folders is built in slices, and costs the keys that were examined for it', async () => {
  const { ask, node, rate } = await serve()
  await node.putBucket('b', { ordered: true })
  const keys = Array.from({ length: 100 }, (_, at) => [`k${at}`, `k${at}/1`, `k${at}/2`, `gone/${at}`]).flat()
  const batch = (ops: object[]) => ask('ops', 'POST', 'batch', { ops })
  await batch(keys.map((key) => ({ op: 'put', bucket: 'b', key, text: 'v' })))
  await batch(keys.filter((key) => key.startsWith('gone/')).map((key) => ({ op: 'delete', bucket: 'b', key })))
  const charge = vi.spyOn(rate, 'charge')
  const path = 'kv/b?delimiter=/&limit=1000'
  const page = (await ask('tenant', 'GET', path)).json()
  expect(page).toEqual((await ask('ops', 'GET', path)).json())
  expect(page).toMatchObject({ keys: { length: 100 }, prefixes: { length: 100 } })
  expect(charge.mock.calls.reduce((sum, [cost]) => sum + cost, 0)).toBeGreaterThanOrEqual(300)
})

test('concurrent large listings and feed pages do not pass together, and small listings are not refused', async () => {
  const { ask, puts, pay, loop, rate } = await serve()
  // No deposit lapses and no wait ends, however long a listing takes.
  loop.after = () => {}
  vi.spyOn(rate, 'holdRefusal').mockResolvedValue()
  const passing = async (count: number, path: string): Promise<number> => {
    pay()
    const answers = await Promise.all(Array.from({ length: count }, () => ask('tenant', 'GET', path)))
    return answers.filter(({ status }) => status === 200).length
  }
  const { cursor } = (await ask('ops', 'GET', 'changes/b')).json()
  await ask('ops', 'POST', 'batch', puts(200))
  expect(await passing(4, 'kv/b?limit=1')).toBe(4)
  for (let round = 0; round < 2; round++) expect(await passing(16, 'kv/b?limit=200')).toBe(1)
  // A page of the feed has 64 keys at this rate, so the second one leaves the debt.
  expect(await passing(8, `changes/b?wait=10s&cursor=${cursor as unknown as string}`)).toBe(2)
})

/** A caught-up feed, whose tenant gets its turns from `take`. */
async function feedWithTurns(take: FeedTurns['take']) {
  const served = await serve()
  const turns = vi.spyOn(FeedTurns.prototype, 'take').mockImplementation(take)
  onTestFinished(() => turns.mockRestore())
  const cursor = (await served.ask('ops', 'GET', 'changes/b')).json()['cursor'] as unknown as string
  return { ...served, turns, path: `changes/b?cursor=${cursor}` }
}

test('each page of a tenant’s feed takes a turn, also when a write wakes its reader', async () => {
  const pauses: number[] = []
  const { ask, puts, rate, path } = await feedWithTurns(() => Promise.resolve((ms) => void pauses.push(ms)))
  const page = ask('tenant', 'GET', `${path}&wait=30s`)
  await vi.waitUntil(() => pauses.length >= 2)
  await ask('ops', 'POST', 'batch', puts(1))
  expect((await page).json()['changes']).toHaveLength(1)
  // The last page has read one key, and has moved the cursor in one of its 16 partitions.
  expect([pauses[0], pauses.at(-1)]).toEqual([0, ((1 + 1 + 16 / 8) * 1000) / rate.feedWorkPerSecond])
})

test('without a turn, a tenant’s request is refused, its long poll ends empty, and other tokens go on', async () => {
  const { ask, turns, path } = await feedWithTurns(() => Promise.resolve(null))
  const refused = await ask('tenant', 'GET', path)
  expect([refused.status, refused.json()['code']]).toEqual([429, 'too-many-watchers'])
  expect((await ask('ops', 'GET', path)).status).toBe(200)
  turns.mockResolvedValueOnce(() => {})
  expect((await ask('tenant', 'GET', `${path}&wait=1s`)).json()).toMatchObject({ changes: [], more: false })
})

test('a tenant’s open stream outwaits the pages that get no turn', async () => {
  const { ask, open, puts, turns, path, node } = await feedWithTurns(() => Promise.resolve(null))
  turns.mockResolvedValueOnce(() => {})
  const read = node.changes.bind(node)
  vi.spyOn(node, 'changes').mockImplementationOnce(read).mockResolvedValueOnce({ type: 'no-turn' })
  const response = await open('tenant', 'GET', path, undefined, { accept: 'text/event-stream' })
  await vi.waitUntil(() => turns.mock.calls.length >= 2)
  await ask('ops', 'POST', 'batch', puts(1))
  turns.mockResolvedValue(() => {})
  let text = ''
  for await (const chunk of response.body.pipeThrough(new TextDecoderStream()))
    if ((text += chunk).includes('k0')) break
  expect(text).toContain('k0')
  expect(text).not.toContain('event: error')
})

test('renewals and releases pass in debt and are counted, but no other write passes with them', async () => {
  const { node, ask, overdraw, rate, traffic } = await serve()
  await node.putBucket('plain', { conflict: 'lww' })
  await node.putBucket('pages', { conflict: 'lww', eviction: true, maxBytes: 1 << 20 })
  const take = async (path: string) => (await ask('tenant', 'PUT', `kv/${path}?ttl=60`, 1)).headers.get('etag') ?? ''
  const [one, two, plain] = [await take('b/one'), await take('b/two'), await take('plain/k')]
  const lease = await ask('tenant', 'GET', 'kv/pages/k', undefined, { 'quorate-lease': '10s' })
  const { id } = (await ask('tenant', 'POST', 'snapshots', { buckets: ['b'] })).json()
  overdraw()
  const debtMs = rate.debtMsOf(SMALL)
  const statusOf = async (method: string, path: string, etag: string, body?: unknown) =>
    (await ask('tenant', method, `kv/${path}`, body, { 'if-match': etag })).status
  expect(await statusOf('PUT', 'b/one', one, 2)).toBe(429)
  expect(await statusOf('DELETE', 'b/one', '*')).toBe(429)
  expect(await statusOf('DELETE', 'plain/k', plain)).toBe(429)
  expect(await statusOf('POST', 'b/one/touch?ttl=60', one)).toBe(204)
  expect(await statusOf('DELETE', 'b/one', one)).toBe(204)
  const leaseToken = { 'quorate-lease-token': lease.headers.get('quorate-lease-token') }
  expect((await ask('tenant', 'DELETE', 'kv/pages/k/lease', undefined, leaseToken)).status).toBe(204)
  const keepAlive = `kv/b?snapshot=${id as unknown as string}&limit=1&values=false`
  expect((await ask('tenant', 'GET', keepAlive)).status).toBe(200)
  const ops = [
    { op: 'put', bucket: 'b', key: 'other', text: 'v', ifMatch: two },
    { op: 'touch', bucket: 'b', key: 'two', ttl: '60s', ifMatch: two },
    { op: 'delete', bucket: 'b', key: 'two', ifMatch: two },
  ]
  expect((await ask('tenant', 'POST', 'batch', { ops })).json()['results']).toMatchObject([
    { status: 429, code: 'rate-limited', outcome: 'not-applied', retryAfter: 1 },
    { status: 204 },
    { status: 204 },
  ])
  expect((await ask('tenant', 'POST', 'batch', { ops: ops.slice(0, 1) })).status).toBe(429)
  expect(rate.debtMsOf(SMALL)).toBeGreaterThan(debtMs)
  expect(traffic.totals().shed).toBe(0)
})

test.each([1, 10])('a flood of calls in the form of releases is spaced out in debt, %i at a time', async (size) => {
  const { ask, overdraw, loop } = await serve()
  const etag = (await ask('tenant', 'PUT', 'kv/b/k', 1)).headers.get('etag') ?? ''
  await ask('tenant', 'PUT', 'kv/b/k', 2)
  overdraw(1000)
  const clockAt = performance.now()
  loop.monotonic = () => performance.now() - clockAt
  const ops = Array.from({ length: size }, () => ({ op: 'delete', bucket: 'b', key: 'k', ifMatch: etag }))
  const statusOfNext = async () =>
    size === 1
      ? (await ask('tenant', 'DELETE', 'kv/b/k', undefined, { 'if-match': etag })).status
      : (await ask('tenant', 'POST', 'batch', { ops })).json()['results']?.[0]?.['status']
  const beganAt = performance.now()
  for (let sent = 0; sent <= 100; sent += size) expect(await statusOfNext()).toBe(412)
  expect(performance.now() - beganAt).toBeGreaterThan(480)
})

test('in debt, few releases of a batch pass, and none tells of a bucket beyond the token’s scopes', async () => {
  const { node, ask, overdraw, setRate } = await serve()
  await node.putBucket('foreign', { conflict: 'atomic' })
  setRate(RATE, ['write:b'])
  overdraw()
  const release = (bucket: string, key: string) => ({ op: 'delete', bucket, key, ifMatch: '"1"' })
  for (const bucket of ['foreign', 'absent'])
    expect((await ask('tenant', 'POST', 'batch', { ops: [release(bucket, 'k')] })).status).toBe(429)
  const ops = Array.from({ length: 40 }, (_, at) => release('b', `k${at}`))
  const { results = [] } = (await ask('tenant', 'POST', 'batch', { ops })).json()
  expect(results.filter(({ status }) => status === 429)).toHaveLength(24)
})

test('a lower rate does not revive a debt that was paid, nor lengthen one', async () => {
  const { rate, setRate, overdraw, clock } = await serve()
  overdraw(5)
  clock.ms += 6000
  setRate(RATE / 10)
  expect(rate.debtMsOf(SMALL)).toBe(0)
  rate.charge(RATE)
  const debtMs = rate.debtMsOf(SMALL)
  setRate(1)
  expect(rate.debtMsOf(SMALL)).toBeCloseTo(debtMs)
})

test.each(['changes/b', 'kv/b/k/watch'])('a stream of %s is slowed, and follows a change of the rate', async (path) => {
  const { ask, open, overdraw, setRate, rate, clock } = await serve()
  const { body } = await open('tenant', 'GET', path, undefined, { accept: 'text/event-stream' })
  let events = ''
  const sink = new WritableStream<string>({ write: (text) => void (events += text) })
  void body?.pipeThrough(new TextDecoderStream()).pipeTo(sink).catch(vi.fn())
  await expect.poll(() => events).toContain('id:')
  overdraw(1000)
  const waits = vi.spyOn(rate, 'waitToEnter')
  await ask('ops', 'PUT', 'kv/b/k', 'first')
  await vi.waitUntil(() => waits.mock.calls.length > 0)
  await ask('ops', 'PUT', 'kv/b/k', 'second')
  await ask('ops', 'GET', 'kv/b/k')
  expect(events).not.toContain('second')
  setRate(undefined)
  clock.ms++
  await expect.poll(() => events).toContain('second')
  expect(events).not.toContain('error')
})

test('the Redis port delays a pipeline instead of refusing it, and follows a change of the rate', async () => {
  const { respPort, setRate, rate, node, clock } = await serve()
  using redis = await RawClient.connect(respPort)
  await redis.send('AUTH', 'tenant')
  const replies = redis.pipeline(...Array.from({ length: 200 }, () => 'INCR n'))
  await vi.waitUntil(() => rate.debtMsOf(SMALL) > 0)
  expect(node.callers.heaviest(1)[0]?.operations).toBeLessThanOrEqual(RATE)
  setRate(1_000_000)
  clock.ms += 10
  expect(JSON.stringify(await replies)).not.toMatch(/ERR|TRYAGAIN/)
  expect(String(await redis.send('GET', 'n'))).toContain('200')
})

test('callers counts the refusals on every member, also those of batches', async () => {
  const nodes = await startCluster()
  const [a, b] = [await serve(nodes[0]), await serve(nodes[1])]
  await b.ask('tenant', 'POST', 'batch', b.puts(50))
  await b.ask('tenant', 'POST', 'batch', b.puts(50))
  const rows = async () => (await a.ask('ops', 'GET', 'callers')).json()['callers']
  expect((await rows())?.map((row) => [row['bucket'], Number(row['refusedPerSecond']) > 0])).toEqual([['b', true]])
  const { stdout } = await runCli(['callers', '--url', a.url, '--token', 'ops'])
  expect(stdout).toMatch(/refused\/s\ntenant .* (?!0\.00)\d\.\d\d\n/)
})

test('the Node client waits within its timeout, even with failFast, and keeps its lock meanwhile', async () => {
  const { client, overdraw, pay, payAfterRefusals, refused, node, rate } = await serve()
  const db = client({ failFast: true, timeout: '60s' })
  const bucket = db.bucket('b')
  overdraw(100)
  const error = { name: 'UnavailableError', code: 'rate-limited', outcome: 'not-applied' }
  await expect(bucket.set('k', 1, { timeout: '30s' })).rejects.toMatchObject(error)
  expect(refused()).toBe(true)
  pay()
  const lock = await bucket.lock('leader', { ttl: '2s' })
  overdraw()
  // These make a batch that is too large to be searched for renewals.
  const writes = Promise.all(Array.from({ length: 20 }, (_, at) => bucket.set(`k${at}`, 'x'.repeat(8000))))
  // Only renewals are charged, and four of them take longer than the TTL.
  const charges = vi.spyOn(rate, 'charge')
  await vi.waitUntil(() => charges.mock.calls.length >= 4 || lock.signal.aborted)
  expect(await lock.release()).toBe(true)
  expect(node.asked.filter((asked) => 'key' in asked && asked.key === 'k0')).toEqual([])
  // In small batches, the writes need more than one second of the rate.
  payAfterRefusals()
  await writes
})

test.each([
  [150, 1],
  [20, 8000],
])(
  'the Node client’s %i concurrent writes of %i bytes do not wait for the debt of large calls',
  async (count, size) => {
    const { client, rate, setRate, clock } = await serve()
    setRate(10_000)
    clock.ms += 1000
    const bucket = client({ timeout: '30s' }).bucket('b')
    await bucket.set('first', 1)
    rate.charge(1_000_000, undefined, true)
    const refusals = vi.spyOn(rate, 'holdRefusal')
    for (const fill of 'xy') {
      refusals.mockClear()
      const keys = Array.from({ length: count }, (_, at) => `k${at}`)
      await Promise.all(keys.map((key) => bucket.set(key, fill.repeat(size))))
      expect(await bucket.getMany(keys)).toEqual(keys.map(() => fill.repeat(size)))
      // The client learns of the debt from its first large batch.
      expect(refusals.mock.calls.length > 0).toBe(fill === 'x')
    }
  },
)

test('the Node client’s feed keeps its page while it waits to read a key that was too large for it', async () => {
  const node = await startNode({ clock: new SystemClock(), limits: { ...DEFAULT_LIMITS, siblingBytesMax: 20 << 20 } })
  const { ask, client, setRate } = await serve(node)
  await node.putBucket('large', { conflict: 'siblings', changesSeconds: 60 })
  for (let at = 0; at < 17; at++) await ask('ops', 'PUT', 'kv/large/k', String(at).padEnd(1_000_000, 'x'))
  const pages = vi.spyOn(node, 'changes')
  const onError = vi.fn(() => setRate(undefined))
  const sizes: number[] = []
  for await (const { changes } of client().bucket('large').changes({ onError })) {
    for (const change of changes) if (!change.deleted) sizes.push(change.siblings.length)
    break
  }
  expect([sizes, onError.mock.calls.length, pages.mock.calls.length]).toEqual([[17], 1, 1])
})

test('the Node client reads siblings that need a request each, although every request leaves a debt', async () => {
  const { node, ask, client, rate, setRate, payAfterRefusals } = await serve()
  await node.putBucket('large', { conflict: 'siblings' })
  for (const fill of 'xy') await ask('ops', 'PUT', 'kv/large/k', fill.repeat(600_000))
  setRate(250)
  // Without this debt, the first large read would count as a large call.
  rate.charge(1000, undefined, true)
  const paid = payAfterRefusals()
  const { siblings } = await client().bucket('large').getEntry('k')
  expect(siblings.length).toBe(2)
  expect(paid).toHaveBeenCalled()
})

test('import, archive and restore outwait a debt that is longer than --retry-for', async () => {
  const { url, ask, overdraw, payAfterRefusals } = await serve()
  const directory = scratchDirectory()
  const [input, archive] = [join(directory, 'in.ndjson'), join(directory, 'archive')]
  writeFileSync(input, '{"key":"a","value":1}\n')
  const paid = payAfterRefusals()
  const runInDebt = async (...command: string[]): Promise<void> => {
    overdraw()
    paid.mockClear()
    const flags = ['--bucket', 'b', '--url', url, '--token', 'tenant', '--retry-for', '0']
    expect(await runCli([...command, ...flags])).toMatchObject({ status: 0 })
    expect(paid).toHaveBeenCalled()
  }
  await runInDebt('import', input)
  await runInDebt('archive', archive, '--once')
  await ask('ops', 'DELETE', 'kv/b/a')
  await runInDebt('restore', archive)
  expect((await ask('ops', 'GET', 'kv/b/a')).json()).toBe(1)
})
