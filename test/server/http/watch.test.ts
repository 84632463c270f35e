// Long polls and event streams, of keys and of change feeds, on a listening server.

import type { Socket } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { createHttpServer, type HttpServer } from '../../../src/server/http/server.ts'
import type { WatchListener } from '../../../src/server/node/api.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { FEED_READERS_MAX } from '../../../src/server/service/limits.ts'
import { TrafficMeter } from '../../../src/support/telemetry/traffic.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { bodyOf, halfClosed, statusOf } from './exchange.ts'
import { RECEIPT, startNode, type TestNode } from './in-memory-node.ts'
import { type RawClient, rawClient } from './raw-client.ts'
import { deferIdleTimeouts, deferRequestTimeouts } from './server-timeouts.ts'

const OFTEN = { interval: 10 }
const SSE = 'Accept: text/event-stream\r\n'
const WATCH = '/v1/kv/b/k/watch'
const FEED = '/v1/changes/b'
const NO_QUORUM = {
  ...({ type: 'quorum-not-met', operation: 'read', outcome: 'not-applied' } as const),
  ...{ required: 2, acknowledged: 1, replicas: [], receipt: RECEIPT },
}

/** A page, an item or a problem. */
interface Json {
  readonly key: string
  readonly code: string
  readonly detail: string
  readonly cursor: string
  readonly items: readonly Json[]
  readonly changes: readonly Json[]
  readonly siblings: readonly Readonly<Record<string, unknown>>[]
}

interface Event {
  readonly id?: string | undefined
  readonly event?: string | undefined
  readonly data?: Json | undefined
}

let node: TestNode
/** The listeners of the node's open watches, and the number of its calls of `changes` that wait. */
let listeners: Set<WatchListener>
let waitingFeeds: number
let server: HttpServer
let traffic: TrafficMeter
const sockets: Socket[] = []

async function start(limits: Partial<HttpLimits> = {}, access?: AccessControl): Promise<void> {
  node = await startNode()
  countWatchers()
  traffic = new TrafficMeter()
  await node.putBucket('b', { changesSeconds: 60 })
  server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, limits, access, traffic })
}

function countWatchers(): void {
  const [watch, follow] = [node.watch.bind(node), node.changes.bind(node)]
  listeners = new Set()
  waitingFeeds = 0
  // A spy would keep the arguments of every call, which would count as the memory of the watchers.
  node.watch = (subject, listener) => {
    const stop = watch(subject, listener)
    listeners.add(listener)
    return () => (listeners.delete(listener), stop())
  }
  vi.spyOn(node, 'changes').mockImplementation((options) => {
    if (options.waitMs === 0) return follow(options)
    waitingFeeds++
    return follow(options).finally(() => waitingFeeds--)
  })
}

/** Gives the outcome to the open watches and to all later ones. */
function answerWatches(outcome: Parameters<WatchListener>[0]): void {
  for (const listener of listeners) listener(outcome)
  vi.spyOn(node, 'watch').mockImplementation((_subject, listener) => {
    setImmediate(listener, outcome)
    return () => {}
  })
}

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await server.close(0)
  await watchers(0)
})

const ask = (path: string, init?: RequestInit): Promise<Response> => fetch(server.address + path, init)
const json = async (response: Promise<Response>): Promise<Json> => (await (await response).json()) as Json
const changes = (body: object, path = FEED): Promise<Json> =>
  json(ask(path, { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }))

async function watchers(count: number): Promise<void> {
  await expect.poll(() => listeners.size + waitingFeeds, OFTEN).toBe(count)
}

/** HTTP/1.0 has no chunks, so the text of a stream is its events. */
const open = (path: string, headers = '', version = '1.0'): Promise<RawClient> =>
  rawClient(server.port, `GET ${path} HTTP/${version}\r\nHost: localhost\r\n${headers}\r\n`, sockets)

async function put(key: string, body: string | Buffer, headers: object = { 'quorate-context': 'latest' }) {
  const response = await ask(`/v1/kv/b/${encodeURIComponent(key)}`, { method: 'PUT', body, headers: { ...headers } })
  expect(response.ok).toBe(true)
  return response.headers.get('etag')?.slice(1, -1) ?? ''
}

async function metric(name: string): Promise<number> {
  const lines = (await (await ask('/metrics')).text()).split('\n')
  return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length))
}

