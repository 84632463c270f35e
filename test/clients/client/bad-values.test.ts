// A stored value that a handle cannot use stops nothing else, and can be replaced.

import { describe, expect, test, vi } from 'vitest'
import { z } from 'zod'
import { type BucketOptions, type Codec, DecodeError } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

const numbers: Codec<number> = {
  contentType: 'application/json',
  encode: String,
  decode: (bytes) => z.number().parse(JSON.parse(Buffer.from(bytes).toString())),
}
const CHECKS: Record<string, Pick<BucketOptions<number>, 'codec' | 'schema'>> = {
  'a codec': { codec: numbers },
  'a schema': { schema: z.number() },
  'an asynchronous schema': { schema: z.number().refine(() => Promise.resolve(true)) },
}
const BAD = { name: 'DecodeError', code: 'decode-failed', bucket: 'b', key: 'bad' }
const settings = { changesSeconds: '1h' }

describe.for(Object.entries(CHECKS))('with %s', ([, checks]) => {
  test('a call for many values throws, or reports the value and goes on', async () => {
    const { admin } = await serve()
    const strict = await admin.lww('b', { ...checks, settings })
    await admin.bucket('b').setMany({ a: 1, bad: 'x', c: 3 })
    const ofHandle = vi.fn()
    const ofCall = vi.fn()
    const lenient = await admin.lww('b', { ...checks, onDecodeError: ofHandle })
    const sorted = (entries: readonly { value?: unknown }[]): unknown[] => entries.map(({ value }) => value).sort()

    for (const [bucket, options, told] of [
      [lenient, {}, ofHandle],
      [lenient, { onDecodeError: ofCall }, ofCall],
    ] as const) {
      expect(await bucket.getMany(['a', 'bad', 'c'], options)).toEqual([1, undefined, 3])
      expect(sorted(await Array.fromAsync(bucket.entries(options)))).toEqual([1, 3])
      expect(sorted((await bucket.page({ ...options, limit: 3 })).entries)).toEqual([1, 3])
      for await (const { changes } of bucket.changes(options)) {
        expect(sorted(changes)).toEqual([1, 3])
        break
      }
      expect(told.mock.calls).toMatchObject([[BAD], [BAD], [BAD], [BAD]])
    }
    expect((await lenient.page({ limit: 2 })).entries).toHaveLength(2)
    await expect(lenient.get('bad')).rejects.toMatchObject(BAD)
    await expect(lenient.update('bad', () => 1)).rejects.toMatchObject({ ...BAD, outcome: 'not-applied' })
    await expect(strict.getMany(['a', 'bad'])).rejects.toMatchObject(BAD)
    await expect(strict.page()).rejects.toMatchObject(BAD)
    await expect(strict.page({ onDecodeError: () => Promise.reject(new Error('stop')) })).rejects.toThrow('stop')
  })

  test('a consumer that goes on from the cursor of each error misses no other change', async () => {
    const { admin } = await serve()
    const bucket = await admin.lww('b', { ...checks, settings })
    const keys = Array.from({ length: 30 }, (_, at) => `k${at}`)
    const bad = keys.filter((_, at) => at % 7 === 0)
    await admin.bucket('b').setMany(keys.map((key) => [key, bad.includes(key) ? 'x' : 1]))
    const seen: string[] = []
    const reported: string[] = []
    let cursor: string | undefined
    for (let more = true; more;) {
      try {
        for await (const page of bucket.changes({ cursor })) {
          seen.push(...page.changes.map(({ key }) => key))
          ;({ cursor, more } = page)
          if (!more) break
        }
      } catch (error) {
        if (!(error instanceof DecodeError) || reported.includes(error.key)) throw error
        reported.push(error.key)
        cursor = error.cursor
      }
    }
    expect(reported.toSorted()).toEqual(bad.toSorted())
    expect([...seen, ...reported].sort()).toEqual(keys.toSorted())
  })

  test('a watch skips the state, and does not report the key as deleted', async () => {
    const { admin } = await serve()
    const bucket = await admin.lww('b', checks)
    await admin.bucket('b').set('bad', 'x')
    await expect(bucket.watch('bad').next()).rejects.toMatchObject(BAD)
    const watch = bucket.watch('bad', { onDecodeError: ({ key }) => bucket.set(key, 2) })
    expect((await watch.next()).value).toMatchObject({ value: 2 })
    await watch.return?.()
  })

  test('the other siblings are merged, and set replaces all', async () => {
    const { admin } = await serve()
    const bucket = await admin.siblings('b', { ...checks, merge: (all) => all.reduce((a, b) => a + b) })
    for (const value of [1, 2, 'x']) await admin.bucket('b').set('bad', value, { context: null })
    const onDecodeError = vi.fn()
    expect(await bucket.getMany(['bad'], { onDecodeError })).toEqual([3])
    expect(await admin.bucket('b', checks).getMany(['bad'], { onDecodeError })).toEqual([2])
    expect((await bucket.page({ onDecodeError })).entries).toMatchObject([{ value: 3, siblings: { length: 2 } }])
    expect(onDecodeError.mock.calls).toMatchObject([[BAD], [BAD], [BAD]])
    await expect(bucket.update('bad', () => 0)).rejects.toMatchObject(BAD)
    await bucket.set('bad', 4)
    expect(await bucket.getEntry('bad')).toMatchObject({ value: 4, siblings: { length: 1 } })
  })

  test('a transaction can replace the value, and takes it for a missing one only if its call says so', async () => {
    const { admin } = await serve()
    const bucket = await admin.atomic('b', { ...checks, onDecodeError: () => {} })
    await admin.bucket('b').setMany({ a: 1, bad: 'x' })
    await expect(bucket.transaction((tx) => tx.getMany(['a', 'bad']))).rejects.toMatchObject(BAD)
    const read = await bucket.transaction((tx) =>
      tx.getMany(['a', 'bad'], { onDecodeError: ({ key }) => tx.set(key, 2) }),
    )
    expect([read, await bucket.get('bad')]).toEqual([[1, undefined], 2])
  })

  test('getOrCompute replaces the value once for all callers, also beside a handle that can use it', async () => {
    const served = await serve()
    const cache = await served.admin.cache('b', { ...checks, settings: { localCacheMs: '10s' } })
    const unchecked = served.admin.bucket('b')
    await unchecked.set('bad', 'x')
    await Promise.all(Array.from({ length: 20 }, () => served.app.bucket('b').get('bad')))

    const reader = served.client({ token: 'read:*' }).bucket('b', checks)
    expect([await reader.getOrCompute('bad', () => 6), await unchecked.get('bad')]).toEqual([6, 'x'])

    const compute = vi.fn(() => 7)
    const calls = [unchecked, cache, cache, cache].map((bucket) => bucket.getOrCompute('bad', compute))
    expect(await Promise.all(calls)).toEqual(['x', 7, 7, 7])
    expect(await served.app.bucket('b', checks).getOrCompute('bad', compute)).toBe(7)
    expect(compute).toHaveBeenCalledOnce()
  })
})

