// What the client's types accept and refuse. `compile.test.ts` compiles this file, and nothing runs it.

import type { AnyBucket, AtomicBucket, Bucket, Client, KnownErrorCode, LwwBucket, QuorateError } from 'quorate/client'
import { expectTypeOf } from 'vitest'
import type { OFFERED } from './offered.ts'

interface User {
  name: string
  age?: number
}

type Offered<Opener extends keyof typeof OFFERED> = (typeof OFFERED)[Opener][number] | 'name'

declare const db: Client
const alice = { name: 'Alice' }

const atomic = await db.atomic<User>('users')
const siblings = await db.siblings<User>('drafts', { merge: ([first = alice]) => first })
const lww = await db.lww<User>('prefs', { settings: { ttlSeconds: '30d' }, w: 1 })
const cache = await db.cache<User>('pages', { settings: { maxBytes: '1GiB' } })
const counters = await db.counters('views')
const sets = await db.sets('tags')
const maps = await db.maps<User>('profiles')

// Each handle has exactly the calls of its mode.
expectTypeOf<keyof typeof atomic>().toEqualTypeOf<Offered<'atomic'>>()
expectTypeOf<keyof typeof siblings>().toEqualTypeOf<Offered<'siblings'>>()
expectTypeOf<keyof typeof lww>().toEqualTypeOf<Offered<'lww'>>()
expectTypeOf<keyof typeof cache>().toEqualTypeOf<Offered<'cache'>>()
expectTypeOf<keyof typeof counters>().toEqualTypeOf<Offered<'counters'>>()
expectTypeOf<keyof typeof sets>().toEqualTypeOf<Offered<'sets'>>()
expectTypeOf<keyof typeof maps>().toEqualTypeOf<Offered<'maps'>>()
expectTypeOf<keyof Bucket<User>>().toEqualTypeOf<Offered<keyof typeof OFFERED>>()

// Values have the handle's type, or the codec's.
expectTypeOf(await atomic.get('k')).toEqualTypeOf<User | undefined>()
expectTypeOf(await cache.getOrCompute('k', () => alice)).toEqualTypeOf<User>()
expectTypeOf(await counters.get('k')).toEqualTypeOf<number | undefined>()
expectTypeOf(await counters.increment('k', 1n)).toEqualTypeOf<bigint>()
expectTypeOf(await sets.get('k')).toEqualTypeOf<string[] | undefined>()
expectTypeOf(await maps.get('k')).toEqualTypeOf<User | undefined>()
expectTypeOf(await db.lww('links', { codec: 'text' })).toEqualTypeOf<LwwBucket<string>>()
expectTypeOf(await db.atomic('files', { codec: 'bytes' })).toEqualTypeOf<AtomicBucket<Uint8Array>>()
expectTypeOf(await db.atomic('locks')).toEqualTypeOf<AtomicBucket<unknown>>()
// @ts-expect-error The value has another type.
await siblings.set('k', 1)
// @ts-expect-error The map has no such field.
await maps.setFields('k', { nmae: 'Alice' })

// A function can take any handle, and the handle of `db.bucket` passes for one of any mode.
const bucket = db.bucket<User>('users')
export const any: AnyBucket<User>[] = [atomic, siblings, lww, cache, maps, bucket]
export const anyOfDataTypes: [AnyBucket<number>, AnyBucket<string[]>] = [counters, sets]
export const narrowed: [AtomicBucket<User>, LwwBucket<User>] = [bucket, bucket]
// @ts-expect-error An `lww` handle does not pass for an atomic one.
export const mistaken: AtomicBucket<User> = lww

// Each option takes the context or the entity tag of an entry as it is.
const { context, etag: tag } = await siblings.getEntry('k')
await siblings.get('k', { context })
await siblings.set('k', alice, { context, ifMatch: tag })
await siblings.delete('k', { context, ifMatch: tag })
await sets.remove('k', ['a'], { context })
await maps.removeFields('k', ['name'], { context })
siblings.watch('k', { after: tag })