/** Splits lines as the most eager library would. */
function eventsOf(client: RawClient): Event[] {
  const text = Buffer.from(bodyOf(client.text()), 'latin1').toString()
  const blocks = text.replace(/\r\n?|[\u0085\u2028\u2029]/g, '\n').split('\n\n')
  return blocks
    .slice(0, -1)
    .filter((block) => block !== ':')
    .map((block) => Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s, 2) as [string, string])))
    .map(({ data, ...rest }) => (data === undefined ? rest : { ...rest, data: JSON.parse(data) as Json }))
}

async function dataOf(client: RawClient, count: number): Promise<Json[]> {
  const all = (): Json[] => eventsOf(client).flatMap(({ data }) => data ?? [])
  await expect.poll(() => all().length, OFTEN).toBeGreaterThanOrEqual(count)
  return all()
}

describe('a long poll', () => {
  test('answers like a GET as soon as the state differs', async () => {
    await start()
    expect((await ask(WATCH)).status).toBe(404)
    const created = ask(`${WATCH}?after=none`)
    await watchers(1)
    const etag = await put('k', 'one', { 'quorate-meta-a': 'b' })
    const [polled, read] = [await created, await ask('/v1/kv/b/k')]
    expect(await polled.text()).toBe('one')
    expect({ ...Object.fromEntries(polled.headers), date: '' }).toEqual({
      ...Object.fromEntries(read.headers),
      date: '',
    })
    const conflicted = ask(`${WATCH}?after="${etag}"`)
    await watchers(1)
    await put('k', 'two', {})
    expect((await conflicted).status).toBe(300)
    expect(await (await ask(`${WATCH}?after=none&resolve=newest`)).text()).toBe('two')
    await ask('/v1/kv/b/k', { method: 'DELETE' })
    expect((await ask(`${WATCH}?after=${etag}`)).status).toBe(404)
  })

  test('answers 304 at the end of the wait, also for the ETag of a duplicate attempt', async () => {
    await start()
    expect((await ask(`${WATCH}?after=none&wait=0`)).status).toBe(304)
    const etag = await put('k', 'one')
    const found = await node.coordinator.get({ bucket: 'b', key: 'k', timeoutMs: 5000 })
    if (found.type === 'found') answerWatches({ ...found, aliases: new Map([['alias', etag]]) })
    for (const after of [etag, `W/"${etag}"`, 'alias']) {
      const { status, headers } = await ask(`${WATCH}?after=${after}&wait=20ms`)
      expect([status, headers.get('etag')]).toEqual([304, `"${etag}"`])
    }
  })

  test('answers no 304 if a read at the end of the wait fails', async () => {
    await start()
    const watch = node.watch.bind(node)
    answerWatches(NO_QUORUM)
    vi.mocked(node).watch.mockImplementationOnce(watch)
    expect((await ask(`${WATCH}?after=none&wait=500ms`)).status).toBe(503)
  })

  test('fails like a GET, and answers a client that has closed its sending side', async () => {
    await start()
    expect(statusOf(await halfClosed(server.port, `GET ${WATCH} HTTP/1.1\r\nHost: x\r\n\r\n`))).toBe(404)
    const waiting = json(ask(`${WATCH}?after=none`))
    await watchers(1)
    answerWatches(NO_QUORUM)
    expect(await waiting).toMatchObject({ status: 503, code: 'quorum-not-met' })
  })
})

test('the stream of a key has each state, resumes from Last-Event-ID, and ends with a failure', async () => {
  await start()
  const client = await open(WATCH, SSE)
  await dataOf(client, 1)
  const etag = await put('k', 'one')
  await dataOf(client, 2)
  const [item] = (await json(ask('/v1/kv/b?values=true'))).items
  expect(eventsOf(client)).toEqual([
    { id: 'none', data: { key: 'k', deleted: true } },
    { id: etag, data: item },
  ])
  const resumed = await open(`${WATCH}?after=none`, `${SSE}Last-Event-ID: ${etag}\r\n`)
  await expect.poll(resumed.text, OFTEN).toMatch(/content-type: text\/event-stream; charset=utf-8/)
  answerWatches(NO_QUORUM)
  await resumed.ended
  expect(eventsOf(resumed)).toMatchObject([{ event: 'error', data: { code: 'quorum-not-met' } }])
  expect((await ask(WATCH, { headers: { accept: 'text/event-stream' } })).status).toBe(503)
})

