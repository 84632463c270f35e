// `Quorate-TTL: keep`, in single requests, batches and transactions.

import { expect, test } from 'vitest'
import { serve } from '../../clients/client/served-node.ts'

type Headers = Record<string, string>

const LATEST = { 'quorate-context': 'latest' }
const KEEP = { 'quorate-ttl': 'keep' }

async function start(settings: object) {
  const { port } = await serve()
  const send = (method: string, path: string, headers: Headers = {}, body?: unknown): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method,
      headers: { authorization: 'Bearer admin', 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body) ?? null,
    })
  expect((await send('PUT', 'buckets/b', {}, { ...settings, ttlSeconds: 60 })).ok).toBe(true)
  const put = async (key: string, headers: Headers): Promise<number> =>
    (await send('PUT', `kv/b/${key}`, headers, 1)).status
  const expiryOf = async (key: string) => (await send('GET', `kv/b/${key}`)).headers.get('quorate-expires')
  return { send, put, expiryOf }
}

test.each([{ conflict: 'siblings' }, { conflict: 'lww' }, { conflict: 'atomic' }, { preset: 'cache' }])(
  'a write that replaces what it finds keeps the expiry, in a bucket with %o',
  async (settings) => {
    const { send, put, expiryOf } = await start(settings)
    for (const ttl of ['1h', 'none']) {
      await put('k', { ...LATEST, 'quorate-ttl': ttl })
      const expiry = await expiryOf('k')
      expect(await put('k', { ...KEEP, 'if-match': '*' })).toBe(204)
      expect(await put('k?ttl=keep', LATEST)).toBe(204)
      const ops = [{ op: 'put', bucket: 'b', key: 'k', text: '2', ttl: 'keep', context: 'latest' }]
      expect(await (await send('POST', 'batch', {}, { ops })).json()).toMatchObject({ results: [{ status: 204 }] })
      expect(await expiryOf('k')).toBe(expiry)
    }
    expect(await put('new', { ...KEEP, ...LATEST })).toBe(201)
    expect(await put('created', { ...KEEP, 'if-none-match': '*' })).toBe(201)
    for (const key of ['new', 'created']) expect(await expiryOf(key)).not.toBeNull()
  },
)

test('a transaction keeps the expiry, and a retry may name it instead', async () => {
  const { send, put, expiryOf } = await start({ conflict: 'atomic' })
  await put('k', { 'quorate-ttl': '1h' })
  const expiry = await expiryOf('k')
  const ops = ['k', 'new'].map((key) => ({ op: 'put', key, text: '2', ttl: 'keep', context: 'latest' }))
  expect((await send('POST', 'transactions/b', {}, { ops })).status).toBe(200)
  for (const ttl of ['keep', '5m'])
    expect(await put('k', { ...LATEST, 'idempotency-key': 'once', 'quorate-ttl': ttl })).toBe(204)
  expect(await expiryOf('k')).toBe(expiry)
  expect(await expiryOf('new')).not.toBeNull()
})

test('any other write is refused', async () => {
  const { send, put } = await start({ conflict: 'lww' })
  await put('k', {})
  const blind = await send('PUT', 'kv/b/k', KEEP, 1)
  expect([blind.status, await blind.text()]).toEqual([400, expect.stringContaining('keep needs a condition')])
  expect((await send('POST', 'kv/b/k/touch', { ...KEEP, ...LATEST })).status).toBe(400)
  expect(await put('k', { ...KEEP, ...LATEST, 'quorate-expires': '2100-01-01T00:00:00Z' })).toBe(400)
})
