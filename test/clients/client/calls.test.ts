// The client's calls against a real, healthy cluster, alone and in batches.

import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import {
  type Client,
  ClosedError,
  ConflictError,
  connect,
  createClient,
  DecodeError,
  InvalidRequestError,
} from '../../../src/clients/client/index.ts'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const timeout = '60s'
let cluster: TestCluster
let db: Client

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, memory: true, args: ['--partitions', '32', ...SLOW_FAILURE_DETECTION] })
  db = await connect(cluster.urls[0], { timeout })
})

afterAll(async () => {
  await db?.close()
  await cluster?.stop()
})

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const union = (lists: string[][]): string[] => [...new Set(lists.flat())].sort()

/** How many values the key has on the server, before the client collapses any. */
async function stored(bucket: string, key: string): Promise<number> {
  const response = await db.request('GET', `/v1/kv/${bucket}/${key}`, { query: { r: 'all' } })
  return Number(response.headers['quorate-siblings'] ?? 0)
}

async function withClients(count: number, run: (clients: Client[]) => Promise<unknown>): Promise<void> {
  const clients = range(count).map((index) => createClient(cluster.node(index % 3).url, { timeout, discover: false }))
  try {
    await run(clients)
  } finally {
    await Promise.all(clients.map((client) => client.close()))
  }
}

describe('overwriting', () => {
  test('200 sequential sets of one key leave one value', async () => {
    const bucket = db.bucket<number>('plain')
    for (const index of range(200)) await bucket.set('sequential', index)
    expect(await stored('plain', 'sequential')).toBe(1)
    expect(await bucket.get('sequential')).toBe(199)
  })

  test.each([20, 2000])('%i concurrent sets through one client leave the last value', async (count) => {
    const bucket = db.bucket<number>('plain')
    await Promise.all(range(count).map((index) => bucket.set(`one-client-${count}`, index)))
    expect(await bucket.get(`one-client-${count}`)).toBe(count - 1)
    expect(await stored('plain', `one-client-${count}`)).toBe(1)
  })

  test.each([20, 300])('sets from %i clients at once leave a key that the next set reduces', async (count) => {
    const key = `many-clients-${count}`
    await withClients(count, async (clients) => {
      await Promise.all(clients.map((client) => client.bucket('plain').get(key)))
      await Promise.all(clients.map((client, index) => client.bucket('plain').set(key, index)))
    })
    const bucket = db.bucket<number>('plain')
    expect(range(count)).toContain(await bucket.get(key, { r: 'all' }))
    await bucket.set(key, -1)
    expect(await stored('plain', key)).toBe(1)
    expect(await bucket.get(key)).toBe(-1)
  })

  test.each([1, 8])('eight workers with %i client(s) update one key and lose no item', async (count) => {
    const key = `union-${count}`
    await withClients(count, (clients) =>
      Promise.all(
        range(8).map(async (worker) => {
          const lists = clients[worker % count]!.bucket<string[]>('plain', { merge: union })
          for (const item of range(25))
            await lists.update(key, async (list = []) => {
              // This read makes the client remember a context that may cover more than `list`.
              await lists.get(key)
              return [...list, `${worker}-${item}`]
            })
        }),
      ),
    )
    const expected = union(range(8).map((worker) => range(25).map((item) => `${worker}-${item}`)))
    expect((await db.bucket<string[]>('plain', { merge: union }).get(key))?.toSorted()).toEqual(expected)
  })

  test('an update keeps a value that was written and read while its function ran', async () => {
    const lists = db.bucket<string[]>('plain', { merge: union })
    await withClients(1, ([other]) =>
      lists.update('meanwhile', async () => {
        await other!.bucket('plain').set('meanwhile', ['theirs'])
        expect(await lists.get('meanwhile')).toEqual(['theirs'])
        return ['mine']
      }),
    )
    expect(await lists.get('meanwhile')).toEqual(['mine', 'theirs'])
  })

  test('calls for one key take effect in order without being awaited', async () => {
    const bucket = db.bucket<number>('plain')
    const add = (): Promise<number> => bucket.update('order', (count = 0) => count + 1)
    const [, first, , second, wasThere, gone, third] = await Promise.all([
      bucket.set('order', 10),
      bucket.get('order'),
      add(),
      add(),
      bucket.delete('order'),
      bucket.get('order'),
      add(),
    ])
    expect([first, second, wasThere, gone, third]).toEqual([10, 12, true, undefined, 1])
  })

  test('a set that is refused does not take the place of the one before it', async () => {
    const bucket = db.bucket('plain', { codec: 'text' })
    const values = ['first', 'second', 'x'.repeat(2 << 20)]
    const results = await Promise.allSettled(values.map((value) => bucket.set('refused', value)))
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected'])
    expect(await bucket.get('refused')).toBe('second')
  })
})