test.each([
  ['quorum-not-met', 503],
  ['not-ready', 503],
  ['too-many-connections', 503],
  ['too-many-watchers', 429],
  ['overloaded', 429],
])('a stream that resumes is told to retry after %s, and other requests get its status', async (code, status) => {
  await start({ 'too-many-watchers': { watchersMax: 0 }, 'too-many-connections': { connectionsMax: 0 } }[code])
  answerWatches(NO_QUORUM)
  vi.mocked(node).changes.mockResolvedValue(NO_QUORUM)
  const refusesAll = vi.spyOn(Admission.prototype, 'refusesAll').mockReturnValue(code === 'overloaded')
  onTestFinished(() => refusesAll.mockRestore())
  if (code === 'not-ready') await server.finish(0)
  const [accept, id] = [{ accept: 'text/event-stream' }, { 'last-event-id': 'none' }]
  for (const path of [WATCH, FEED]) {
    const resumed = await ask(path, { headers: { ...accept, ...id } })
    expect([resumed.status, resumed.headers.get('content-type')]).toEqual([200, 'text/event-stream; charset=utf-8'])
    expect(await resumed.text()).toMatch(new RegExp(`^retry: \\d+\nevent: error\ndata: .*"code":"${code}".*\n\n$`))
    for (const headers of [accept, id]) expect((await ask(path, { headers })).status).toBe(status)
  }
  expect([400, status]).toContain((await ask('/v1/changes/%zz', { headers: { ...accept, ...id } })).status)
})

describe('a change feed', () => {
  test('comes in pages, waits for a change, and passes its options on', async () => {
    await start({ valueBytesMax: 100 })
    for (const key of ['a', 'b', 'c']) await put(key, key)
    const first = await changes({ limit: 2, cursor: null })
    expect(first).toMatchObject({ changes: { length: 2 }, more: true })
    const second = await json(ask(`${FEED}?cursor=${first.cursor}`))
    expect(second).toMatchObject({ more: false })
    const all = [...first.changes, ...second.changes].sort((a, b) => a.key.localeCompare(b.key))
    expect(all).toMatchObject(['a', 'b', 'c'].map((key) => ({ key, siblings: [{ text: key }] })))
    expect((await json(ask(FEED, { method: 'POST' }))).changes).toHaveLength(3)
    const [index, count] = [node.status.place('b', 'a').partition % 4, 4]
    const question = { prefix: 'a', shard: `${index}/${count}` }
    const { cursor } = await changes({ ...question, cursor: 'now' })
    const waiting = changes({ ...question, cursor, wait: '1m' })
    await watchers(1)
    expect(vi.mocked(node).changes.mock.lastCall).toMatchObject([
      { waitMs: 60_000, prefix: 'a', shard: { index, count } },
    ])
    await ask('/v1/kv/b/a', { method: 'DELETE' })
    expect((await waiting).changes).toEqual([{ key: 'a', deleted: true }])
    // The cursor of a large cluster is long, and neither the limit for values nor that for headers applies to it.
    await changes({ cursor: '0'.repeat(100_000) })
    expect(vi.mocked(node).changes.mock.lastCall?.[0].cursor).toHaveLength(100_000)
  })

  test('has all that a copy needs in each item', async () => {
    await start()
    const type = { 'content-type': 'a/b', 'content-encoding': 'gzip', 'quorate-ttl': '1500ms' }
    await put('k', Buffer.of(0xff), { ...type, 'quorate-meta-latin': '\xe9', 'quorate-meta-utf': '\xc3\xa9' })
    await put('k', 'x'.repeat(1 << 20), {})
    const [first = {}, second = {}] = (await changes({})).changes[0]?.siblings ?? []
    expect(first).toMatchObject({ base64: '/w==', contentType: 'a/b', contentEncoding: 'gzip' })
    expect([first.meta, first.metaBase64]).toEqual([{ latin: 'é', utf: 'é' }, { latin: '6Q==' }])
    expect(Date.parse(String(first.expires))).toBe(node.nowMs() + 1500)
    expect(second.text).toHaveLength(1 << 20)
  })

  test('streams with the cursor after each page, and ends with a failure', async () => {
    await start({ streamCommentMs: 20 })
    for (const key of ['a', 'b', 'c']) await put(key, key)
    const client = await open(`${FEED}?limit=2`, SSE)
    await expect.poll(() => eventsOf(client).length, OFTEN).toBeGreaterThan(3)
    const [first, second, third, idle] = eventsOf(client)
    expect([first, second, third, idle].map((event) => [event?.id !== undefined, event?.data !== undefined])).toEqual([
      [false, true],
      [true, true],
      [true, true],
      [true, false],
    ])
    const resumed = await open(`${FEED}?cursor=now`, `${SSE}Last-Event-ID: ${second?.id}\r\n`)
    expect(await dataOf(resumed, 1)).toEqual([third?.data])
    await node.clearBucket('b')
    await client.ended
    const problem = { status: 410, code: 'cursor-expired', cause: 'cleared' }
    expect(eventsOf(client).at(-1)).toMatchObject({ event: 'error', data: problem })
    expect((await ask(FEED, { headers: { accept: 'text/event-stream', 'last-event-id': `${idle?.id}` } })).status).toBe(
      410,
    )
  })
})

