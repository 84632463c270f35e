// A value is stored as it was given, or refused.

import { expect, test } from 'vitest'
import type { Codec } from '../../../src/clients/client/index.ts'
import { codecOf } from '../../../src/clients/client/values/codecs.ts'
import { roundedNumbersIn } from '../../../src/clients/client/values/losses.ts'
import { serve } from './served-node.ts'

const BAD_VALUE = { reason: { code: 'bad-value', outcome: 'not-applied' } }
const BAD_ARGUMENT = { reason: { code: 'bad-argument' } }

async function expectAll(refusal: object, calls: readonly unknown[]): Promise<void> {
  expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => refusal))
}

function roundTrip({ encode, decode, contentType = '' }: Codec<unknown>, value: unknown): unknown {
  return decode(Buffer.from(encode(value) as Uint8Array), { contentType } as never)
}

class Converted {
  readonly #form: unknown

  constructor(form: unknown) {
    this.#form = form
  }

  toJSON(): unknown {
    return this.#form
  }
}

const LOST_BY_BOTH: unknown[] = [
  () => 1,
  Symbol('s'),
  /a/,
  new Error('lost'),
  Promise.resolve(1),
  new WeakMap(),
  new Blob(['a']),
  new File(['a'], 'a.txt'),
  new URLSearchParams('a=1'),
  new Headers({ a: '1' }),
  new SharedArrayBuffer(2),
  new DataView(new ArrayBuffer(2)),
  Float32Array.of(1),
  Int8Array.of(-1),
  Object(1),
  [1].values(),
  new Map([[{}, 1]]),
  new (class extends Map<string, number> {})([['a', 1]]),
  new Converted(Float32Array.of(1)),
  { toJSON: null, nested: Float32Array.of(1) },
  2n ** 64n,
]
const LOST = {
  json: [Number.NaN, -Infinity, [undefined], new Date(Number.NaN), Buffer.of(1), new ArrayBuffer(2), new Set([1]), 1n],
  msgpack: ['\ud800', { '\ud800': 1 }, JSON.parse('{"__proto__":1}'), { toJSON: () => 1 }, new Set([/a/])] as unknown[],
}

test.for(['json', 'msgpack'] as const)('%s refuses what it would lose, at any depth', (name) => {
  for (const [at, part] of [...LOST_BY_BOTH, ...LOST[name]].entries())
    for (const value of [part, [part], { a: { b: part } }])
      expect(() => codecOf(name).encode(value), `case ${at}`).toThrow(/cannot represent|Unknown type|too large/)
})

test('a refusal names the part and its place', () => {
  expect(() => codecOf('json').encode({ a: { b: Number.NaN } })).toThrow("cannot represent NaN in the property 'b'")
  expect(() => codecOf('json').encode([Buffer.of(1)])).toThrow('cannot represent the Buffer at index 0')
})

test('the codecs keep what they can', () => {
  const tagged = Object.defineProperty({ a: 1 }, Symbol.toStringTag, { value: 'Tagged' })
  const common = { none: null, list: [0, '', false], own: new Converted('form'), tagged, absent: undefined }
  const stored = { ...common, own: 'form', tagged: { a: 1 } }
  const at = new Date(0)
  expect(roundTrip(codecOf('json'), { ...common, at })).toEqual({ ...stored, at: at.toISOString() })
  const binary = { at, bytes: Buffer.of(1), numbers: [Number.NaN, Infinity, 2n ** 60n + 1n], holes: [undefined] }
  expect(roundTrip(codecOf('msgpack'), { ...common, ...binary })).toEqual({ ...stored, ...binary })
  expect(roundTrip(codecOf('msgpack'), new Map([['a', new Set([1])]]))).toEqual({ a: [1] })
  const wide = Object.fromEntries(Array.from({ length: 70_000 }, (_, index) => [`k${index}`, 0]))
  expect(Object.keys(roundTrip(codecOf('msgpack'), wide) as object)).toHaveLength(70_000)
})

test('a number counts as rounded only if its value changes', () => {
  const rounded = ['9007199254740993', '-1152921504606846976', '0.10000000000000001', '1e400', '1E-400']
  const exact = ['9007199254740992', '0.30000000000000004', '1.50000000000000000', '1E+300', '-0', '"9007199254740993"']
  expect(roundedNumbersIn(`[${[...exact, ...rounded].join()}]`)).toEqual(rounded)
})

test('every call that writes refuses a lossy value or option', async () => {
  const { admin: db } = await serve()
  const [atomic, cache, maps, sets] = [
    await db.atomic('a'),
    await db.cache('c'),
    await db.maps('m'),
    await db.sets('s'),
  ]
  await expectAll(BAD_VALUE, [
    atomic.setMany({ k: Infinity }),
    atomic.update('k', () => Infinity),
    atomic.create('k', Infinity),
    atomic.transaction((tx) => tx.set('k', Infinity)),
    maps.setFields('k', { a: Infinity }),
    maps.setFields('k', { a: () => 1 }),
    db.bucket('own', { codec: { encode: String, decode: String } }).set('k', '\ud800'),
  ])
  await expect(cache.getOrCompute('k', () => Infinity)).rejects.toMatchObject({ code: 'bad-value' })
  const expiresAt = 1_900_000_000
  await expectAll(BAD_ARGUMENT, [
    atomic.set('k', 1, { expiresAt }),
    atomic.create('k', 1, { expiresAt: new Date(expiresAt) }),
    atomic.transaction((tx) => tx.set('k', 1, { expiresAt })),
    atomic.increment('k', 1, { expiresAt }),
    ...[{ a: ' b' }, { a: '1', A: '2' }, new Map([['a', '1']]) as never].map((meta) => atomic.set('k', 1, { meta })),
    maps.setFields('k', new Map([[{}, 1]]) as never),
    db.createBucket('limited', { maxBytes: Number.NaN }),
  ])
  await expect(sets.add('k', ['\ud800'])).rejects.toMatchObject({ name: 'InvalidRequestError' })
  expect(await atomic.has('k')).toBe(false)
  await atomic.set('k', 1, { expiresAt: Date.UTC(2020, 0) })
})

test('an update or a transaction does not write back a number that it has read rounded', async () => {
  const { admin: db } = await serve()
  const users = await db.atomic<object>('users')
  const texts = db.bucket('users', { codec: 'text' })
  const stored = '{"id":1234567890123456789,"visits":1}'
  await texts.set('ann', stored)
  await expectAll(BAD_VALUE, [
    users.update('ann', (user) => ({ ...user, visits: 2 })),
    users.transaction(async (tx) => tx.set('ann', { ...(await tx.get('ann')), visits: 2 })),
    users.transaction(async (tx) => tx.set('copy', { ...(await tx.get('ann')) })),
  ])
  await users.transaction(async (tx) => tx.set('other', { exists: (await tx.get('ann')) !== undefined }))
  expect(await texts.getMany(['ann', 'copy', 'other'])).toEqual([stored, undefined, '{"exists":true}'])
})
