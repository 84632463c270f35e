// What the client sends in an atomic bucket when responses are lost, against a scripted node.

import { once } from 'node:events'
import { pack } from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Bucket, createClient, type Transaction, UnavailableError } from '../../../src/clients/client/index.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { type Answer, problem, type StubNode, stubNode } from './stub-node.ts'
import { transport } from './transports.ts'

const RECEIPT = 'n=1, required=1, replied=1, hinted=0, durable=1, guarantee="linearizable", node="stub", ring=1'
const UNKNOWN = problem(503, 'quorum-not-met', { outcome: 'unknown' })
const UNMET = problem(412, 'precondition-failed')

function done(status: number, revision: number, body?: unknown): Answer {
  const headers = { 'quorate-receipt': RECEIPT, etag: `"v${revision}"`, 'quorate-revision': String(revision) }
  return { status, headers, body }
}

async function atomicBucket(...answers: Parameters<typeof stubNode>): Promise<[Bucket<number>, StubNode]> {
  const node = await stubNode(...answers)
  node.settings = { n: 1, conflict: 'atomic' }
  const db = createClient(node.url, { discover: false, timeout: '50s', ...transport() })
  onTestFinished(() => db.close())
  return [db.bucket('b'), node]
}

const FREE = problem(404, 'not-found', {}, { 'quorate-receipt': RECEIPT })
const requestsOf = ({ received }: StubNode): string[] => received.map(({ method, path }) => `${method} ${path}`)
const sent = ({ received }: StubNode, name: string): unknown[] => received.map(({ headers }) => headers[name])

test.each<[string, (bucket: Bucket<number>) => Promise<unknown>]>([
  ['create', (bucket) => bucket.create('k', 1)],
  ['set', (bucket) => bucket.set('k', 1)],
  ['delete', (bucket) => bucket.delete('k')],
  ['increment', (bucket) => bucket.increment('k')],
  ['touch', (bucket) => bucket.touch('k', 5)],
])('%s retries under one idempotency key and says its age; the next call has another key', async (_, write) => {
  const [bucket, node] = await atomicBucket('reset', done(200, 1, { value: 1 }))
  await write(bucket)
  await write(bucket)
  const [first, retry, next] = sent(node, 'idempotency-key')
  expect([typeof first, retry === first, next === first]).toEqual(['string', true, false])
  expect(sent(node, 'quorate-retry-age')).toEqual([undefined, expect.stringMatching(/^[1-9]\d*$/), undefined])
})

test('update starts over after a failed condition, even one that a retry reports', async () => {
  const [bucket, node] = await atomicBucket(done(200, 1, 10), UNKNOWN, UNMET, done(200, 2, 20), done(204, 3))
  expect(await bucket.update('k', (n = 0) => n + 1)).toBe(21)
  expect(sent(node, 'if-match')).toEqual([undefined, '"v1"', '"v1"', undefined, '"v2"'])
  const keys = sent(node, 'idempotency-key')
  expect([keys[2] === keys[1], keys[4] === keys[1]]).toEqual([true, false])
})

test('a transaction repeats its commit after an unknown outcome, and its function only after a failed condition', async () => {
  const replayed = { status: 200, body: pack({ replayed: true }) }
  const [bucket, node] = await atomicBucket(done(200, 1, 10), UNKNOWN, UNMET, done(200, 2, 20), 'reset', replayed)
  const seen: unknown[] = []
  await bucket.transaction(async (tx) => tx.set('other', seen.push(await tx.get('k'))))
  expect(seen).toEqual([10, 20])
  const [, first, retry, , second, last] = sent(node, 'idempotency-key')
  expect([typeof first, retry === first, second === first, last === second]).toEqual(['string', true, false, true])
  const isRetry = sent(node, 'quorate-retry-age').map((age) => age !== undefined)
  expect(isRetry).toEqual([false, false, true, false, false, true])
})

test('a transaction whose retry is too old ends with an unknown outcome', async () => {
  const [bucket, node] = await atomicBucket(UNKNOWN, problem(503, 'retry-too-old', { outcome: 'unknown' }))
  const body = vi.fn((tx: Transaction<number>) => tx.increment('k'))
  await expect(bucket.transaction(body)).rejects.toMatchObject({ code: 'retry-too-old', outcome: 'unknown' })
  expect([node.received.length, body.mock.calls.length]).toEqual([2, 1])
})