test('bad requests are refused with their cause', async () => {
  await start()
  const counter = { headers: { 'quorate-expect-conflict': 'counter' } }
  for (const [answer, code, cause] of [
    [json(ask(`${WATCH}?wait=11m`)), 'bad-query', /wait must be from 0 to 600 seconds/],
    [json(ask(`${WATCH}?after=`)), 'bad-query', /after must be one ETag/],
    [json(ask(`${WATCH}?aftr=none`)), 'bad-query', /did you mean after/],
    [json(ask(WATCH, counter)), 'wrong-bucket-mode', /expects conflict=counter/],
    [changes({ wait: -1 }), 'bad-body', /wait must be/],
    [changes({ shard: '4/4' }), 'bad-body', /from 0\/4 to 3\/4/],
    [changes({ limit: 1001 }), 'bad-body', /limit/],
    [changes({ since: 'now' }), 'unknown-property', /since/],
    [changes({ cursor: 'x' }), 'bad-cursor', /prefix or shard/],
    [changes({ prefix: 'x'.repeat(2000) }), 'key-too-long', /prefix/],
    [changes({}, "/v1/changes/it's"), 'no-feed', /quorate bucket 'it'\\''s' conflict=MODE changesSeconds=1d$/],
  ] as const)
    expect(await answer).toMatchObject({ code, detail: expect.stringMatching(cause) as unknown })
})

test('keys, values and metadata cannot forge events', async () => {
  await start()
  const forged = ['\n', '\r', '\r\n', '\u2028', '\u0085'].map((end) => `${end}${end}id: x${end}data: {}${end}${end}`)
  const key = forged.join('')
  const meta = '\u2028\u2028data: {}\u2029\u2029'
  await put(key, key, { 'quorate-meta-a': Buffer.from(meta).toString('latin1'), 'content-type': 'a\x85\x85data: {}' })
  for (const path of [`/v1/kv/b/${encodeURIComponent(key)}/watch`, FEED]) {
    const client = await open(path, SSE)
    expect(await dataOf(client, 1)).toMatchObject([{ key, siblings: [{ text: key, meta: { a: meta } }] }])
    expect(eventsOf(client).map(({ id }) => id)).not.toContain('x')
  }
})

/** One watcher of each kind, none of which has anything to report. */
async function openAll(headers = ''): Promise<RawClient[]> {
  const before = listeners.size + waitingFeeds
  const paths = [`${WATCH}?after=none&wait=10m`, `${FEED}?cursor=now&wait=10m`]
  const clients = await Promise.all(paths.flatMap((path) => ['', SSE].map((accept) => open(path, headers + accept))))
  await watchers(before + 4)
  return clients
}

test('a client that leaves ends its watch', async () => {
  await start()
  for (const leave of ['end', 'resetAndDestroy'] as const) {
    for (const { socket } of await openAll()) socket[leave]()
    await watchers(0)
  }
  for (const name of ['watchers{kind="watch"}', 'watchers{kind="changes"}', 'watch_streams'])
    expect(await metric(`quorate_${name}`)).toBe(0)
})

test('the timeouts of the server cut no long poll or stream', async () => {
  await start({ requestTimeoutMs: 1000, headersTimeoutMs: 1000, keepAliveMs: 50, unreadMs: 50 })
  deferRequestTimeouts()
  const stopDeferring = deferIdleTimeouts()
  const clients = await openAll().finally(stopDeferring)
  // The server closes this connection only after all of its timeouts have passed for the others.
  await (
    await rawClient(server.port, 'GET / HT', sockets)
  ).ended
  onTestFinished(deferIdleTimeouts())
  await put('k', 'at last')
  for (const { text } of clients) await expect.poll(text, OFTEN).toContain('at last')
})

test('an idle stream sends an id to resume from, and then comments', async () => {
  await start({ streamCommentMs: 5 })
  await expect.poll((await open(`${WATCH}?after=none`, SSE)).text, OFTEN).toMatch(/\r\n\r\nid: none\n\n:\n\n:\n\n/)
})

async function stall(path: string): Promise<void> {
  const client = await open(path, SSE)
  await dataOf(client, 1)
  client.socket.pause()
}

/** Returns a function that fires the timers of `delayMs` that have been set since this call and not cleared. */
function controlTimers(delayMs: number): () => void {
  const [set, clear] = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(globalThis, 'clearTimeout')]
  onTestFinished(() => [set, clear].forEach((spy) => spy.mockRestore()))
  return () => {
    const cleared = new Set<unknown>(clear.mock.calls.flat())
    for (const [at, [fire, ms]] of set.mock.calls.entries())
      if (ms === delayMs && !cleared.has(set.mock.results[at]?.value)) fire()
  }
}

