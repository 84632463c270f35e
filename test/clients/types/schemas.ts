// The types that schemas give to handles, and those of Temporal's objects. `compile.test.ts` compiles this file.
/// <reference lib="esnext.temporal" />

import type { AtomicBucket, Bucket, CacheBucket, Client, DecodeError, LwwBucket, SiblingsBucket } from 'quorate/client'
import * as v from 'valibot'
import { expectTypeOf } from 'vitest'
import { z } from 'zod'

declare const db: Client

// A handle has the input type, in which a field with a default is optional, and nothing is transformed.
const schema = z.object({ price: z.string().transform(Number), stock: z.number().default(0) })
type Product = z.input<typeof schema>

expectTypeOf(await db.lww('b', { schema })).toEqualTypeOf<LwwBucket<Product>>()
expectTypeOf(await db.atomic('b', { schema })).toEqualTypeOf<AtomicBucket<Product>>()
expectTypeOf(await db.cache('b', { schema, codec: 'msgpack' })).toEqualTypeOf<CacheBucket<Product>>()
expectTypeOf(db.bucket('b', { schema })).toEqualTypeOf<Bucket<Product>>()
const merging = await db.siblings('b', { schema, merge: (all) => ({ price: all.map(({ price }) => price).join() }) })
expectTypeOf(merging).toEqualTypeOf<SiblingsBucket<Product>>()
expectTypeOf(await (await db.maps('b', { schema })).get('k')).toEqualTypeOf<Product | undefined>()
expectTypeOf(await (await db.counters('b', { schema: z.number() })).get('k')).toEqualTypeOf<number | undefined>()

const size = z.enum(['s', 'm'])
expectTypeOf(await db.lww('b', { schema: size, codec: 'text' })).toEqualTypeOf<LwwBucket<'s' | 'm'>>()
const sizes = await db.sets('b', { schema: z.array(size) })
expectTypeOf(await sizes.get('k')).toEqualTypeOf<('s' | 'm')[] | undefined>()
// @ts-expect-error The schema has no such element.
await sizes.add('k', ['xl'])

const digits = v.pipe(v.string(), v.transform(Number))
const products = await db.lww('b', { schema: v.objectAsync({ price: digits }) })
expectTypeOf(await products.get('k')).toEqualTypeOf<{ price: string } | undefined>()
expectTypeOf(await db.atomic('b', { schema: digits })).toEqualTypeOf<AtomicBucket<string>>()
// @ts-expect-error This is the output type.
await products.set('k', { price: 1 })
// @ts-expect-error The schema has another type than the handle.
await db.lww<number>('b', { schema })
// @ts-expect-error A function is no schema.
await db.lww('b', { schema: () => true })

const onDecodeError = ({ bucket, key }: DecodeError): string => bucket + key
const atomic = await db.atomic('b', { schema, onDecodeError })
await atomic.getMany(['k'], { onDecodeError })
await atomic.page({ onDecodeError })
await atomic.transaction((tx) => tx.getMany(['k'], { onDecodeError }))
atomic.changes({ onDecodeError })
// @ts-expect-error A listing of keys decodes nothing.
atomic.keys({ onDecodeError })
// @ts-expect-error A call for one value throws.
await products.get('k', { onDecodeError })

const hour = Temporal.Duration.from({ hours: 1 })
await db.cache('b', { ttl: hour, timeout: hour, settings: { ttl: hour } })
await atomic.set('k', { price: '1' }, { expiresAt: Temporal.Now.instant() })
await atomic.set('k', { price: '1' }, { expiresAt: Temporal.Now.zonedDateTimeISO() })
// @ts-expect-error A date without a zone is no instant.
await atomic.set('k', { price: '1' }, { expiresAt: Temporal.Now.plainDateISO() })
// @ts-expect-error An instant is no duration.
await atomic.touch('k', Temporal.Now.instant())
