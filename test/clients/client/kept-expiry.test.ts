// An update keeps an expiry to the millisecond, whatever the client's clock shows, and keeps the content type.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Bucket, createClient } from '../../../src/clients/client/index.ts'
import { StoppedClock, startNode } from '../../server/http/in-memory-node.ts'
import { serve } from './served-node.ts'
import { problem, RECEIPT, stubNode } from './stub-node.ts'

const keep = { keepTtl: true, ttl: '9h' }

type Rewrite = (bucket: Bucket<string>, change: (value: string | undefined) => string) => Promise<unknown>
const update: Rewrite = (bucket, change) => bucket.update('k', change, keep)
const transaction: Rewrite = (bucket, change) =>
  bucket.transaction(async (tx) => tx.set('k', change(await tx.get('k')), keep))

/** The node's clock stands still until the test moves it, and the client's runs. */
async function start(conflict: 'atomic' | 'siblings' | 'lww', batch = true) {
  const clock = new StoppedClock()
  let nowMs = Date.now()
  clock.now = () => nowMs
  const { admin, client } = await serve('siblings', await startNode({ clock }))
  await admin.createBucket('b', { conflict })
  const bucket = client({ batch }).bucket<string>('b')
  await bucket.set('k', 'first', { ttl: '1s' })
  const { expiresAt } = await bucket.getEntry('k')
  return { bucket, expiresAt, pass: (ms: number) => (nowMs += ms) }
}

describe.each([
  ['update in an atomic bucket', 'atomic', update],
  ['update in a siblings bucket', 'siblings', update],
  ['update in an lww bucket', 'lww', update],
  ['a transaction', 'atomic', transaction],
] as const)('%s', (_, conflict, rewrite) => {
  test.each([
    ['a small value', 1, true],
    ['a value that travels alone', 300_000, true],
    ['a client without batches', 1, false],
  ])('keeps a near expiry with %s, whatever the client’s clock shows', async (_what, length, batch) => {
    const { bucket, expiresAt, pass } = await start(conflict, batch)
    const trueNow = Date.now
    const now = vi.spyOn(Date, 'now')
    onTestFinished(() => now.mockRestore())
    for (const [at, errorMs] of [0, -200, 200, -3_600_000, 3_600_000].entries()) {
      now.mockImplementation(() => trueNow() + errorMs)
      pass(100)
      const value = String(at).repeat(length)
      await rewrite(bucket, () => value)
      const entry = await bucket.getEntry('k')
      expect([entry.expiresAt, entry.value === value]).toEqual([expiresAt, true])
    }
  })

  test('starts again with a new key if the key expires between the read and the write', async () => {
    const { bucket, expiresAt, pass } = await start(conflict)
    const seen: (string | undefined)[] = []
    await rewrite(bucket, (value) => {
      if (seen.push(value) === 1) pass(1000)
      return `after ${value}`
    })
    expect(seen).toEqual(['first', undefined])
    const entry = await bucket.getEntry('k')
    expect([entry.value, Number(entry.expiresAt) - Number(expiresAt)]).toEqual(['after undefined', 9 * 3_600_000])
  })
})

test.each([
  ['atomic', {}],
  ['lww', {}],
  ['siblings', {}],
  ['siblings', { merge: (values: number[]) => Math.max(...values) }],
] as const)(
  'an update in a bucket of mode %s with %o keeps the expiry that it does not name',
  async (conflict, options) => {
    const { admin, client } = await serve()
    await admin.createBucket('b', { conflict })
    const bucket = client().bucket<number>('b', options)
    const other = admin.bucket<number>('b')
    const minutesLeft = async (): Promise<number | null> => {
      const { expiresAt } = await other.getEntry('k')
      return expiresAt && Math.round((Number(expiresAt) - Date.now()) / 60_000)
    }
    const next = (count = 0): number => count + 1
    await bucket.set('k', 0, { ttl: '10m' })
    await Promise.all([1, 2, 3].map(() => bucket.update('k', next)))
    expect(await minutesLeft()).toBe(10)

    let renewal: Promise<unknown> | undefined
    await bucket.update('k', async (count) => {
      await (renewal ??= conflict === 'siblings' ? other.set('k', 3, { ttl: '20m' }) : other.touch('k', '20m'))
      return next(count)
    })
    await bucket.update('k', next)
    expect([await minutesLeft(), await bucket.get('k')]).toEqual([20, 5])

    await admin.bucket<number>('b', { ttl: '30m' }).update('k', next)
    expect(await minutesLeft()).toBe(30)
    await bucket.update('k', next, { keepTtl: false })
    expect(await minutesLeft()).toBeNull()
    await admin.createBucket('b', { conflict, ttl: '40m' })
    await client().bucket<number>('b', options).update('k', next)
    expect(await minutesLeft()).toBe(40)
  },
)