test('a reader that stalls is dropped and frees its bytes, and one that reads is not', async () => {
  // The readers share this process, so with real time a stall of the process would drop the one that reads too.
  const streamStallMs = 654_321
  const passStallTime = controlTimers(streamStallMs)
  await start({ streamStallMs, responseBytesMax: 12 << 20 })
  await put('k', 'first')
  for (const path of [WATCH, FEED]) await stall(path)
  const reading = await open(WATCH, SSE)
  for (let round = 0; (await metric('quorate_watch_streams_dropped_total')) < 2; round++) {
    passStallTime()
    await put('k', `round ${round}`.padStart(1 << 20, 'x'))
    await expect.poll(() => reading.text().slice(-20), OFTEN).toContain(`round ${round}"`)
  }
  await watchers(1)
  await put('k', 'last')
  await expect.poll(() => reading.text().slice(-20), OFTEN).toContain('"last"')
  expect(await metric('quorate_watch_streams_dropped_total')).toBe(2)
  for (let round = 0; round < 13; round++) {
    await put('k', 'x'.repeat(1 << 20))
    expect((await changes({})).changes).toHaveLength(1)
  }
})

test('unsent events count against the budget for responses, once for all watchers of a key', async () => {
  await start({ responseBytesMax: 300_000 })
  const clients = await Promise.all([1, 2, 3].map(() => open(`${WATCH}?after=none`, SSE)))
  await watchers(3)
  await put('k', 'x'.repeat(200_000))
  for (const client of clients) expect(await dataOf(client, 1)).toMatchObject([{ key: 'k' }])
  await put('k', 'x'.repeat(400_000))
  for (const client of clients) expect((await dataOf(client, 2))[1]).toMatchObject({ code: 'overloaded' })
})

test('a page counts once against the budget for responses, however many consumers share it', async () => {
  await start({ responseBytesMax: 300_000 })
  const { cursor } = await changes({})
  const pages = Array.from({ length: 20 }, () => changes({ cursor, wait: 60 }))
  await watchers(20)
  await put('k', 'x'.repeat(100_000))
  for (const page of await Promise.all(pages)) expect(page).toMatchObject({ changes: [{ key: 'k' }] })
  await put('k', 'x'.repeat(400_000))
  expect(await changes({})).toMatchObject({ status: 429, code: 'overloaded' })
})

test('while the budget for responses has no room for a full page, a feed goes on in short ones', async () => {
  await start({ responseBytesMax: 300_000 })
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
  for (const key of keys) await put(key, 'x'.repeat(10_000))
  const seen: string[] = []
  for (let page = await changes({}); page.changes.length > 0; page = await changes({ cursor: page.cursor }))
    seen.push(...page.changes.map(({ key }) => key))
  expect(seen.toSorted()).toEqual(keys.toSorted())
  expect(await dataOf(await open(FEED, SSE), keys.length)).toHaveLength(keys.length)
})

test('shutdown ends all watchers at once, also those that do not read', async () => {
  await start({ streamStallMs: 600_000 })
  await put('large', 'first')
  await stall('/v1/kv/b/large/watch')
  for (let round = 0; round < 24; round++) await put('large', 'x'.repeat(1 << 20))
  const clients = [...(await openAll()), await open(`${WATCH}?after=none`, '', '1.1')]
  await watchers(6)
  expect(await server.finish(600_000)).toBe(true)
  for (const { text } of clients) await expect.poll(text, OFTEN).toContain('"code":"not-ready"')
  expect((await json(ask(WATCH))).code).toBe('not-ready')
})

