// A handle's schema refuses wrong values before they are sent, and changes no value.

import * as v from 'valibot'
import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import type { Schema } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

interface Product {
  price: number
  stock?: number | undefined
}

const ofZod = z.object({ price: z.number().positive(), stock: z.number().default(0) })
const entries = { price: v.pipe(v.number(), v.minValue(1)), stock: v.optional(v.number(), 0) }
const SCHEMAS: Record<string, Schema<Product>> = {
  zod: ofZod,
  valibot: v.object(entries),
  'asynchronous zod': ofZod.refine(() => new Promise((resolve) => setImmediate(resolve, true))),
  'asynchronous valibot': v.objectAsync(entries),
}
const REFUSED = { name: 'InvalidRequestError', code: 'bad-value', outcome: 'not-applied' }
const good = { price: 1 }
const wrong = { price: -1 }

describe.for(Object.entries(SCHEMAS))('a schema of %s', ([, schema]) => {
  test('refuses a wrong value in every call that writes one', async () => {
    const { admin } = await serve()
    const atomic = await admin.atomic('atomic', { schema })
    const cache = await admin.cache('cache', { schema })
    const maps = await admin.maps('maps', { schema })
    const calls = [
      atomic.set('k', wrong),
      atomic.setMany({ a: good, k: wrong }),
      atomic.create('k', wrong),
      atomic.update('k', () => wrong),
      atomic.transaction((tx) => [tx.set('a', good), tx.set('k', wrong)]),
      atomic.transaction((tx) => [tx.set('k', wrong), tx.get('k')][1]),
      cache.getOrCompute('k', () => wrong),
      maps.setFields('k', wrong),
    ]
    const reason = { ...REFUSED, message: expect.stringMatching(/'k'.*'price'/) as string, cause: { issues: [{}] } }
    expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason })))
    for (const bucket of [atomic, cache, maps]) expect(await Array.fromAsync(bucket.keys())).toEqual([])
  })

  test('stores and returns the value itself', async () => {
    const bucket = await (await serve()).admin.lww('b', { schema })
    const newer = { price: 1, colour: 'red' }
    await bucket.set('k', newer)
    await bucket.update('k', (product = good) => ({ ...product, price: 2 }))
    expect(await bucket.get('k')).toStrictEqual({ price: 2, colour: 'red' })
  })

  test.for(['lww', 'atomic'] as const)('keeps the order of calls on a busy key in an %s bucket', async (mode) => {
    const bucket = await (await serve()).admin[mode as 'lww']('b', { schema })
    const raise = (product = good): Product => ({ price: product.price + 1 })
    const calls = [
      bucket.set('k', { price: 5 }),
      bucket.set('k', wrong),
      bucket.setMany({ k: { price: 10 } }),
      bucket.set('k', wrong),
      bucket.update('k', raise),
      bucket.update('k', () => wrong),
      bucket.update('k', raise),
      bucket.get('k'),
    ]
    const [passed, refused] = [{ status: 'fulfilled' }, { reason: REFUSED }]
    const expected = [passed, refused, passed, refused, passed, refused, passed, { value: { price: 12 } }]
    expect(await Promise.allSettled(calls)).toMatchObject(expected)
  })

  test('reports a wrong merge, which an update can correct but not store', async () => {
    const bucket = await (await serve()).admin.siblings('b', { schema, merge: () => wrong })
    for (const price of [1, 2]) await bucket.set('k', { price }, { context: null })
    await expect(bucket.get('k')).rejects.toMatchObject({ name: 'DecodeError', key: 'k' })
    await expect(bucket.update('k', (merged = good) => merged)).rejects.toMatchObject(REFUSED)
    await bucket.update('k', () => good)
    expect(await bucket.get('k')).toEqual(good)
  })
})

test('a value is refused if the codec would read it back as one that the schema refuses', async () => {
  const { admin } = await serve()
  const schema = z.object({ at: z.date() })
  const value = { at: new Date(5) }
  await expect(admin.bucket('b', { schema }).set('k', value)).rejects.toThrow('as the codec would read it back')
  const packed = admin.bucket('b', { schema, codec: 'msgpack' })
  await packed.set('k', value)
  expect(await packed.get('k')).toEqual(value)
})

test('a change of a set or map is checked without the rest of its key', async () => {
  const { admin } = await serve()
  const sets = await admin.sets('sets', { schema: z.array(z.string().max(1)).min(2) })
  await expect(sets.add('k', ['a', 'long'])).rejects.toMatchObject(REFUSED)
  for (const element of ['a', 'b']) await sets.add('k', [element])
  expect(await sets.get('k')).toEqual(['a', 'b'])

  const schemas = [z.strictObject({ a: z.number(), b: z.number() }), v.strictObject({ a: v.number(), b: v.number() })]
  for (const [at, schema] of schemas.entries()) {
    const maps = await admin.maps<{ a: number; b: number }>(`maps-${at}`, { schema })
    await expect(maps.setFields('k', { c: 1 } as never)).rejects.toMatchObject(REFUSED)
    for (const fields of [{ a: 1 }, { b: 2 }]) await maps.setFields('k', fields)
    expect(await maps.get('k')).toEqual({ a: 1, b: 2 })
  }
})

test('a schema that throws refuses the value, and one that hangs frees the key when its call ends', async () => {
  const { admin } = await serve()
  const parsing = admin.bucket('b', {
    schema: v.pipe(
      v.string(),
      v.transform((text): unknown => JSON.parse(text)),
    ),
  })
  await expect(parsing.set('k', '{')).rejects.toMatchObject(REFUSED)
  await admin.bucket('b').set('k', '{')
  await expect(parsing.get('k')).rejects.toMatchObject({ name: 'DecodeError', cause: { name: 'SyntaxError' } })

  const hanging = admin.bucket('b', { schema: z.string().refine(() => new Promise(() => {})) })
  const late = { name: 'TimeoutError', outcome: 'not-applied' }
  await expect(hanging.set('k', 'a', { timeout: 50 })).rejects.toMatchObject(late)
  await expect(hanging.update('k', () => 'a', { timeout: 200 })).rejects.toMatchObject({ outcome: 'not-applied' })
  expect(await admin.bucket('b').get('k')).toBe('{')
})
