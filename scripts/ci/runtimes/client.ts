// A program that uses the installed client, above all where it depends on its runtime: HTTP, TLS, timers and encodings.

import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import process from 'node:process'
import { connect, createClient } from 'quorate/client'
import type { Servers } from './servers.ts'

const servers = JSON.parse(process.argv[2] ?? '') as Servers
const prefix = process.argv[3] ?? ''
const timeout = '1m'
const db = await connect([servers.vacantUrl, servers.url], { timeout })

await values()
await atomicCalls()
await otherModes()
await failures()
await tls()
await db.close()
console.log('done')

async function values(): Promise<void> {
  const bucket = await db.lww(`${prefix}-values`)
  const keys = ['plain', 'a/../b c?%', 'ключ', `\ufeff${'k'.repeat(100)}`]
  for (const key of keys) {
    await bucket.set(key, { key }, { ttl: '1h30m', meta: { city: 'Zürich 東京' } })
    const { value, meta } = await bucket.getEntry(key)
    assert.deepEqual([value, meta['city']], [{ key }, 'Zürich 東京'])
  }
  await bucket.setMany(keys.map((key) => [key, key]))
  assert.deepEqual(await bucket.getMany(keys), keys)
  assert.deepEqual((await bucket.page()).entries.map(({ key }) => key).sort(), keys.toSorted())
  assert.equal(await bucket.delete('plain'), true)
  const samples = [
    ['text', 'grüß'],
    ['bytes', Buffer.alloc(500_000, 0xfe)],
    ['msgpack', { at: new Date(5), keys }],
  ] as const
  for (const [codec, sample] of samples) {
    const coded = db.bucket<unknown>(bucket.name, { codec })
    await coded.set(codec, sample)
    assert.deepEqual(await coded.get(codec), sample)
  }
}

async function atomicCalls(): Promise<void> {
  const bucket = await db.atomic<number>(`${prefix}-atomic`)
  await bucket.set('n', 0, { ifMatch: null })
  const add = (idempotencyKey: string): Promise<void> =>
    bucket.transaction(async (tx) => tx.set('n', ((await tx.get('n')) ?? 0) + 1), { idempotencyKey })
  await Promise.all(['a', 'b', 'c'].map(add))
  await add('a')
  assert.equal(await bucket.update('n', (n = 0) => n + 1), 4)
  for await (const { value } of bucket.watch('n')) {
    if (value === 5) break
    await bucket.increment('n')
  }
  const lock = await bucket.lock('lock')
  await assert.rejects(bucket.lock('lock', { timeout: 0 }), { code: 'lock-held' })
  await assert.rejects(bucket.lock('lock', { signal: AbortSignal.timeout(200) }), { code: 'aborted' })
  assert.equal(await lock.release(), true)
}

async function otherModes(): Promise<void> {
  const siblings = await db.siblings<string[]>(`${prefix}-siblings`, { merge: (all) => all.flat().sort() })
  for (const item of ['a', 'b']) await siblings.set('k', [item], { context: null })
  assert.deepEqual(await siblings.get('k'), ['a', 'b'])
  const cache = await db.cache(`${prefix}-cache`)
  assert.equal(await cache.getOrCompute('k', () => 7), 7)
  const sets = await db.sets(`${prefix}-sets`, { settings: { changesSeconds: '1h' } })
  await sets.add('k', ['a'])
  assert.deepEqual(await sets.get('k'), ['a'])
  for await (const { changes } of sets.changes()) if (changes.some(({ key }) => key === 'k')) break
}

/** The client tells from the runtime's sockets whether a failed write may have reached a node. */
async function failures(): Promise<void> {
  for (const [outcome, url] of Object.entries({ unknown: servers.droppingUrl, 'not-applied': servers.vacantUrl })) {
    const client = createClient(url, { discover: false, timeout })
    await assert.rejects(client.request('PUT', '/v1/kv/b/k', { body: 'v' }), { code: 'unavailable', outcome })
    await client.close()
  }
}

async function tls(): Promise<void> {
  const { secureUrl, ca, tlsName } = servers
  await assert.rejects(connect(secureUrl, { tlsName, timeout }), /cert/i)
  await assert.rejects(connect(secureUrl, { ca, timeout }), /cert/i)
  // This client is left open, because an idle one must not keep the process alive.
  const bucket = (await connect(secureUrl, { ca, tlsName, timeout })).bucket(prefix)
  await bucket.set('k', 'secret')
  assert.equal(await bucket.get('k'), 'secret')
}