test('getOrCompute replaces a stale value that it cannot decode', async () => {
  const { admin } = await serve()
  const cache = await admin.cache('b', { codec: numbers, settings: { staleWhileRevalidateSeconds: '1h' } })
  await admin.bucket('b').set('bad', 'x', { ttl: '20ms' })
  await vi.waitUntil(async () => !(await cache.has('bad')), { interval: 10 })
  expect([await cache.getOrCompute('bad', () => 7), await cache.get('bad')]).toEqual([7, 7])
})

test('reads that share a request fail only for the handle that refuses the value, and it can delete the key', async () => {
  const { admin } = await serve()
  const writes = {
    siblings: () => admin.bucket('siblings').set('k', 1),
    lww: () => admin.bucket('lww').set('k', 1),
    cache: () => admin.bucket('cache').set('k', 1),
    atomic: () => admin.bucket('atomic').set('k', 1),
    counters: () => admin.bucket('counters').increment('k'),
    sets: () => admin.bucket('sets').add('k', ['a']),
    maps: () => admin.bucket('maps').setFields('k', { a: 1 }),
  }
  for (const name of Object.keys(writes) as (keyof typeof writes)[]) {
    await admin[name as 'lww'](name)
    await writes[name]()
    const refusing = admin.bucket(name, { schema: z.never() })
    const reads = await Promise.allSettled([refusing, admin.bucket(name), refusing].map((bucket) => bucket.get('k')))
    expect(reads).toMatchObject([{ reason: { key: 'k' } }, { status: 'fulfilled' }, { reason: { bucket: name } }])
    expect([await refusing.delete('k'), await refusing.get('k')]).toEqual([true, undefined])
  }
})