test('a transaction with keepTtl keeps a touch that came after its read', async () => {
  const { admin, client } = await serve()
  await admin.createBucket('b', { conflict: 'atomic' })
  const bucket = admin.bucket<number>('b')
  await bucket.set('k', 0, { ttl: '10m' })
  await bucket.transaction(async (tx) => {
    await tx.get('k')
    await client().bucket('b').touch('k', null)
    tx.set('k', 1, { keepTtl: true })
  })
  expect(await bucket.getEntry('k')).toMatchObject({ value: 1, expiresAt: null })
})

describe('an update that merges siblings', () => {
  const expires = '2100-01-01T00:00:00.000Z'
  const read = { status: 200, headers: { 'quorate-receipt': RECEIPT, 'quorate-expires': expires }, body: 1 }
  const passed = problem(400, 'bad-request', { invalid: 'expiry' })

  async function updating(...replies: Parameters<typeof stubNode>) {
    const node = await stubNode(...replies)
    node.settings = { n: 1, conflict: 'siblings' }
    await using db = createClient(node.url, { discover: false, timeout: '30s' })
    const change = vi.fn((count: number = 0) => count + 1)
    const bucket = db.bucket<number>('b', { merge: (values) => Math.max(...values) })
    const [outcome] = await Promise.allSettled([bucket.update('k', change)])
    return { outcome, runs: change.mock.calls.length, sent: node.received.map(({ headers }) => headers) }
  }

  test('sends the expiry of its read, and repeats a write in doubt once that has passed', async () => {
    const stored = { status: 204, headers: { 'quorate-receipt': RECEIPT } }
    const { outcome, runs, sent } = await updating(read, 'reset', passed, stored)
    expect([outcome, runs]).toEqual([{ status: 'fulfilled', value: 2 }, 1])
    const writes = sent.slice(1)
    const expiries = writes.map((headers) => headers['quorate-ttl'] ?? headers['quorate-expires'])
    expect(expiries).toEqual([expires, expires, '0.001'])
  })

  test.for([
    ['names the expiry', 2, passed, 'forbidden'],
    ['has another cause', 1, problem(400, 'bad-header'), 'bad-header'],
  ] as const)('after a refusal that %s, has run its function %i times', async ([, runs, refusal, code]) => {
    const result = await updating(read, refusal, read, problem(403, 'forbidden'))
    expect(result).toMatchObject({ outcome: { reason: { code } }, runs })
  })
})

test('an update keeps the content type, unless it names one or the value would be misread under it', async () => {
  const { admin } = await serve()
  await admin.createBucket('b', { conflict: 'atomic' })
  const json = admin.bucket<number>('b')
  const typeOf = async (bucket: Bucket<number>, key: string) => (await bucket.getEntry(key)).siblings[0]?.contentType
  await json.set('k', 1, { contentType: 'application/vnd.count+json' })
  await Promise.all([1, 2, 3].map(() => json.update('k', (count = 0) => count + 1)))
  expect(await typeOf(json, 'k')).toBe('application/vnd.count+json')
  await json.update('k', (count = 0) => count, { contentType: 'text/x-count' })
  expect(await typeOf(json, 'k')).toBe('text/x-count')
  const packed = admin.bucket<number>('b', { codec: 'msgpack' })
  await packed.increment('sum', 5)
  await packed.update('sum', (count = 0) => count + 1)
  expect([await packed.get('sum'), await typeOf(packed, 'sum')]).toEqual([6, 'application/msgpack'])
})
