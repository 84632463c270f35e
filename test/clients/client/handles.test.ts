// The handles that know their mode: how they open a bucket, and which of their calls a node carries out.

import { describe, expect, test, vi } from 'vitest'
import {
  AuthError,
  type Bucket,
  type Client,
  ConflictError,
  InvalidRequestError,
} from '../../../src/clients/client/index.ts'
import { startCluster } from '../../server/http/in-memory-node.ts'
import { OFFERED } from '../types/offered.ts'
import { serve } from './served-node.ts'

type Opener = keyof typeof OFFERED
type Handle = Bucket<unknown>

const OPENERS = Object.keys(OFFERED) as Opener[]
const MODES = {
  atomic: 'atomic',
  siblings: 'siblings',
  lww: 'lww',
  cache: 'lww',
  counters: 'counter',
  sets: 'set',
  maps: 'map',
}

/** Returns the handle as what it is at run time. */
function open(db: Client, opener: Opener, name: string, options: object = {}): Promise<Handle> {
  return (db[opener] as (name: string, options: object) => Promise<unknown>).call(db, name, options) as Promise<Handle>
}

describe('the calls of a handle', () => {
  /** Writes the key `k`, and returns what it then holds. */
  async function fill(opener: Opener, bucket: Handle): Promise<unknown> {
    if (opener === 'sets') return bucket.add('k', ['a']).then(() => ['a'])
    if (opener === 'maps') return bucket.setFields('k', { a: 1 }).then(() => ({ a: 1 }))
    return opener === 'counters' ? bucket.increment('k') : bucket.set('k', 1).then(() => 1)
  }

  async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
    for await (const item of items) return item
    return undefined
  }

  const after = (bucket: Handle, key: string, write: Promise<unknown>) => write.then(() => bucket.get(key))

  /** Each call starts with `value` under `k`, and returns what it got and what it should have got. */
  const CALLS: Record<
    Exclude<keyof Handle, 'name'>,
    (bucket: Handle, value: unknown) => Promise<[unknown, unknown]>
  > = {
    get: async (b, value) => [await b.get('k'), value],
    getEntry: async (b, value) => [(await b.getEntry('k')).value, value],
    has: async (b) => [await b.has('k'), true],
    getMany: async (b, value) => [await b.getMany(['k', 'none']), [value, undefined]],
    keys: async (b) => [await Array.fromAsync(b.keys()), ['k']],
    entries: async (b, value) => [(await first(b.entries()))?.value, value],
    page: async (b, value) => [(await b.page()).entries[0]?.value, value],
    watch: async (b, value) => [(await first(b.watch('k')))?.value, value],
    changes: async (b, value) => [(await first(b.changes()))?.changes[0]?.value, value],
    delete: async (b) => [
      [await b.delete('k'), await b.has('k')],
      [true, false],
    ],
    deleteMany: async (b) => [await b.deleteMany(['k', 'none']), [true, false]],
    deletePrefix: async (b) => [await b.deletePrefix('k'), 1],
    clear: async (b) => [await after(b, 'k', b.clear()), undefined],
    set: async (b) => [await after(b, 'k', b.set('k', 2)), 2],
    setMany: async (b) => [await after(b, 'k', b.setMany({ k: 2, other: 3 })), 2],
    update: async (b) => [
      await after(
        b,
        'k',
        b.update('k', (value) => [value]),
      ),
      [1],
    ],
    touch: async (b) => [
      [await b.touch('k', '1h'), (await b.getEntry('k')).expiresAt],
      [true, expect.any(Date)],
    ],
    increment: async (b) => [await b.increment('k', 2), 3],
    create: async (b) => [
      [await b.create('k', 2), await b.create('new', 2)],
      [false, true],
    ],
    lock: async (b) => [await (await b.lock('new')).release(), true],
    transaction: async (b) => [
      await after(
        b,
        'k',
        b.transaction((tx) => tx.increment('k', 2)),
      ),
      3,
    ],
    getOrCompute: async (b) => [
      await after(
        b,
        'new',
        b.getOrCompute('new', () => 2),
      ),
      2,
    ],
    add: async (b) => [await after(b, 'k', b.add('k', ['b'])), ['a', 'b']],
    remove: async (b) => [await after(b, 'k', b.remove('k', ['a'])), []],
    setFields: async (b) => [await after(b, 'k', b.setFields('k', { b: 2 })), { a: 1, b: 2 }],
    removeFields: async (b) => [await after(b, 'k', b.removeFields('k', ['a'])), {}],
  }
  /** `remove` and `removeFields` send the same request, so a node cannot refuse one of them. */
  const TWINS = ['sets removeFields', 'maps remove']

  test.for(OPENERS)('of db.%s all work, and a node refuses the others', async (opener) => {
    const { admin } = await serve()
    const settings = opener === 'cache' ? {} : { changesSeconds: '1h' }
    const offered: readonly string[] = OFFERED[opener]
    for (const [name, call] of Object.entries(CALLS)) {
      if (TWINS.includes(`${opener} ${name}`)) continue
      const bucket = await open(admin, opener, name, { settings })
      const result = call(bucket, await fill(opener, bucket))
      if (offered.includes(name)) {
        const [actual, expected] = await result
        expect(actual, name).toEqual(expected)
      } else await expect(result, name).rejects.toBeInstanceOf(ConflictError)
    }
  })
})

