// The warnings about a value that its codec stores as something else, or that expires at once.

import { expect, test, vi } from 'vitest'
import type { CodecName } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

async function start() {
  const { client } = await serve()
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue()
  const warnings = (): string[] => warned.mock.calls.map(([message, options]) => `${options?.code} ${String(message)}`)
  return { db: client({ warnings: true }), quiet: client(), warnings }
}

const LOSSES: [loss: string, codec: CodecName, value: unknown, stored: unknown][] = [
  ['NaN is stored as null', 'json', Number.NaN, null],
  ["-Infinity in the property 'b' is stored as null", 'json', { a: { b: -Infinity } }, { a: { b: null } }],
  ['undefined at index 1 is stored as null', 'json', [1, undefined], [1, null]],
  ["an invalid Date in the property 'at' is stored as null", 'json', { at: new Date(Number.NaN) }, { at: null }],
  ["a function in the property 'f' is left out", 'json', { f: () => 1 }, {}],
  ['a symbol at index 0 is stored as null', 'json', [Symbol('s')], [null]],
  ['the RegExp is stored as {}', 'json', /a/, {}],
  ['the ArrayBuffer is stored as {}', 'json', new ArrayBuffer(2), {}],
  ['the Buffer is stored as a plain object', 'json', Buffer.of(1), { type: 'Buffer', data: [1] }],
  ['the Uint8Array at index 0 is stored as a plain object', 'json', [Uint8Array.of(1)], [{ 0: 1 }]],
  ['the Float32Array is stored as a plain object', 'json', Float32Array.of(1), { 0: 1 }],
  ['the DataView is stored as {}', 'json', new DataView(new ArrayBuffer(2)), {}],
  ['the Blob is stored as {}', 'json', new Blob(['a']), {}],
  ['the File is stored as {}', 'json', new File(['a'], 'a.txt'), {}],
  ['a Blob is stored as {}', 'msgpack', new Blob(['a']), {}],
  ['a SharedArrayBuffer is stored as {}', 'msgpack', new SharedArrayBuffer(2), {}],
  ['an Error is stored without its message', 'json', new Error('lost'), {}],
  ['a function in it is stored as undefined', 'msgpack', [() => 1], [undefined]],
  ['a Promise is stored as {}', 'msgpack', { a: Promise.resolve(1) }, { a: {} }],
]

test('a value that loses a part is stored, with one warning for its bucket', async () => {
  const { db, warnings } = await start()
  for (const [at, [, codec, value, stored]] of LOSSES.entries()) {
    const bucket = db.bucket(`b${at}`, { codec })
    for (const key of ['k', 'again']) await bucket.set(key, value)
    expect(await bucket.get('k')).toEqual(stored)
  }
  const subject = (at: number): string => `QUORATE_LOSSY_VALUE bucket 'b${at}' cannot hold the value for 'k' exactly`
  expect(warnings().map((text) => text.split(';')[0])).toEqual(LOSSES.map(([loss], at) => `${subject(at)}: ${loss}`))
})

test('every call that writes a value warns', async () => {
  const { db, warnings } = await start()
  await (await db.lww('setMany')).setMany({ k: Infinity })
  await (await db.atomic('update')).update('k', () => Infinity)
  await (await db.atomic('create')).create('k', Infinity)
  await (await db.atomic('transaction')).transaction((tx) => tx.set('k', Infinity))
  await (await db.cache('getOrCompute')).getOrCompute('k', () => Infinity)
  await (await db.maps('setFields')).setFields('k', { a: Infinity })
  const buckets = warnings().map((text) => /^QUORATE_LOSSY_VALUE bucket '(\w+)'/.exec(text)?.[1])
  expect(buckets).toEqual(['setMany', 'update', 'create', 'transaction', 'getOrCompute', 'setFields'])
})

test('there is no warning for a value that reads the same, for an own codec, or with warnings off', async () => {
  const { db, quiet, warnings } = await start()
  await db.bucket('json').set('k', { absent: undefined, none: null, at: new Date(0), list: [0, '', false] })
  const packed = db.bucket('msgpack', { codec: 'msgpack' })
  await packed.set('k', [Number.NaN, Infinity, undefined])
  expect(await packed.get('k')).toEqual([Number.NaN, Infinity, undefined])
  const encode = vi.fn(String)
  await db.bucket('own', { codec: { encode, decode: Number } }).set('k', Number.NaN)
  expect(encode.mock.calls).toEqual([[Number.NaN]])
  await quiet.bucket('quiet').set('k', Number.NaN)
  expect(warnings()).toEqual([])
})

test('an expiry in 1970 warns in every call that takes one, and another past time does not', async () => {
  const { db, warnings } = await start()
  const expiresAt = 1_900_000_000
  await db.bucket('past').set('k', 1, { expiresAt: Date.UTC(2020, 0) })
  await db.bucket('set').set('k', 1, { expiresAt })
  await (await db.atomic('create')).create('k', 1, { expiresAt: new Date(expiresAt) })
  await (await db.atomic('transaction')).transaction((tx) => tx.set('k', 1, { expiresAt }))
  await (await db.counters('increment')).increment('k', 1, { expiresAt })
  const buckets = warnings().map((text) => /^QUORATE_EXPIRY_IN_1970 bucket '(\w+)'.*milliseconds/.exec(text)?.[1])
  expect(buckets).toEqual(['set', 'create', 'transaction', 'increment'])
})
