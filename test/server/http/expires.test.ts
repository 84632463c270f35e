// Every write that takes a TTL takes `Quorate-Expires` instead, with the time that a read has returned.

import { afterAll, describe, expect, test } from 'vitest'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { TTL_SECONDS_MAX } from '../../../src/server/service/limits.ts'
import { startNode, StoppedClock } from './in-memory-node.ts'

const clock = new StoppedClock()
let nowMs = Date.parse('2030-01-02T03:04:05.678Z')
clock.now = () => nowMs
const node = await startNode({ clock }, afterAll)
const app = await buildHttpApp({ node, logger: null })
afterAll(async () => await app.close())

for (const conflict of ['siblings', 'lww', 'atomic', 'counter', 'set'])
  await app.inject({ method: 'PUT', url: `/v1/buckets/${conflict}`, payload: { conflict, ttlSeconds: 60 } })

type Headers = Record<string, string>
const post = (url: string, headers: Headers, payload?: object) =>
  app.inject({ method: 'POST', url, headers, ...(payload && { payload }) })
const put = (path: string, headers: Headers) => app.inject({ method: 'PUT', url: `/v1/kv/${path}`, headers, body: '1' })
const expiryOf = async (path: string) => (await app.inject(`/v1/kv/${path}`)).headers['quorate-expires']
const after = (ms: number): string => new Date(nowMs + ms).toISOString()
const expiring = (time: string): Headers => ({ 'quorate-expires': time })

const WRITES = {
  put: (bucket: string, key: string, headers: Headers) => put(`${bucket}/${key}`, headers),
  touch: async (bucket: string, key: string, headers: Headers) => {
    await put(`${bucket}/${key}`, { 'quorate-ttl': 'none', 'if-none-match': '*' })
    return post(`/v1/kv/${bucket}/${key}/touch`, headers)
  },
  increment: (bucket: string, key: string, headers: Headers) => post(`/v1/kv/${bucket}/${key}/increment`, headers),
  update: (bucket: string, key: string, headers: Headers) =>
    post(`/v1/kv/${bucket}/${key}/update`, headers, { add: ['a'] }),
  batch: (bucket: string, key: string, headers: Headers) =>
    post('/v1/batch', headers, { ops: [{ op: 'put', bucket, key, text: '1' }] }),
  transaction: (bucket: string, key: string, headers: Headers) =>
    post(`/v1/transactions/${bucket}`, headers, { ops: [{ op: 'put', key, text: '1' }] }),
}

describe.for([
  ['put', 'siblings'],
  ['put', 'lww'],
  ['put', 'atomic'],
  ['touch', 'lww'],
  ['touch', 'atomic'],
  ['increment', 'atomic'],
  ['increment', 'counter'],
  ['update', 'set'],
  ['batch', 'lww'],
  ['batch', 'atomic'],
  ['transaction', 'atomic'],
] as const)('%s in the mode %s', ([name, bucket]) => {
  /** Returns the response, or the result of a batch's operation. */
  async function write(key: string, headers: Headers): Promise<{ status: number }> {
    const { statusCode, body } = await WRITES[name](bucket, `${name}-${key}`, headers)
    const json = JSON.parse(body || '{}') as { results?: { status: number }[] }
    return json.results?.[0] ?? { ...json, status: statusCode }
  }
  const storedExpiry = (key: string) => expiryOf(`${bucket}/${name}-${key}`)

  test('stores the time to the millisecond, up to the longest TTL', async () => {
    for (const ms of [1, 3_600_123, TTL_SECONDS_MAX * 1000]) {
      await write(`in-${ms}`, expiring(after(ms)))
      expect(await storedExpiry(`in-${ms}`)).toBe(after(ms))
    }
  })

  test('refuses a time that has passed or is too far ahead, and one beside a TTL', async () => {
    for (const ms of [-1000, 0, TTL_SECONDS_MAX * 1000 + 1]) {
      const refusal = { status: 400, invalid: 'expiry', detail: expect.stringContaining(after(ms)) as string }
      expect(await write('refused', expiring(after(ms)))).toMatchObject(refusal)
    }
    for (const ttl of ['1h', 'none']) {
      const refusal = { status: 400, code: 'bad-header', header: 'quorate-expires' }
      expect(await write('refused', { ...expiring(after(1000)), 'quorate-ttl': ttl })).toMatchObject(refusal)
    }
    expect(await storedExpiry('refused')).toBeUndefined()
  })

  test('takes a retry, and after the expiry answers it only in an atomic bucket', async () => {
    const headers = { ...expiring(after(1000)), 'idempotency-key': `retried-${name}` }
    expect((await write('retried', headers)).status).toBeLessThan(300)
    nowMs += 500
    expect((await write('retried', headers)).status).toBeLessThan(300)
    expect(await storedExpiry('retried')).toBe(headers['quorate-expires'])
    nowMs += 500
    expect((await write('retried', headers)).status < 300).toBe(bucket === 'atomic')
    expect(await storedExpiry('retried')).toBeUndefined()
  })
})

