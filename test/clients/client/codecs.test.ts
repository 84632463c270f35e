// Whatever wrote a value, a codec reads it as what it is, or refuses it.

import { once } from 'node:events'
import { createConnection } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { brotliCompressSync, deflateRawSync, gunzipSync, gzipSync } from 'node:zlib'
import { pack, unpack } from 'msgpackr'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { KeyvQuorate } from '../../../src/clients/adapters/keyv.ts'
import {
  type Bucket,
  type Client,
  type Codec,
  type CodecName,
  connect,
  QuorateError,
} from '../../../src/clients/client/index.ts'
import { startCluster } from '../../../src/tools/testing/index.ts'

const resources = new AsyncDisposableStack()
let db: Client
let redisPort: number

beforeAll(async () => {
  const cluster = resources.use(
    await startCluster({
      nodes: 1,
      memory: true,
      args: ({ sparePort }) => ['--partitions', '8', '--resp-port', String(sparePort), '--resp-databases', '0=atomic'],
    }),
  )
  redisPort = cluster.node(0).sparePort
  db = resources.use(await connect(cluster.urls, { timeout: '60s' }))
  for (const conflict of ['atomic', 'counter', 'set', 'map'] as const)
    await db.createBucket(conflict, { conflict, changesSeconds: 3600 })
  await db.createBucket('cache', { preset: 'cache' })
})
afterAll(() => resources.disposeAsync())

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

const CODECS = {
  json: 'json',
  msgpack: 'msgpack',
  'own JSON': { encode: (value) => JSON.stringify(value), decode: (bytes): unknown => JSON.parse(textOf(bytes)) },
  'own MessagePack': { encode: (value) => pack(value), decode: (bytes): unknown => unpack(bytes) },
  'one byte': { encode: (value) => Uint8Array.of(Number(value)), decode: (bytes) => bytes[0] },
  v8: { encode: (value) => serialize(value), decode: (bytes): unknown => deserialize(bytes) },
  compressed: {
    encode: (value) => gzipSync(pack(value)),
    decode: (bytes): unknown => unpack(bytes[0] === 0x1f ? gunzipSync(bytes) : bytes),
  },
} satisfies Record<string, CodecName | Codec<unknown>>
const NAMES = Object.keys(CODECS) as (keyof typeof CODECS)[]

let keys = 0
const newKey = (): string => `key-${++keys}.`
const handle = (codec: CodecName | Codec<unknown>, name = 'atomic'): Bucket<unknown> => db.bucket(name, { codec })

/** A refusal becomes its code. */
const settled = (work: Promise<unknown>): Promise<unknown> =>
  work.catch((error: unknown) => (error instanceof QuorateError ? error.code : Promise.reject(error)))

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item
  return undefined
}

/** The distinct results of all the ways to read a key. */
async function readings(bucket: Bucket<unknown>, key: string): Promise<unknown[]> {
  const reads = [
    bucket.get(key),
    bucket.getEntry(key).then(({ value }) => value),
    bucket.getMany([key, 'absent']).then(([value]) => value),
    first(bucket.entries({ prefix: key })).then((entry) => entry?.value),
    bucket.page({ prefix: key }).then(({ entries }) => entries[0]?.value),
    first(bucket.watch(key)).then((entry) => entry?.value),
    (async () => {
      for await (const { changes } of bucket.changes({ prefix: key }))
        if (changes[0]?.deleted === false) return changes[0].value
      return undefined
    })(),
    ...(bucket.name === 'atomic' ? [bucket.transaction((tx) => tx.get(key))] : []),
  ]
  const results = await Promise.all(reads.map(settled))
  return results.filter((result, at) => results.findIndex((other) => isDeepStrictEqual(other, result)) === at)
}

async function put(key: string, body: string | Uint8Array, type: string, encoding?: string): Promise<void> {
  const headers = { 'content-type': type, 'content-encoding': encoding }
  expect((await db.request('PUT', `/v1/kv/atomic/${key}`, { headers, body })).status).toBe(201)
}

async function redis(command: string): Promise<string> {
  const socket = createConnection(redisPort, '127.0.0.1')
  try {
    socket.write(`${command}\r\n`)
    return String((await once(socket, 'data'))[0]).trim()
  } finally {
    socket.destroy()
  }
}

