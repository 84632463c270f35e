// The client takes Temporal's objects for times and durations, and throws only its own errors for any argument.
/// <reference lib="esnext.temporal" />

import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { millisecondsOf } from '../../../src/clients/client/arguments.ts'
import { connect, createClient, QuorateError } from '../../../src/clients/client/index.ts'
import { FIXED_SETTINGS, FREE_SETTINGS } from '../../../src/core/membership/bucket-settings.ts'
import { OFFERED } from '../types/offered.ts'
import { serve } from './served-node.ts'

/** Some builds of Node lack it. */
const HAS_TEMPORAL = 'Temporal' in globalThis

test.runIf(HAS_TEMPORAL)('a Temporal.Duration has the length that Temporal gives it', async () => {
  const { Duration } = Temporal
  const units = ['weeks', 'days', 'hours', 'minutes', 'seconds', 'milliseconds', 'microseconds', 'nanoseconds']
  const durations = fc.record(Object.fromEntries(units.map((unit) => [unit, fc.nat(2000)])))
  await fc.assert(
    fc.property(durations, (fields) => {
      const duration = Duration.from(fields)
      expect(millisecondsOf(duration, 1000)).toBeCloseTo(
        duration.total({ unit: 'milliseconds', relativeTo: '2030-01-01' }),
        2,
      )
    }),
  )
})