// A call goes into a batch if other calls for the same node are made in the same tick.
describe.each(['alone', 'in a batch'])('a call %s', (mode) => {
  const name = mode.replaceAll(' ', '-')
  async function via<T>(call: () => Promise<T>): Promise<T> {
    const others = mode === 'alone' ? [] : range(40).map((index) => db.bucket(name).get(`other-${index}`))
    return (await Promise.all([call(), ...others]))[0]
  }

  test('stores a value with its options, and reads them back', async () => {
    const files = db.bucket(name, { codec: 'bytes' })
    const key = 'a/b ?#%é😀'
    const value = gzipSync('hello')
    const meta = { Owner: 'Zoë 😀', ['__proto__']: 'kept' }
    const expiresAt = new Date(Date.now() + 3_600_000)
    const options = { meta, expiresAt, contentType: 'text/x-é', contentEncoding: 'gzip' }
    const written = await via(() => files.set(key, value, options))
    expect(written).toMatchObject({ created: true, siblings: 1, receipt: { guarantee: 'strict' } })
    const entry = await via(() => files.getEntry(key))
    expect(entry).toMatchObject({ key, value, expiresAt, etag: written.etag, receipt: { n: 3 } })
    expect(Object.entries(entry.meta).sort()).toEqual([
      ['__proto__', 'kept'],
      ['owner', 'Zoë 😀'],
    ])
    expect(entry.siblings).toMatchObject([
      { version: written.version, contentType: 'text/x-é', contentEncoding: 'gzip' },
    ])
  })

  test('tells null, empty and missing values apart, and says whether a delete found one', async () => {
    const json = db.bucket(name)
    await via(() => json.set('null', null))
    await via(() => db.bucket(name, { codec: 'text' }).set('empty', ''))
    expect(await via(() => json.get('null'))).toBeNull()
    expect(await via(() => db.bucket(name, { codec: 'text' }).get('empty'))).toBe('')
    expect(await via(() => json.getEntry('missing'))).toMatchObject({ value: undefined, siblings: [], expiresAt: null })
    expect([await via(() => json.delete('null')), await via(() => json.delete('null'))]).toEqual([true, false])
  })

  test('collapses equal siblings, and merges the others oldest first', async () => {
    const seen: string[][] = []
    const words = db.bucket<string>(name, { merge: (values) => (seen.push(values), values.join('+')) })
    const blind = (word: string): Promise<unknown> => via(() => words.set('words', word, { context: null }))
    await blind('a')
    await blind('a')
    expect(await via(() => words.get('words'))).toBe('a')
    expect(seen).toEqual([])
    await blind('b')
    expect(await stored(name, 'words')).toBe(3)
    const entry = await via(() => words.getEntry('words'))
    expect(entry).toMatchObject({ value: 'a+b', siblings: [{ value: 'a' }, { value: 'b' }] })
    expect(await via(() => db.bucket(name).get('words'))).toBe('b')
    await blind('c')
    await via(() => words.set('words', 'ab', { context: entry.context }))
    expect(await via(() => words.get('words'))).toBe('c+ab')
  })

  test('a delete or removal under the entry of a missing key spares what was written since', async () => {
    const json = db.bucket(name)
    const { context } = await via(() => json.getEntry('late'))
    await via(() => json.set('late', 1))
    expect([context, await via(() => json.delete('late', { context }))]).toEqual([null, false])
    const entry = await via(() => json.getEntry('late'))
    expect([entry.value, await via(() => json.delete('late', { context: entry.context }))]).toEqual([1, true])

    const sets = await db.sets(`${name}-late-sets`)
    await via(() => sets.add('late', ['a']))
    expect(await via(() => sets.remove('late', ['a'], { context }))).toMatchObject({ context: null })
    expect(await via(() => sets.get('late'))).toEqual(['a'])

    const maps = await db.maps<{ a: number }>(`${name}-late-maps`)
    await via(() => maps.setFields('late', { a: 1 }))
    await via(() => maps.removeFields('late', ['a'], { context }))
    expect(await via(() => maps.get('late'))).toEqual({ a: 1 })
  })

  test('reads siblings that are too large for one response', async () => {
    const large = db.bucket(name, { codec: 'bytes' })
    for (const fill of [1, 2, 3]) await large.set('large', Buffer.alloc(700_000, fill), { context: null })
    const { siblings } = await via(() => large.getEntry('large'))
    expect(siblings.map(({ value }) => [value.length, value.at(-1)])).toEqual([1, 2, 3].map((fill) => [700_000, fill]))
  })

  test('lets a value expire', async () => {
    const bucket = db.bucket(name, { ttl: '1h' })
    await via(() => bucket.set('brief', 1, { ttl: 0.05 }))
    await via(() => bucket.set('past', 1, { expiresAt: Date.UTC(2020, 0) }))
    await via(() => bucket.set('default', 1))
    await via(() => bucket.set('lasting', 1, { ttl: null }))
    await expect.poll(() => bucket.getMany(['brief', 'past'])).toEqual([undefined, undefined])
    expect((await bucket.getEntry('default')).expiresAt).toBeInstanceOf(Date)
    expect(await bucket.getEntry('lasting')).toMatchObject({ value: 1, expiresAt: null })
  })

  test('reports a refusal with its class, code and outcome', async () => {
    const bucket = db.bucket(name)
    const { etag } = await via(() => bucket.set('guarded', 1, { ifNoneMatch: '*', idempotencyKey: 'a "key"' }))
    const conflict = await via(() => bucket.set('guarded', 2, { ifNoneMatch: '*' })).catch((error: unknown) => error)
    expect(conflict).toBeInstanceOf(ConflictError)
    expect(conflict).toMatchObject({ code: 'precondition-failed', outcome: 'not-applied', status: 412 })
    await via(() => bucket.set('guarded', 3, { ifMatch: etag! }))
    const quorum = await via(() => bucket.get('guarded', { r: 9 })).catch((error: unknown) => error)
    expect(quorum).toBeInstanceOf(InvalidRequestError)
    expect(quorum).toMatchObject({ code: 'bad-quorum', outcome: undefined })
    await expect(via(() => bucket.set('guarded', 4, { context: 'made-up' }))).rejects.toMatchObject({
      code: 'bad-context',
    })
    expect(await bucket.get('guarded')).toBe(3)
  })
})

