// `keepTtl` keeps an expiry to the millisecond, whatever the client's clock shows.

import { pack, unpack } from 'msgpackr'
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

test('an update in doubt whose expiry then passes repeats its write instead of its function', async () => {
  const receipt = 'n=1, required=1, replied=1, hinted=0, durable=0, guarantee="linearizable", node="stub", ring=1'
  const expires = new Date(Date.now() + 500)
  const headers = { 'quorate-receipt': receipt, etag: '"1"', 'quorate-expires': expires.toISOString() }
  const refusal = { status: 400, code: 'bad-request', invalid: 'expiry' }
  const node = await stubNode(
    { status: 200, headers, body: 1 },
    'reset',
    { status: 200, body: pack({ results: [refusal] }) },
    { status: 204, headers: { 'quorate-receipt': receipt } },
  )
  node.settings = { n: 1, conflict: 'atomic' }
  await using db = createClient(node.url, { discover: false, timeout: '30s' })
  const change = vi.fn((count: number = 0) => count + 1)
  expect(await db.bucket<number>('b').update('k', change, { keepTtl: true })).toBe(2)
  expect(change).toHaveBeenCalledOnce()
  const [first] = (unpack(node.received[1]!.body) as { ops: { idempotencyKey: string }[] }).ops
  expect(first).toMatchObject({ expiresAt: expires.getTime() })
  expect(node.received.at(-1)?.headers).toMatchObject({
    'quorate-ttl': '0.001',
    'if-match': '"1"',
    'idempotency-key': `"${first?.idempotencyKey}"`,
  })
})

test.for([
  ['names the expiry', 2, { invalid: 'expiry' }],
  ['has another cause', 1, {}],
] as const)('after a refusal that %s, the function has run %i times', async ([, runs, fields]) => {
  const receipt = RECEIPT.replace('strict', 'linearizable')
  const headers = { 'quorate-receipt': receipt, etag: '"1"', 'quorate-expires': '2100-01-01T00:00:00.000Z' }
  const read = { status: 200, headers, body: 1 }
  const refusal = { status: 200, body: pack({ results: [{ status: 400, code: 'bad-request', ...fields }] }) }
  const node = await stubNode(read, refusal, read, problem(403, 'forbidden'))
  node.settings = { n: 1, conflict: 'atomic' }
  await using db = createClient(node.url, { discover: false, timeout: '30s' })
  const change = vi.fn((count: number = 0) => count + 1)
  const code = runs === 1 ? 'bad-request' : 'forbidden'
  await expect(db.bucket<number>('b').update('k', change, { keepTtl: true })).rejects.toMatchObject({ code })
  expect(change).toHaveBeenCalledTimes(runs)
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