test.runIf(HAS_TEMPORAL)('every time and duration can be an object of Temporal, even without the global', async () => {
  const { Duration, Now } = Temporal
  const hour = Duration.from({ hours: 1 })
  const minute = Duration.from({ minutes: 1 })
  const served = await serve()
  const end = Now.zonedDateTimeISO('Asia/Tokyo').add(hour).round('second')
  vi.stubGlobal('Temporal', undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  const db = served.client({ timeout: minute })
  const atomic = await db.atomic('atomic', { ttl: hour, timeout: minute, settings: { changesSeconds: hour } })
  const cache = await db.cache('cache', { settings: { ttl: hour, localCacheMs: Duration.from({ seconds: 1 }) } })
  expect(await db.bucketSettings('atomic', { timeout: minute })).toMatchObject({ changesSeconds: 3600 })
  expect(await db.bucketSettings('cache')).toMatchObject({ ttlSeconds: 3600, localCacheMs: 1000 })

  for (const expiresAt of [end, end.toInstant()]) {
    await atomic.set('k', 1, { expiresAt })
    expect((await atomic.getEntry('k')).expiresAt).toEqual(new Date(end.epochMilliseconds))
  }
  const hoursLeft = async (): Promise<number> =>
    Math.round((Number((await atomic.getEntry('k')).expiresAt) - Date.now()) / 3_600_000)
  await atomic.touch('k', Duration.from({ weeks: 1, hours: 2 }))
  expect(await hoursLeft()).toBe(170)
  await atomic.transaction((tx) => tx.set('k', 2), { timeout: minute })
  expect(await hoursLeft()).toBe(1)

  await using lock = await atomic.lock('lock', { ttl: minute, timeout: minute })
  await expect(atomic.lock(lock.key, { timeout: new Duration() })).rejects.toMatchObject({ code: 'lock-held' })
  expect(await cache.getOrCompute('k', () => 1, { lease: minute, ttl: hour, timeout: minute })).toBe(1)
  for (const following of [atomic.watch('k', { wait: minute, timeout: minute }), atomic.changes({ wait: minute })]) {
    expect((await following.next()).done).toBe(false)
    await following.return?.()
  }
  expect((await db.request('GET', '/healthz', { timeout: new Duration() })).status).toBe(200)

  await expect(atomic.set('k', 1, { ttl: Duration.from({ months: 1 }) })).rejects.toThrow('months or years')
  for (const options of [{ ttl: hour.negated() }, { expiresAt: end.toPlainDate() }, { expiresAt: hour }, hour])
    await expect(atomic.set('k', 1, options as never)).rejects.toMatchObject({ code: 'bad-argument' })
})

const circular: Record<string, unknown> = {}
circular['self'] = circular
const SIMPLE = [Symbol('odd'), 7n, null, Object.create(null) as object, circular, '\ud800']
const ODD: readonly unknown[] = [
  ...SIMPLE,
  ...SIMPLE.flatMap((value) => [[value], { a: value }, [['k', 1, value]]]),
  ...[undefined, true, 0, -1, Number.NaN, Infinity, 1e300, '', '\n', {}, [], () => {}, /a/, new Map([[1, 2]])],
  ...[{ [Symbol.iterator]: 1 }, { '~standard': null }, { '\ud800': 'a' }, new EventTarget(), new Date(Number.NaN)],
  ...[new DataView(new ArrayBuffer(1)), { encode: String, decode: String, contentType: Symbol('type') }],
  ...(HAS_TEMPORAL ? [Temporal.Now.instant(), Temporal.Now.plainDateISO(), Temporal.Duration.from({ years: 1 })] : []),
]

/** A call, and arguments that it accepts. An empty object at the end stands for its options. */
type Example = readonly [name: string, target: object, ...args: unknown[]]

async function perform([name, target]: Example, args: readonly unknown[]): Promise<void> {
  const result = Object(await Reflect.apply(Reflect.get(target, name) as () => unknown, target, args)) as Partial<
    AsyncGenerator & AsyncDisposable
  >
  await result.next?.()
  await result.return?.(undefined)
  await result[Symbol.asyncDispose]?.()
}

test('an odd argument or option of any call causes no other error than a QuorateError', async () => {
  const served = await serve()
  const db = served.client()
  const url = `127.0.0.1:${served.port}`
  const atomic = await db.atomic('atomic', { settings: { changesSeconds: '1h' } })
  const [cache, sets, maps] = await Promise.all([db.cache('cache'), db.sets('sets'), db.maps('maps')])
  await atomic.set('watched', 1)
  const inTransaction = Object.fromEntries(
    ['get', 'getMany', 'set', 'delete', 'increment'].map((name) => [
      name,
      (...args: unknown[]) => atomic.transaction((tx) => perform([name, tx], args)),
    ]),
  )
  const entryPoints = {
    // It makes no call, so it contacts no address.
    createClient,
    connect: (options: object) =>
      connect(url, options?.constructor === Object ? { token: 'admin', discover: false, ...options } : options),
  }
  const one = (): number => 1
  const examples: Example[] = [
    ['createClient', entryPoints, url, {}],
    ['connect', entryPoints, {}],
    ...Object.keys(OFFERED).map((opener): Example => [opener, db, `opened-${opener}`, {}]),
    ['bucket', db, 'b', {}],
    ['createBucket', db, 'created', { n: 1 }, {}],
    ...['bucketSettings', 'deleteBucket'].map((name): Example => [name, db, 'created', {}]),
    ['listBuckets', db, {}],
    ['request', db, 'POST', '/healthz', {}],
    ['clear', db.bucket('cleared'), {}],
    ...['get', 'getEntry', 'has', 'delete', 'deletePrefix', 'lock'].map((name): Example => [name, atomic, 'k', {}]),
    ...['getMany', 'deleteMany'].map((name): Example => [name, atomic, ['k'], {}]),
    ...['set', 'create', 'increment', 'touch'].map((name): Example => [name, atomic, name, 100, {}]),
    ...['keys', 'entries', 'page', 'changes'].map((name): Example => [name, atomic, {}]),
    ['setMany', atomic, { many: 1 }, {}],
    ['update', atomic, 'updated', one, {}],
    ['transaction', atomic, one, {}],
    ['watch', atomic, 'watched', {}],
    ['getOrCompute', cache, 'k', one, {}],
    ...['add', 'remove'].map((name): Example => [name, sets, 'k', ['a'], {}]),
    ['setFields', maps, 'k', { a: 1 }, {}],
    ['removeFields', maps, 'k', ['a'], {}],
    ...['get', 'delete'].map((name): Example => [name, inTransaction, 'tx']),
    ['getMany', inTransaction, ['tx'], {}],
    ...['set', 'increment'].map((name): Example => [name, inTransaction, 'tx', 1, {}]),
  ]
  const calls = [db, atomic].flatMap((object) => Object.getOwnPropertyNames(Object.getPrototypeOf(object)))
  expect(calls.filter((call) => !examples.some(([name]) => name === call))).toEqual([
    'constructor',
    'close',
    'constructor',
  ])

  // Generated strings and numbers are left out, because many are valid, and would only make a call slow.
  const leaves = SIMPLE.map((value) => fc.constant(value))
  const nested = fc.anything({ values: leaves, maxDepth: 2, withMap: true, withSet: true, withNullPrototype: true })
  const values = [...ODD, ...(await fc.sample(nested, 5))]
  const foreign: string[] = []
  const attempt = (example: Example, args: readonly unknown[]): Promise<string> =>
    perform(example, args).then(
      () => '',
      (error: unknown) => {
        if (!(error instanceof QuorateError)) foreign.push(`${example[0]} of ${inspect(args)}: ${inspect(error)}`)
        return String(error)
      },
    )
  for (const example of examples) {
    const [name, , ...args] = example
    const refusal = await attempt(example, args.with(-1, { unknown: 1 }))
    const options = /use any of: (.*)/.exec(refusal)?.[1]?.split(', ') ?? []
    expect(options.length > 0, name).toBe(typeof args.at(-1) === 'object')
    for (const value of values) {
      const variants = args.map((_, at) => args.with(at, value))
      variants.push(...options.map((option) => args.with(-1, { [option]: value })))
      if (name === 'createBucket')
        variants.push(
          ...[...FIXED_SETTINGS, ...FREE_SETTINGS, 'preset'].map((setting) => args.with(1, { [setting]: value })),
        )
      await Promise.all(variants.map((variant) => attempt(example, variant)))
    }
  }
  expect(foreign).toEqual([])
})