describe('opening a bucket', () => {
  test.for(OPENERS)('db.%s creates it once, and then needs only a token that reads', async (opener) => {
    const { admin, client, bucketPuts } = await serve()
    const options = { settings: { ttlSeconds: '30d' } }
    expect((await open(admin, opener, 'b', options)).name).toBe('b')
    expect(await admin.bucketSettings('b')).toMatchObject({ conflict: MODES[opener], ttlSeconds: 30 * 86_400 })
    for (const again of [options, {}]) await open(client({ token: 'read:*' }), opener, 'b', again)
    expect(bucketPuts()).toEqual(['b'])
  })

  test('a configured bucket keeps its settings, with a warning', async () => {
    const { admin, client, bucketPuts } = await serve()
    const warned = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const before = [
      await admin.createBucket('a', { ttl: '1h' }),
      await admin.createBucket('b', { preset: 'cache', r: 2 }),
    ]
    const db = client({ warnings: true })
    await db.siblings('a', { settings: { ttl: '2h', n: 5 } })
    await db.cache('b')
    expect([await admin.bucketSettings('a'), await admin.bucketSettings('b')]).toEqual(before)
    expect(bucketPuts()).toEqual(['a', 'b'])
    expect(warned.mock.calls.map(([message]) => message)).toEqual([
      expect.stringContaining("bucket 'a' exists, so db.siblings leaves ttlSeconds at 3600 instead of 7200, n at 3"),
    ])
  })

  test('another mode is refused, and the error names both', async () => {
    const { admin, app, bucketPuts } = await serve()
    for (const opener of OPENERS) await open(admin, opener, opener, { settings: { ordered: true } })
    for (const made of OPENERS)
      for (const asked of OPENERS.filter((opener) => opener !== made)) {
        await expect(open(app, asked, made)).rejects.toMatchObject({
          name: 'ConflictError',
          code: 'wrong-bucket-mode',
          outcome: 'not-applied',
          message: expect.stringMatching(
            `needs conflict=${MODES[asked]}.* has conflict=${MODES[made]}.*db.${made},`,
          ) as string,
        })
      }
    await expect(app.cache('lww')).rejects.toThrow('has conflict=lww without eviction')
    await expect(app.lww('cache')).rejects.toThrow('has conflict=lww with eviction (a cache)')
    expect(bucketPuts()).toEqual(OPENERS)
  })

  test('db.siblings needs no PUT for a new name, unless it has other settings', async () => {
    const { app, bucketPuts } = await serve()
    await (await app.siblings('a')).set('k', 1)
    await app.siblings('a', { settings: { n: 3, ttl: null } })
    expect(bucketPuts()).toEqual([])
    await expect(app.siblings('a', { settings: { ttl: '1h' } })).rejects.toThrow(AuthError)
  })

  test.for(['siblings', 'lww', 'atomic', 'refuse'] as const)(
    'under --new-buckets %s, an unconfigured bucket with keys is a siblings bucket',
    async (policy) => {
      const [node] = await startCluster()
      await (await serve('siblings', node)).app.bucket('a').set('k', 1)
      const { admin, app, bucketPuts } = await serve(policy, node)
      for (const db of [app, admin])
        for (const opener of ['atomic', 'lww', 'counters'] as const)
          await expect(open(db, opener, 'a')).rejects.toThrow('has conflict=siblings, which its first write has fixed')
      const bucket = await app.siblings<number>('a')
      expect(await bucket.update('k', (n = 0) => n + 1)).toBe(2)
      expect(bucketPuts()).toEqual([])
    },
  )

  test('a bucket that a first write made gets the settings, and keeps its keys', async () => {
    const { admin } = await serve()
    await admin.bucket('a').set('k', 1)
    await expect(admin.siblings('a', { settings: { n: 2 } })).rejects.toMatchObject({ code: 'bucket-fixed' })
    expect(await (await admin.siblings('a', { settings: { ordered: true } })).get('k')).toBe(1)
    expect(await admin.bucketSettings('a')).toMatchObject({ ordered: true })
  })

  test.for(['lww', 'atomic'] as const)('under --new-buckets %s, the first write creates that mode', async (mode) => {
    const { admin, app, bucketPuts } = await serve(mode)
    const firstWrites: Record<string, (bucket: Handle) => Promise<unknown>> = {
      set: (bucket) => bucket.set('k', 1),
      update: (bucket) => bucket.update('k', () => 1),
      ...(mode === 'atomic' && {
        create: (bucket) => bucket.create('k', 1),
        increment: (bucket) => bucket.increment('k'),
        transaction: (bucket) => bucket.transaction(async (tx) => tx.set('k', (await tx.get('k')) ?? 1)),
      }),
    }
    for (const [name, write] of Object.entries(firstWrites)) {
      const bucket = await open(app, mode, name)
      expect(await bucket.get('k')).toBeUndefined()
      await write(bucket)
      expect([await bucket.get('k'), (await admin.bucketSettings(name)).conflict]).toEqual([1, mode])
    }
    expect(bucketPuts()).toEqual([])
  })

  test('under --new-buckets lww, settings, eviction and other modes need a creation', async () => {
    const { admin, app } = await serve('lww')
    for (const [opener, options] of [
      ['lww', { settings: { ttl: 60 } }],
      ['cache', {}],
      ['siblings', {}],
    ] as const) {
      await expect(open(app, opener, opener, options)).rejects.toThrow(AuthError)
      await open(admin, opener, opener, options)
    }
    expect((await admin.listBuckets()).map(({ settings }) => settings)).toMatchObject([
      { conflict: 'lww', eviction: true },
      { conflict: 'lww', ttlSeconds: 60 },
      { conflict: 'siblings' },
    ])
  })

  test('a handle can clear a bucket that its first write has not created yet', async () => {
    const { admin } = await serve('atomic')
    const [unwritten, written] = [await admin.atomic('a'), await admin.atomic('b')]
    await written.set('k', 5)
    for (const bucket of [unwritten, written]) {
      await bucket.clear()
      expect(await bucket.increment('k')).toBe(1)
    }
  })

  test.for(OPENERS)('under --new-buckets refuse, db.%s needs the admin scope once', async (opener) => {
    const { admin, app } = await serve('refuse')
    await expect(open(app, opener, 'a')).rejects.toMatchObject({
      name: 'AuthError',
      code: 'forbidden',
      outcome: 'not-applied',
      message: expect.stringContaining(
        "bucket 'a' is not configured, and creating it needs a token with the admin",
      ) as string,
    })
    await open(admin, opener, 'a')
    expect(await (await open(app, opener, 'a')).delete('k')).toBe(false)
  })

  test.for(['siblings', 'atomic'] as const)(
    'under --new-buckets %s, a deleted bucket is created again',
    async (policy) => {
      const { admin, app } = await serve(policy)
      await admin.atomic('a', { settings: { ordered: true } })
      const bucket = await app.atomic('a')
      await admin.deleteBucket('a')
      await expect(bucket.set('k', 1)).rejects.toMatchObject({ code: 'wrong-bucket-mode' })
      await expect(app.atomic('a')).rejects.toThrow(AuthError)
      await admin.atomic('a')
      expect(await bucket.increment('k')).toBe(1)
    },
  )

  test('a handle writes nothing to a bucket that has since got another mode', async () => {
    const { admin, app } = await serve()
    const bucket = await app.siblings('a')
    const atomic = await admin.atomic('a')
    await expect(bucket.set('k', 1)).rejects.toMatchObject({ code: 'wrong-bucket-mode' })
    expect(await atomic.has('k')).toBe(false)
  })

  test('of processes that create it at once, all get the same mode, and those that want another are refused', async () => {
    const sites = await Promise.all((await startCluster()).map((node) => serve('siblings', node)))
    const race = (name: string, openers: readonly Opener[]) =>
      Promise.allSettled(sites.map(({ admin }, at) => open(admin, openers[at] as Opener, name)))
    expect(await race('same', ['atomic', 'atomic', 'atomic'])).toMatchObject(Array(3).fill({ status: 'fulfilled' }))
    const openers = ['atomic', 'sets', 'counters'] as const
    const results = await race('different', openers)
    const mode = (await sites[0]?.admin.bucketSettings('different'))?.conflict
    const refused = { reason: { code: 'wrong-bucket-mode' } }
    expect(results).toMatchObject(openers.map((opener) => (MODES[opener] === mode ? { status: 'fulfilled' } : refused)))
  })

  test('with a member down, buckets are opened and created', async () => {
    const [node, , other] = await startCluster()
    const { admin, app } = await serve('siblings', node)
    await admin.lww('old')
    await other.lifecycle.stop()
    await (await app.lww('old', { settings: { ttl: 60 } })).set('k', 1)
    expect(await (await admin.atomic('new')).increment('k')).toBe(1)
  })

  test('a mistake in the arguments rejects, and creates nothing', async () => {
    const { admin } = await serve()
    const mistakes: [Opener, string, unknown, string][] = [
      ['atomic', '', {}, 'the bucket cannot be empty'],
      ['atomic', 'a', null, 'options must be an object'],
      ['atomic', 'a', { ttlSeconds: 1 }, "unknown option 'ttlSeconds'"],
      ['atomic', 'a', { codec: 'yaml' }, 'codec must be one of'],
      ['atomic', 'a', { settings: 'locks' }, 'the settings must be an object'],
      ['atomic', 'a', { settings: { tll: 1 } }, "unknown setting 'tll'"],
      ['atomic', 'a', { settings: { durability: 'memory' } }, 'needs durability to be durable'],
      [
        'atomic',
        'a',
        { settings: { conflict: 'lww' } },
        'needs conflict=atomic, but its settings ask for conflict=lww',
      ],
      ['sets', 'a', { settings: { preset: 'locks' } }, 'needs conflict=set, but its settings ask for conflict=atomic'],
      ['cache', 'a', { settings: { eviction: false } }, 'ask for conflict=lww without eviction'],
      ['lww', 'a', { settings: { preset: 'cache' } }, 'ask for conflict=lww with eviction (a cache)'],
      ['lww', 'a', { merge: () => 1 }, "unknown option 'merge'"],
    ]
    for (const [opener, name, options, message] of mistakes) {
      const opening = open(admin, opener, name, options as object)
      await expect(opening).rejects.toThrow(message)
      await expect(opening).rejects.toThrow(InvalidRequestError)
    }
    await expect(admin.atomic('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'aborted' })
    expect(await admin.listBuckets()).toEqual([])
  })
})