test('a retry with another expiry leaves the first one', async () => {
  for (const bucket of ['siblings', 'lww', 'atomic']) {
    await put(`${bucket}/changed`, { ...expiring(after(5000)), 'idempotency-key': 'a' })
    expect((await put(`${bucket}/changed`, { 'quorate-ttl': '1ms', 'idempotency-key': 'a' })).statusCode).toBeLessThan(
      300,
    )
    expect(await expiryOf(`${bucket}/changed`), bucket).toBe(after(5000))
  }
})

test.for(['2031-01-01T02:00:00+02:00', '2031-01-01t00:00:00z', '2031-01-01T00:00:00.000000+00:00'])(
  'the time may be spelled %s',
  async (time) => {
    await put('lww/spelled', expiring(time))
    expect(await expiryOf('lww/spelled')).toBe('2031-01-01T00:00:00.000Z')
  },
)

test.for([
  '',
  'none',
  '1h',
  '1924992000000',
  '2031-01-01',
  '2031-01-01T00:00:00',
  '2031-02-30T00:00:00Z',
  '2031-13-01T00:00:00Z',
  '2031-01-01T24:00:00Z',
  '2031-01-01T25:00:00Z',
  'Wed, 01 Jan 2031 00:00:00 GMT',
])('"%s" is refused as a time', async (time) => {
  const detail = expect.stringContaining('quorate-expires must be an RFC 3339 time') as string
  expect((await put('lww/malformed', expiring(time))).json()).toMatchObject({ code: 'bad-header', detail })
})

test('the parameter ttl contradicts the header too, and a read or delete ignores the header', async () => {
  expect((await put('lww/both?ttl=1h', expiring(after(1000)))).json()).toMatchObject({ code: 'bad-header' })
  await put('lww/both', {})
  const request = { url: '/v1/kv/lww/both', headers: expiring(after(-1000)) }
  expect((await app.inject(request)).statusCode).toBe(200)
  expect((await app.inject({ ...request, method: 'DELETE' })).statusCode).toBe(204)
})

test('the expiry of an operation overrides that of its batch', async () => {
  const own = [{}, { ttl: '2s' }, { ttl: null }, { expiresAt: after(3000) }, {}]
  const ops = own.map((expiry, at) => ({ op: 'put', bucket: 'lww', key: `own-${at}`, text: '', ...expiry }))
  await post('/v1/batch', expiring(after(1000)), { ops })
  const stored = await Promise.all(ops.map(({ key }) => expiryOf(`lww/${key}`)))
  expect(stored).toEqual([after(1000), after(2000), undefined, after(3000), after(1000)])
})

test('a list of siblings has the expiry of each, which a merge can send back', async () => {
  for (const ttl of ['1h', '2h']) await put('siblings/merged', { 'quorate-ttl': ttl })
  const expiries = [after(3_600_000), after(7_200_000)]
  nowMs += 10
  const url = '/v1/kv/siblings/merged'
  const { context, siblings } = (await app.inject(url)).json<{ context: string; siblings: { expires: string }[] }>()
  expect(siblings.map(({ expires }) => expires).sort()).toEqual(expiries)
  const { body } = await app.inject({ url, headers: { accept: 'multipart/mixed' } })
  expect(body.match(/(?<=^quorate-expires: )\S+/gm)?.sort()).toEqual(expiries)
  await put('siblings/merged', { ...expiring(expiries[1]!), 'quorate-context': context })
  expect(await expiryOf('siblings/merged')).toBe(expiries[1])
})