describe('buckets', () => {
  test('creating a bucket twice is no error, unless a fixed setting differs', async () => {
    expect(await db.createBucket('prefs', { conflict: 'lww' })).toMatchObject({ conflict: 'lww', n: 3 })
    await db.createBucket('prefs', { conflict: 'lww' })
    await expect(db.createBucket('prefs', { conflict: 'siblings' })).rejects.toMatchObject({ code: 'bucket-fixed' })
    expect((await db.listBuckets()).map(({ name }) => name)).toContain('prefs')
    expect(await db.bucketSettings('prefs')).toMatchObject({ conflict: 'lww' })
  })

  test('a deleted bucket is empty, and other clients follow its new settings', async () => {
    await db.createBucket('reborn', { conflict: 'lww' })
    await withClients(1, async ([other]) => {
      const bucket = other!.bucket<number>('reborn')
      await bucket.set('key', 1)
      await db.deleteBucket('reborn')
      expect(await bucket.get('key')).toBeUndefined()
      await db.createBucket('reborn', { conflict: 'siblings' })
      for (const value of [2, 3, 4]) await bucket.set('key', value)
    })
    expect(await stored('reborn', 'key')).toBe(1)
    await db.bucket('unconfigured').set('key', 1, { w: 'all' })
    expect(await db.listBuckets({ all: true })).toContainEqual(
      expect.objectContaining({ name: 'unconfigured', configured: false }),
    )
  })

  test('touch changes only the expiry', async () => {
    await db.createBucket('touched', { conflict: 'lww' })
    const bucket = db.bucket('touched')
    await bucket.setMany({ a: 1, b: 2 }, { ttl: '1m' })
    expect(await bucket.touch('a', '2h')).toBe(true)
    expect(await Promise.all([bucket.touch('b', null), ...range(9).map((at) => bucket.touch(`no-${at}`, 5))])).toEqual([
      true,
      ...range(9).map(() => false),
    ])
    expect((await bucket.getEntry('a')).expiresAt!.getTime()).toBeGreaterThan(Date.now() + 3_600_000)
    expect(await bucket.getEntry('b')).toMatchObject({ value: 2, expiresAt: null })
  })

  test('setMany, getMany, keys and entries handle more keys than a batch or a page', async () => {
    const bucket = db.bucket<number>('many', { codec: 'msgpack' })
    const keys = range(2500).map((index) => `${index % 5 === 0 ? 'a b&' : 'z'}${index}`)
    await bucket.setMany(keys.map((key, index) => [key, index]))
    expect(await bucket.getMany([...keys, 'missing'])).toEqual([...range(2500), undefined])
    expect((await Array.fromAsync(bucket.keys())).sort()).toEqual(keys.toSorted())
    const entries = await Array.fromAsync(bucket.entries({ prefix: 'a b&', pageSize: 150 }))
    expect(entries).toHaveLength(500)
    for (const { key, value, context } of entries) expect([key, typeof context]).toEqual([`a b&${value}`, 'string'])
  })

  test('getMany reads more bytes than the response to one batch holds', async () => {
    const bucket = db.bucket('bulky', { codec: 'bytes' })
    const keys = range(24).map(String)
    await bucket.setMany(keys.map((key) => [key, Buffer.alloc(1_000_000, Number(key))]))
    await withClients(1, async ([client]) => {
      const values = await client!.bucket('bulky', { codec: 'bytes' }).getMany(keys)
      expect(values.map((value) => [value?.length, value?.[0]])).toEqual(range(24).map((fill) => [1_000_000, fill]))
    })
  })
})