// Options that have no effect in a mode are refused.
await siblings.set('k', alice, { context: null, w: 'all' })
await atomic.set('k', alice, { ifNoneMatch: '*', ttl: '1h', idempotencyKey: 'once' })
await sets.remove('k', ['a'], { context: 'token' })
// @ts-expect-error An atomic read always asks a majority.
await atomic.get('k', { r: 1 })
// @ts-expect-error An atomic write always needs a majority.
await atomic.increment('k', 1, { w: 1 })
// @ts-expect-error An atomic key has no siblings that a context could cover.
await atomic.set('k', alice, { context: 'token' })
// @ts-expect-error A counter cannot remove only what a context covers.
await counters.delete('k', { context: 'token' })
// @ts-expect-error Only siblings are merged.
await db.lww<User>('prefs', { merge: () => alice })
// @ts-expect-error A node stores data types without a codec.
await db.sets('tags', { codec: 'text' })
// @ts-expect-error The call names the mode.
await db.atomic('users', { expectConflict: 'lww' })
// @ts-expect-error The call names the mode.
await db.lww('prefs', { settings: { conflict: 'atomic' } })
// @ts-expect-error Only a cache has a budget.
await db.lww('prefs', { settings: { maxBytes: '1GiB' } })
// @ts-expect-error A cache has no change feed.
await db.cache('pages', { settings: { changesSeconds: '1d' } })
// @ts-expect-error An atomic bucket is durable.
await db.atomic('users', { settings: { durability: 'memory' } })

// A read has the handle's type, unless the call names another.
expectTypeOf(await atomic.get<string>('k', { timeout: '1s' })).toEqualTypeOf<string | undefined>()
expectTypeOf(await atomic.getMany<number>(['k'])).toEqualTypeOf<(number | undefined)[]>()
expectTypeOf(await lww.get<string>('k', { r: 1 })).toEqualTypeOf<string | undefined>()
expectTypeOf(await bucket.getMany<number>(['k'])).toEqualTypeOf<(number | undefined)[]>()
expectTypeOf<ReturnType<typeof lww.get>>().toEqualTypeOf<Promise<User | undefined>>()
// @ts-expect-error The type of a variable does not choose the type of the value.
export const unchosen: string | undefined = await lww.get('k')
// @ts-expect-error A handle does not pass for one with other values.
export const ofOtherValues: AnyBucket<number> = lww

// An entry's `etag` is a condition as it is.
const { etag } = await atomic.getEntry('k')
await atomic.set('k', alice, { ifMatch: etag })
await atomic.delete('k', { ifMatch: etag })
await siblings.set('k', alice, { ifMatch: etag })

// The pairs of `setMany` need no annotation.
declare const keys: string[]
await db.bucket('b').setMany(keys.map((key) => [key, 1]))
await db.bucket<number>('b').setMany(keys.map((key) => [key, 1]))
await (await db.atomic('b')).setMany(keys.map((key) => [key, 1]))
await (await db.atomic<number>('b')).setMany(keys.map((key) => [key, 1, { ttl: '1h' }]))
await (await db.siblings('b')).setMany(keys.map((key) => [key, 1]))
await (await db.lww('b')).setMany(keys.map((key) => [key, 1]))
await (await db.cache('b')).setMany(keys.map((key) => [key, 1]))
await lww.setMany(keys.map((key) => [key, alice]))
await lww.setMany(new Map(keys.map((key) => [key, alice])))
await lww.setMany({ alice })
// @ts-expect-error The values have another type.
await lww.setMany(keys.map((key) => [key, 1]))

// A transaction's reads have the handle's type, unless the call names another.
await atomic.transaction(async (tx) => {
  expectTypeOf(await tx.get('k')).toEqualTypeOf<User | undefined>()
  expectTypeOf(await tx.get<string>('k')).toEqualTypeOf<string | undefined>()
  expectTypeOf(await tx.getMany(['k'])).toEqualTypeOf<(User | undefined)[]>()
  expectTypeOf(await tx.getMany<number>(['k'])).toEqualTypeOf<(number | undefined)[]>()
  expectTypeOf(await Promise.all(['k'].map(tx.get))).toEqualTypeOf<(User | undefined)[]>()
  // @ts-expect-error The type of a variable does not choose the type of the value.
  const text: string | undefined = await tx.get('k')
  return text
})
await atomic.transaction((tx) => tx.set('k', alice, { keepTtl: true, ttl: '1h' }), { idempotencyKey: 'once' })

// An error's code admits any string, and keeps the known ones for an editor to complete.
type Code = QuorateError['code']
expectTypeOf<string>().toExtend<Code>()
expectTypeOf<Extract<Code, KnownErrorCode>>().toEqualTypeOf<KnownErrorCode>()
expectTypeOf<'quorum-not-met' | 'lock-held'>().toExtend<KnownErrorCode>()
expectTypeOf<'no-such-code'>().not.toExtend<KnownErrorCode>()