test('a token sees only its buckets, and its revocation ends its watchers', async () => {
  const logger = recordingLogger()
  const access = new AccessControl(hashToken, new AuditLog(logger, () => 0))
  const tokenOf = (name: string, scope: string) => ({ name, hash: hashToken(name), scopes: [scope] })
  access.setTokens(['revoked', 'narrowed', 'kept'].map((name) => tokenOf(name, 'read:b')))
  await start({}, access)
  await node.putBucket('secret', { changesSeconds: 60, n: 2 })
  for (const path of ['/v1/kv/NAME/k/watch', '/v1/changes/NAME'])
    for (const accept of ['*/*', 'text/event-stream']) {
      const seen = async (bucket: string): Promise<unknown[]> => {
        const response = await ask(path.replace('NAME', bucket), { headers: { accept, authorization: 'Bearer kept' } })
        return [response.status, response.headers.get('quorate-receipt'), await response.text()]
      }
      expect(await seen('secret')).toEqual(await seen('absent'))
      expect((await seen('secret'))[0]).toBe(403)
    }
  const revoked = await openAll('Authorization: Bearer revoked\r\n')
  const narrowed = await openAll('Authorization: Bearer narrowed\r\n')
  await openAll('Authorization: Bearer kept\r\n')
  access.setTokens([tokenOf('narrowed', 'read:other'), tokenOf('kept', 'read:b')])
  await Promise.all([...revoked, ...narrowed].map(({ ended }) => ended))
  for (const { text } of revoked) expect(text()).toContain('"code":"unauthenticated"')
  for (const { text } of narrowed) expect(text()).toContain('"code":"forbidden"')
  await watchers(4)
  expect(JSON.stringify(logger.lines)).toMatch(/"tokenName":"revoked","operation":"watch"/)
})

test('watchers have limits, which leave connections for other requests', async () => {
  await start({ connectionsMax: 5 })
  const clients = await openAll()
  const refused = await ask(WATCH)
  expect([refused.status, refused.headers.get('retry-after')]).toEqual([429, '1'])
  expect(await refused.json()).toMatchObject({
    code: 'too-many-watchers',
    detail: expect.stringMatching(/4 watchers/) as unknown,
  })
  for (const { socket } of clients) socket.destroy()
  await server.close(0)
  await start()
  for (let count = 0; count < FEED_READERS_MAX; count++) await open(`${FEED}?wait=10m`)
  await watchers(FEED_READERS_MAX)
  expect((await changes({ wait: '10m' })).code).toBe('too-many-watchers')
  expect(await changes({})).toHaveProperty('cursor')
  expect((await ask(WATCH)).status).toBe(404)
})

test('1,000 idle watchers take little memory, no admission slot, and no part in the latency', async () => {
  await start()
  const before = heapBytes()
  const clients: RawClient[] = []
  while (clients.length < 1000) {
    const more = Array.from({ length: 250 }, (_, at) => open(`${WATCH}?after=none&wait=10m`, at % 2 ? SSE : '', '1.1'))
    clients.push(...(await Promise.all(more)))
    await watchers(clients.length)
  }
  // This includes the clients' sockets.
  expect((heapBytes() - before) / clients.length).toBeLessThan(20_000)
  expect(await metric('quorate_watchers{kind="watch"}')).toBe(1000)
  expect(await metric('quorate_watch_streams')).toBe(500)
  for (const name of ['running', 'waiting']) expect(await metric(`quorate_admission_${name}`)).toBe(0)
  await put('k', 'wake up')
  await expect.poll(() => clients.every(({ text }) => text().includes('wake up')), OFTEN).toBe(true)
  for (const { socket } of clients.filter((_, at) => at % 2 === 0))
    socket.write(`GET ${WATCH}?after=none HTTP/1.1\r\nHost: x\r\n\r\n`)
  await expect.poll(() => metric('quorate_watch_responses_total{kind="watch",class="2xx"}'), OFTEN).toBe(1500)
  expect(await metric('quorate_http_overloaded_total')).toBe(0)
  const series = 'quorate_http_request_duration_seconds_count{method="GET",route="/v1/kv/:bucket/:key/watch"'
  expect(await metric(`${series},class="2xx"}`)).toBe(0)
  expect(traffic.totals()).toMatchObject({ reads: 0, writes: 1, shed: 0 })
})

function heapBytes(): number {
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