test('a transaction that never comes first gives up at its timeout', async () => {
  const [bucket] = await atomicBucket(({ method }) => (method === 'GET' ? done(200, 1, 10) : UNMET))
  const failed = bucket.transaction(async (tx) => tx.set('k', Number(await tx.get('k'))), { timeout: 500 })
  await expect(failed).rejects.toThrow(UnavailableError)
})

test('a retry that is too old ends the call with an unknown outcome', async () => {
  const [bucket, node] = await atomicBucket(UNKNOWN, problem(503, 'retry-too-old', { outcome: 'unknown' }))
  await expect(bucket.create('k', 1)).rejects.toMatchObject({ code: 'retry-too-old', outcome: 'unknown' })
  expect(node.received).toHaveLength(2)
})

test('a write that was sent before the bucket was known to be atomic is not repeated', async () => {
  const [bucket, node] = await atomicBucket(() => {
    node.settings = { n: 1, conflict: 'atomic' }
    return UNKNOWN
  })
  node.settings = {}
  await expect(bucket.set('k', 1)).rejects.toMatchObject({ code: 'unavailable', outcome: 'unknown' })
  expect(node.received).toHaveLength(1)
})

test('a lock aborts its signal by its own clock before the TTL has passed, and releases only its own write', async () => {
  const [bucket, node] = await atomicBucket(({ method }) => (method === 'PUT' ? done(201, 7) : UNMET))
  const lock = await bucket.lock('k', { ttl: '1h' })
  const grantedAt = performance.now()
  const aborted = once(lock.signal, 'abort')
  const now = vi.spyOn(clock, 'now').mockReturnValue(grantedAt + 3_600_000 - 500)
  const isAborted = lock.signal.aborted
  now.mockRestore()
  expect(isAborted).toBe(true)
  await aborted
  expect([lock.fencingToken, await lock.release()]).toEqual([7, false])
  expect(node.received.at(-1)).toMatchObject({ method: 'DELETE', headers: { 'if-match': '"v7"' } })
})

test('a lock that is granted after its caller has gone is released', async () => {
  const caller = new AbortController()
  const [bucket, node] = await atomicBucket(() => {
    caller.abort()
    return done(201, 7)
  })
  await expect(bucket.lock('k', { signal: caller.signal })).rejects.toMatchObject({ code: 'aborted' })
  await expect.poll(() => node.received.map(({ method }) => method)).toEqual(['PUT', 'DELETE'])
})

test('a lock waiter watches the holder’s value instead of reading it again', async () => {
  const [bucket, node] = await atomicBucket(UNMET, done(200, 1, 'other'), { status: 304 }, FREE, done(201, 2))
  expect((await bucket.lock('k')).fencingToken).toBe(2)
  const watch = expect.stringMatching(/^GET .*k\/watch\?after=v1&/) as unknown
  expect(requestsOf(node)).toEqual(['PUT /v1/kv/b/k', 'GET /v1/kv/b/k', watch, watch, 'PUT /v1/kv/b/k'])
})

test('a lock waiter polls after a watch is refused', async () => {
  const refusal = problem(429, 'overloaded', {}, { 'retry-after': '60' })
  const held = done(200, 1, 'other')
  const [bucket, node] = await atomicBucket(UNMET, held, refusal, held, held, FREE, done(201, 2))
  expect((await bucket.lock('k')).fencingToken).toBe(2)
  expect(requestsOf(node).filter((line) => line.includes('/watch'))).toHaveLength(1)
})

test('a lock warns once about a ttl that looks like milliseconds', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockReturnValue()
  const [bucket, node] = await atomicBucket(({ method }) => done(method === 'DELETE' ? 204 : 201, 7))
  for (const ttl of [30, '30000ms', '1h']) await (await bucket.lock('k', { ttl })).release()
  expect(warnings).not.toHaveBeenCalled()
  for (const ttl of ['30000', 30_000]) await (await bucket.lock('k', { ttl })).release()
  expect(warnings.mock.calls).toEqual([
    [expect.stringMatching(/30000 means seconds.*8 hours.*"30000ms"/), expect.anything()],
  ])
  expect(node.received.at(-2)?.headers['quorate-ttl']).toBe('30000')
})