describe('values and closing', () => {
  test('a codec of the user’s own is used, and a value that it cannot read is a DecodeError', async () => {
    const codec = { encode: (date: Date) => date.toISOString(), decode: (bytes: Uint8Array) => new Date(String(bytes)) }
    await db.bucket('codecs', { codec }).set('day', new Date(86_400_000))
    expect(await db.bucket('codecs', { codec }).get('day')).toEqual(new Date(86_400_000))
    await expect(db.bucket('codecs').get('day')).rejects.toBeInstanceOf(DecodeError)
  })

  test('a value is stored as it was when set was called', async () => {
    const bucket = db.bucket('codecs', { codec: 'bytes' })
    const bytes = Uint8Array.of(1)
    const writing = bucket.set('reused', bytes)
    bytes[0] = 2
    await writing
    expect([...(await bucket.get('reused'))!]).toEqual([1])
  })

  test('an update whose function throws or returns nothing writes nothing', async () => {
    const bucket = db.bucket('codecs')
    await bucket.set('kept', 1)
    await expect(bucket.update('kept', () => Promise.reject(new RangeError('mine')))).rejects.toThrow(RangeError)
    await expect(bucket.update('kept', () => undefined)).rejects.toMatchObject({ outcome: 'not-applied' })
    expect(await bucket.get('kept')).toBe(1)
  })

  test('close waits for the calls in progress and refuses later ones', async () => {
    const client = await connect(cluster.urls, { timeout })
    const writing = client.bucket('codecs').setMany(range(1500).map((index) => [`last-${index}`, index]))
    const updating = client.bucket('codecs').update('last', () => 'words')
    await client[Symbol.asyncDispose]()
    await Promise.all([writing, updating])
    await expect(client.bucket('codecs').get('last')).rejects.toBeInstanceOf(ClosedError)
    expect(await db.bucket('codecs').getMany(['last', 'last-1499'])).toEqual(['words', 1499])
  })
})