describe.each(NAMES)('the codec %s', (name) => {
  const isDecimal = name === 'json' || name === 'own JSON'
  const readsIncrements = isDecimal || name === 'msgpack'

  test('reads back what each of its writes stored', async () => {
    const bucket = handle(CODECS[name])
    const writes: ((key: string, value: number) => Promise<unknown>)[] = [
      (key, value) => bucket.set(key, value),
      (key, value) => bucket.set(key, value, { contentType: 'application/octet-stream' }),
      (key, value) => bucket.setMany({ [key]: value, [newKey()]: 1 }),
      (key, value) => bucket.create(key, value),
      (key, value) => bucket.update(key, () => value),
      (key, value) => bucket.transaction((tx) => tx.set(key, value)),
    ]
    for (const value of [5, 50, 100, 150]) {
      for (const write of writes) {
        const key = newKey()
        await write(key, value)
        expect(await readings(bucket, key)).toEqual([value])
      }
      const [cache, key] = [handle(CODECS[name], 'cache'), newKey()]
      expect([await cache.getOrCompute(key, () => value), await cache.get(key)]).toEqual([value, value])
    }
  })

  test.for([3, 42, -7])('reads the sum of an increment by %i, or refuses it', async (by) => {
    const bucket = handle(CODECS[name])
    const expected = readsIncrements ? by : 'decode-failed'
    const increments: ((key: string) => Promise<unknown>)[] = [
      (key) => bucket.increment(key, by),
      (key) => bucket.transaction((tx) => tx.increment(key, by)),
      (key) => db.request('POST', `/v1/kv/atomic/${key}/increment`, { body: JSON.stringify({ by }) }),
      (key) => redis(`INCRBY ${key} ${by}`),
    ]
    for (const increment of increments) {
      const key = newKey()
      await increment(key)
      expect(await readings(bucket, key)).toEqual([expected])
      expect(await bucket.increment(key, by)).toBe(2 * by)
    }
    const key = newKey()
    expect(await settled(bucket.transaction((tx) => (tx.increment(key, by), tx.get(key))))).toBe(expected)
  })

  test.for([5, 50])('increments a stored %i rightly, or not at all', async (value) => {
    const bucket = handle(CODECS[name])
    const increments: ((key: string) => Promise<unknown>)[] = [
      (key) => bucket.increment(key, 10),
      (key) => bucket.transaction((tx) => tx.increment(key, 10)),
      (key) => bucket.transaction((tx) => (tx.increment(key, 10), tx.get(key))),
      (key) => bucket.transaction((tx) => (tx.set(key, value), tx.increment(key, 10))),
    ]
    for (const increment of increments) {
      const key = newKey()
      await bucket.set(key, value)
      const isRefused = (await settled(increment(key))) === 'not-an-integer'
      expect([isRefused, await bucket.get(key)]).toEqual([!isDecimal, isDecimal ? value + 10 : value])
    }
  })
})

test('json and msgpack read an integer beyond 2^53 exactly', async () => {
  const large = 2n ** 60n + 1n
  for (const bucket of [handle('json'), handle('msgpack')]) {
    const key = newKey()
    await bucket.increment(key, large)
    expect(await readings(bucket, key)).toEqual([large])
  }
  const [json, key] = [handle('json'), newKey()]
  await json.set(key, 2 ** 60)
  expect(await json.get(key)).toBe(2 ** 60)
  await json.set(key, 1)
  await json.increment(key, large - 1n)
  expect(await readings(json, key)).toEqual([large])
  const counted = newKey()
  await json.increment(counted, large)
  expect(await readings(handle(CODECS['own JSON']), counted)).toEqual(['decode-failed'])
})

test('text, bytes and an own codec for text read the digits of an increment', async () => {
  const key = newKey()
  await handle('text').set(key, '40')
  await handle('bytes').increment(key, 110)
  expect([await handle('text').get(key), await handle('bytes').get(key)]).toEqual(['150', Buffer.from('150')])
  const cents = {
    encode: (euros: number) => String(euros * 100),
    decode: (bytes: Uint8Array) => Number(textOf(bytes)) / 100,
  }
  const [prices, price] = [db.bucket('atomic', { codec: cents }), newKey()]
  await prices.increment(price, 150)
  await prices.increment(price, 50)
  expect(await prices.get(price)).toBe(2)
})

test('an own codec for plain text reads its own digits', async () => {
  const bucket = handle({
    contentType: 'text/plain',
    encode: (flag) => Buffer.from(flag ? '1' : '0'),
    decode: (bytes) => textOf(bytes) === '1',
  })
  const key = newKey()
  await bucket.set(key, true)
  expect(await bucket.get(key)).toBe(true)
})

test('an own codec that recognizes an increment by its content type keeps its result', async () => {
  const bucket = handle({
    encode: (value) => pack(value),
    decode: (bytes, { contentType }): unknown =>
      contentType === 'text/plain' ? { count: Number(textOf(bytes)) } : unpack(bytes),
  })
  const key = newKey()
  await bucket.increment(key)
  expect([await bucket.increment(key), await bucket.get(key)]).toEqual([2, { count: 2 }])
})

test('msgpack does not take text for MessagePack', async () => {
  const writes: [(key: string) => Promise<unknown>, unknown][] = [
    [(key) => handle('json').set(key, 7), 7],
    [(key) => handle('text').set(key, 'y'), 'decode-failed'],
    [(key) => handle('text').set(key, 'я'), 'decode-failed'],
    [(key) => handle('text').set(key, 'а'), 'decode-failed'],
    [(key) => put(key, '7', 'application/x-www-form-urlencoded'), 7],
    [(key) => redis(`SET ${key} 7`), 'decode-failed'],
    [(key) => redis(`SET ${key} y`), 'decode-failed'],
    [(key) => redis(`HSET ${key} a 1`), 'decode-failed'],
    [async (key) => resources.use(await handle('msgpack').lock(key)), 'decode-failed'],
  ]
  for (const [write, expected] of writes) {
    const key = newKey()
    await write(key)
    expect(await readings(handle('msgpack'), key), String(write)).toEqual([expected])
  }
  await new KeyvQuorate(db, { bucket: 'atomic' }).set('flag', 'y')
  expect(await readings(handle('msgpack'), '/flag')).toEqual(['decode-failed'])
})

test('MessagePack in its shortest form is read as it was written, and never as digits', async () => {
  for (const type of ['application/msgpack', 'application/x-msgpack', 'application/vnd.shop']) {
    const key = newKey()
    await put(key, pack(50), type)
    expect(await settled(handle('msgpack').increment(key))).toBe('not-an-integer')
    expect(await readings(handle('msgpack'), key)).toEqual([50])
    if (type.endsWith('msgpack'))
      for (const codec of ['json', 'text'] as const)
        expect(await readings(handle(codec), key)).toEqual(['decode-failed'])
  }
  for (const type of ['application/octet-stream', 'application/json', 'text/plain']) {
    for (const value of [5, 300, 'word', { a: [1] }]) {
      const key = newKey()
      await put(key, pack(value), type)
      expect(await handle('msgpack').get(key)).toEqual(value)
    }
  }
})

test('no client can increment a number that msgpack stored', async () => {
  const key = newKey()
  await handle('msgpack').set(key, 50)
  expect(await settled(handle('json').increment(key))).toBe('not-an-integer')
  expect(await redis(`INCR ${key}`)).toMatch(/^-ERR/)
  expect(unpack((await db.bucket('atomic', { codec: 'bytes' }).get(key))!)).toBe(50)
})

test('msgpack reads counters, sets and maps, and an own codec does not make up a number for them', async () => {
  const key = newKey()
  await handle('msgpack', 'counter').increment(key, 3)
  await handle('msgpack', 'set').add(key, ['a'])
  await handle('msgpack', 'map').setFields(key, { a: 1 })
  for (const [name, value] of Object.entries({ counter: 3, set: ['a'], map: { a: 1 } })) {
    expect(await readings(handle('msgpack', name), key)).toEqual([value])
    expect(await readings(handle(CODECS['one byte'], name), key)).toEqual(['decode-failed'])
    expect(await handle(CODECS['own JSON'], name).get(key)).toMatchObject({ value })
  }
})

test('only the bytes codec returns a compressed value', async () => {
  const stored = { gzip: gzipSync('1'), br: brotliCompressSync(''), deflate: deflateRawSync('1') }
  for (const [encoding, bytes] of Object.entries(stored)) {
    const key = newKey()
    await put(key, bytes, 'text/plain', encoding)
    for (const codec of ['json', 'text', 'msgpack'] as const)
      expect(await readings(handle(codec), key), `${codec} of ${encoding}`).toEqual(['decode-failed'])
    expect(await handle('bytes').get(key)).toEqual(bytes)
  }
})

test('a value is stored with all its bytes, or refused', async () => {
  const key = newKey()
  for (const view of [Float32Array.of(1.5), new DataView(Uint8Array.of(1, 2).buffer)]) {
    expect(await settled(handle('msgpack').set(key, { nested: [view] }))).toBe('bad-value')
    const bucket = handle({ encode: () => view as unknown as Uint8Array, decode: (bytes) => Buffer.from(bytes) })
    await bucket.set(key, 1)
    expect(await bucket.get(key)).toEqual(Buffer.from(view.buffer))
  }
  expect(await settled(handle('msgpack').set(key, () => 1))).toBe('bad-value')
})
