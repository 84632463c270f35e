// Calls that share a commit must get the results, and leave the values, that they would one at a time. Each wave of calls runs
// at once on one set of keys, through a proxy that repeats requests, and then in the same order and one by one on another.
//
// To cover another kind of call, generate a `Caller` for it and pass that to `compare`, or add it to `KEY_CALLS`.

import { AsyncLocalStorage } from 'node:async_hooks'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import * as combining from '../../../src/clients/client/keys/combined-writes.ts'
import {
  type Bucket,
  type Client,
  type Codec,
  createClient,
  type Entry,
  type QuorateError,
  type Transaction,
} from '../../../src/clients/client/index.ts'
import { COMBINED_UPDATE_BYTES_MAX, COMBINED_WRITES_MAX } from '../../../src/core/combined-writes.ts'
import { COLLECTION_BYTES_MAX } from '../../../src/extensions/data-types/model/collection.ts'
import { startNode, StoppedClock } from '../../server/http/in-memory-node.ts'
import { IS_RELEASE } from '../../suites.ts'
import { type Delivery, refusal, repeatingProxy } from './repeating-proxy.ts'
import { serve } from './served-node.ts'

const HOUR_MS = 3_600_000
/** The place of the running call among those that were made at once. */
const place = new AsyncLocalStorage<number>()
const KEYS = ['a', 'b', 'rank']

/** Where a call runs. */
interface Side {
  readonly db: Client
  /** Of all its keys. */
  readonly prefix: string
  readonly nowMs: number
}

interface Caller {
  /** `rank` is the call's place in the order. Without it, calls must take effect in the order in which they were made. */
  run(side: Side): Promise<{ readonly rank?: number; readonly result: unknown }>
}

const DELIVERIES = {
  once: (forward) => forward(),
  twice: (forward) => forward().then(forward),
  'twice at once': async (forward) => (await Promise.all([forward(), forward()]))[1],
  'again to a node that is cut off': (forward) => forward().then(() => refusal(503, 'quorum-not-met')),
  'without an answer': (forward) => forward().then(() => Promise.reject(new Error('lost'))),
  'only to a node that is cut off': async () => refusal(503, 'quorum-not-met'),
} satisfies Record<string, Delivery>

/** The node's clock moves only when the test moves it, and in whole seconds, to which a single read rounds a timestamp. */
async function start(deliver: Delivery) {
  const clock = Object.assign(new StoppedClock(), { nowMs: Math.floor(Date.now() / 1000) * 1000 })
  const node = await startNode({ clock })
  const { admin: direct, port } = await serve('siblings', node)
  await direct.atomic('b')
  const options = { token: 'admin', discover: false, timeout: '30s', warnings: false }
  const proxied = createClient(await repeatingProxy(port, deliver), options)
  onTestFinished(() => proxied.close())
  return { clock, node, direct, proxied }
}

async function stateOf({ db, prefix }: Side): Promise<unknown> {
  const entries = await Promise.all(KEYS.map((key) => db.bucket('b', { codec: 'bytes' }).getEntry(prefix + key)))
  return entries.map(({ siblings }) => siblings.map((sibling) => ({ ...sibling, version: null })))
}

/** Returns the most writes of the key `rank` that one request had. */
async function compare(caller: fc.Arbitrary<Caller>): Promise<number> {
  let planned: (keyof typeof DELIVERIES)[] = []
  let sharedMax = 0
  const { clock, direct, proxied } = await start((forward, ops) => {
    sharedMax = Math.max(sharedMax, ops.filter(({ op, key }) => op !== 'check' && key.endsWith('rank')).length)
    return DELIVERIES[planned.shift() ?? 'once'](forward)
  })
  const wave = fc.record({
    callers: fc.array(caller, { minLength: 4, maxLength: 8 }),
    deliveries: fc.array(fc.constantFrom(...(Object.keys(DELIVERIES) as typeof planned)), {
      minLength: 4,
      maxLength: 8,
    }),
    thenMs: fc.constantFrom(0, HOUR_MS),
  })
  let cases = 0
  const property = fc.property(fc.array(wave, { minLength: 1, maxLength: 3 }), async (waves) => {
    cases++
    for (const { callers, deliveries, thenMs } of waves) {
      const together = { db: proxied, prefix: `together-${cases}/`, nowMs: clock.nowMs }
      const alone = { db: direct, prefix: `alone-${cases}/`, nowMs: clock.nowMs }
      planned = [...deliveries]
      const ended = await Promise.all(
        callers.map(async (one, at) => ({ one, at, outcome: await place.run(at, () => one.run(together)) })),
      )
      ended.sort((a, b) => (a.outcome.rank ?? 0) - (b.outcome.rank ?? 0))
      for (const { one, at, outcome } of ended) expect(outcome).toEqual(await place.run(at, () => one.run(alone)))
      expect(await stateOf(together)).toEqual(await stateOf(alone))
      clock.nowMs += thenMs
    }
  })
  await fc.assert(property, { numRuns: IS_RELEASE ? 20 : 8, endOnFailure: true })
  return sharedMax
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

const CODECS = {
  json: 'json',
  /** Uses its input as scratch space, as a cipher may. */
  overwriting: { encode: String, decode: (bytes) => [text(bytes), bytes.fill(0x39).length] },
  labels: {
    contentType: 'text/x-Number',
    encode: String,
    decode: (bytes, { contentType, contentEncoding, meta }) => [text(bytes), contentType, contentEncoding, { ...meta }],
  },
  stamps: {
    encode: String,
    decode: (bytes, { version, timestamp, expiresAt }) => [text(bytes), version && timestamp, expiresAt],
  },
  refusing: {
    encode: String,
    decode: (bytes) => (Number(text(bytes)) % 2 === 0 ? [text(bytes)] : (JSON.parse('odd') as unknown)),
  },
} satisfies Record<string, 'json' | Codec<unknown>>

type Step = (tx: Transaction<unknown>, key: string, value: number, side: Side) => unknown

const STEPS = {
  get: (tx, key) => tx.get(key).catch(({ code }: { code: string }) => code),
  set: (tx, key, value) => tx.set(key, value),
  'set with ttl': (tx, key, value) => tx.set(key, value, { ttl: '1h' }),
  'set with expiresAt': (tx, key, value, { nowMs }) => tx.set(key, value, { expiresAt: nowMs + 2 * HOUR_MS }),
  'set with keepTtl': (tx, key, value) => tx.set(key, value, { keepTtl: true, ttl: '90m' }),
  'set with labels': (tx, key, value) => tx.set(key, value, { meta: { By: 'é' }, contentEncoding: 'LZ4,identity' }),
  delete: (tx, key) => tx.delete(key),
  increment: (tx, key, value) => tx.increment(key, value),
  'increment with ttl': (tx, key, value) => tx.increment(key, value, { ttl: '30m' }),
} satisfies Record<string, Step>

const nameIn = <T extends object>(table: T) => fc.constantFrom(...(Object.keys(table) as (keyof T)[]))

/** A function that throws does so only at an odd rank, so that it can have written before, and have joined a group. */
const transaction: fc.Arbitrary<Caller> = fc
  .record({
    codec: nameIn(CODECS),
    steps: fc.array(fc.tuple(fc.oneof(nameIn(STEPS), fc.constant('get')), fc.constantFrom('a', 'b'), fc.nat(99)), {
      minLength: 1,
      maxLength: 4,
    }),
    throws: fc.constantFrom(false, false, true),
    id: fc.option(fc.nat(5), { freq: 2 }),
  })
  .map((spec) => ({
    [fc.toStringMethod]: () => JSON.stringify(spec),
    async run(side) {
      const { db, prefix } = side
      let own: object | undefined
      const body = async (tx: Transaction<unknown>) => {
        // The stored number is even, so that every codec reads it.
        const rank = Number([(await tx.get(`${prefix}rank`)) ?? 0].flat()[0]) / 2
        tx.set(`${prefix}rank`, 2 * (rank + 1))
        const result: unknown[] = [place.getStore()]
        for (const [name, key, value] of spec.steps) result.push(await STEPS[name](tx, prefix + key, value, side))
        if (spec.throws && rank % 2 === 1) throw new Error('thrown', { cause: { rank: rank - 0.25, result } })
        return (own = { rank, result })
      }
      const bucket = db.bucket<unknown>('b', { codec: CODECS[spec.codec] })
      try {
        const outcome = await bucket.transaction(body, spec.id === null ? {} : { idempotencyKey: prefix + spec.id })
        // A recorded result comes after the call that has stored it.
        return outcome === own ? outcome : { ...outcome, rank: outcome.rank + 0.25 }
      } catch (error) {
        if (error instanceof Error && error.message === 'thrown') return error.cause as never
        throw error
      }
    },
  }))

describe('together equals alone', () => {
  test('for transactions on busy keys', async () => {
    expect(await compare(transaction)).toBeGreaterThan(2)
  })

  test.for([1, 6])('for %i calls whose commit is repeated after a kept expiry', async (callers) => {
    let wasRepeated = false
    const { clock, direct, proxied } = await start(async (forward, ops) => {
      const first = await forward()
      const members = ops.filter(({ op, key }) => op === 'put' && key === 'paid').length
      if (wasRepeated || first.status !== 200 || members < Math.min(callers, 2)) return first
      wasRepeated = true
      clock.nowMs += 1000
      return forward()
    })
    await direct.bucket('b').set('session', 0, { ttl: '1s' })
    const pay = async (tx: Transaction<number>): Promise<void> => {
      tx.set('paid', ((await tx.get('paid')) ?? 0) + 1)
      tx.set('session', 1, { keepTtl: true })
    }
    await Promise.all(Array.from({ length: callers }, () => proxied.bucket<number>('b').transaction(pay)))
    expect([wasRepeated, await direct.bucket('b').get('paid')]).toEqual([true, callers])
  })

  test('for an update that is repeated after its kept expiry', async () => {
    const { clock, direct, proxied } = await start(async (forward) => {
      await forward()
      clock.nowMs += 1000
      return forward()
    })
    await direct.bucket('b').set('k', 5, { ttl: '1s' })
    const change = vi.fn((count: number = 0) => count + 1)
    expect(await proxied.bucket<number>('b').update('k', change, { keepTtl: true })).toBe(6)
    expect([change.mock.calls.length, await direct.bucket('b').get('k')]).toEqual([1, undefined])
  })

  test('for calls whose refused commit reaches a node later', async () => {
    const held: Parameters<Delivery>[0][] = []
    const { direct, proxied } = await start(async (forward, ops) => {
      const increments = ops.filter(({ op }) => op === 'increment').length
      if (increments > 1) return (held.push(forward), refusal(503, 'quorum-not-met'))
      if (increments === 1) await Promise.all(held.map((late) => late()))
      return forward()
    })
    const add = async (tx: Transaction<number>): Promise<void> => tx.get('n').then(() => tx.increment('n'))
    await Promise.all(Array.from({ length: 6 }, () => proxied.bucket<number>('b').transaction(add)))
    expect([held.length > 0, await direct.bucket('b').get('n')]).toEqual([true, 6])
  })
})

type Opener = 'atomic' | 'counters' | 'sets' | 'maps'

/** One call on a busy key. */
interface KeyCall {
  readonly bucket: Bucket<unknown>
  readonly key: string
  /** From 0 to 9. It chooses the operand. */
  readonly n: number
  readonly options: object
  /** The key's revision before the first call. */
  readonly base: number
}

const INT64_MAX = 2n ** 63n - 1n
const nameOf = (n: number): string => (n === 9 ? 'too long'.repeat(200) : `"${n}]}`.repeat(4))
const grown = (value: unknown, n: number): number => ((Number(value) || 0) * 3 + n + (place.getStore() ?? 0)) % 1000
const nothing = (): null => null

const increment = ({ bucket, key, n, options }: KeyCall) =>
  n % 2 === 0
    ? bucket.increment(key, n - 4, options)
    : bucket.increment(key, n === 9 ? INT64_MAX : BigInt(n - 2), options)

async function stored({ bucket, key, base }: Pick<KeyCall, 'bucket' | 'key' | 'base'>): Promise<unknown> {
  const { value, revision, expiresAt, meta } = await bucket.getEntry(key)
  return { value, revision: revision && revision - base, expiresAt, meta }
}

const KEY_CALLS: Record<Opener, Record<string, (call: KeyCall) => Promise<unknown>>> = {
  atomic: {
    increment,
    async set({ bucket, key, n, options, base }) {
      const value = n === 9 ? 'too large'.repeat(120_000) : n
      const { revision, etag, version, created } = await bucket.set(key, value, options)
      expect([etag, version]).toEqual(Array(2).fill(`0000000000000000-${revision}`))
      return { revision: revision! - base, created }
    },
    update({ bucket, key, n, options, base }) {
      const change = (value: unknown = 0): unknown => {
        if (n === 6) return bucket.get(key).then((read) => grown(read, n))
        if (n === 7) throw Object.assign(new Error('thrown'), { code: inspect(value) })
        return n === 8 ? Promise.resolve(grown(value, n)) : grown(value, n)
      }
      // The default value keeps the entry out of the function's `length`.
      const describeEntry = (value: unknown = 0, entry: Entry<unknown>): unknown => {
        const { revision, etag, meta, expiresAt, siblings } = structuredClone(entry)
        const stamps = siblings.map(({ timestamp, version }) => [timestamp.getTime(), version === etag])
        return [grown(value, n), revision && revision - base, meta, expiresAt?.getTime() ?? null, stamps]
      }
      const { idempotencyKey: _unsupported, ...own } = options as { idempotencyKey?: string }
      return bucket.update(
        key,
        n === 4 || n === 5 ? describeEntry : change,
        n === 9 ? { ...own, meta: { n: '9' } } : own,
      )
    },
    'update that keeps': ({ bucket, key, n }) =>
      bucket.update(key, (value) => grown(value, n), { keepTtl: true, keepMeta: true }),
  },
  counters: { increment },
  sets: {
    add: ({ bucket, key, n, options }) => bucket.add(key, n === 8 ? [] : [nameOf(n)], options),
    remove: ({ bucket, key, n, options }) => bucket.remove(key, [nameOf(n)], options),
  },
  maps: {
    setFields: ({ bucket, key, n, options }) =>
      bucket.setFields(key, { [nameOf(n === 9 ? n : n % 2)]: 'v'.repeat(8 * n) }, options),
    removeFields: ({ bucket, key, n, options }) => bucket.removeFields(key, [nameOf(n % 3)], options),
  },
}

/** Gives a key its first value, which may leave room for only a few of the calls. */
const FILL: Record<Opener, (bucket: Bucket<unknown>, key: string, isNearLimit: boolean) => Promise<unknown>> = {
  atomic: (bucket, key, isNearLimit) => bucket.increment(key, isNearLimit ? INT64_MAX - 3n : 0n),
  counters: (...given) => FILL.atomic(...given),
  sets: (bucket, key, isNearLimit) =>
    bucket.add(
      key,
      times(isNearLimit ? 256 : 1, (at) => String(at).padEnd(at === 0 ? 980 : 1024)),
    ),
  maps: (bucket, key, isNearLimit) =>
    bucket.setFields(key, { f: 'v'.repeat(isNearLimit ? COLLECTION_BYTES_MAX - 70 : 1) }),
}

function times<T>(length: number, make: (at: number) => T): T[] {
  return Array.from({ length }, (_, at) => make(at))
}

/** Returns once the client knows what the node can combine. `sent` has the writes from then on. */
async function startBusy(opener: Opener) {
  const proxy = { deliver: DELIVERIES.once as Delivery, sent: [] as Parameters<Delivery>[1][number][] }
  const { clock, direct, proxied } = await start((forward, ops) => {
    proxy.sent.push(...ops)
    return proxy.deliver(forward, ops)
  })
  await direct[opener](opener)
  const together = proxied.bucket<unknown>(opener)
  await together.get('k')
  return { clock, proxy, together, alone: direct.bucket<unknown>(opener) }
}

/** The context in the result of a change of a set or map. Undefined for any other result. */
const contextIn = (result: unknown) => (result as { context?: string | null } | null)?.context

const codeOf = (error: QuorateError): string => error.code ?? expect.unreachable(String(error))

describe('calls on a busy key', () => {
  const OPENERS = Object.keys(KEY_CALLS) as Opener[]

  test.for(OPENERS)('equal the same calls alone, in %s', async (opener) => {
    const { clock, proxy, together, alone } = await startBusy(opener)
    const rarely = <T>(usual: T, ...others: T[]) =>
      fc.oneof({ arbitrary: fc.constant(usual), weight: 6 }, fc.constantFrom(...others))
    const series = fc.record({
      name: nameIn(KEY_CALLS[opener]),
      options: fc.constantFrom({}, { ttl: '1h' }),
      calls: fc.array(
        fc.record({
          n: fc.noBias(fc.nat(9)),
          own: rarely<object>({}, { ttl: '2h' }, { ttl: null }, { w: 3 }, { idempotencyKey: 'own' }),
          isAborted: rarely(false, true),
        }),
        { minLength: 3, maxLength: 9 },
      ),
      after: rarely('nothing', 'get', 'delete'),
    })
    const deliveries = fc.array(fc.oneof(fc.constant('once'), nameIn(DELIVERIES)), { maxLength: 5 })
    let cases = 0
    const all = fc.array(series, { minLength: 1, maxLength: 3 })
    const property = fc.property(
      all,
      deliveries,
      fc.constantFrom(false, false, true),
      async (given, plan, isNearLimit) => {
        // Under a stopped clock, the counter in the timestamps would carry into the next millisecond after many cases.
        clock.nowMs += 1000
        const callsOn = async (bucket: Bucket<unknown>) => {
          const key = `k${++cases}`
          await FILL[opener](alone, key, isNearLimit)
          const on = { bucket, key, base: (await alone.getEntry(key)).revision ?? 0 }
          const get = () => stored(on)
          const starts = given.flatMap(({ name, options, calls, after }) => [
            ...calls.map(({ n, own, isAborted }) => () => {
              const abort = new AbortController()
              const call = KEY_CALLS[opener][name]!({ ...on, n, options: { ...options, ...own, signal: abort.signal } })
              if (isAborted) abort.abort()
              return call.catch(codeOf)
            }),
            ...(after === 'nothing' ? [] : [after === 'get' ? get : () => bucket.delete(key).then(nothing)]),
          ])
          return { key, calls: [...starts, get].map((call, at) => () => place.run<Promise<unknown>>(at, call)) }
        }
        const planned = [...plan]
        proxy.deliver = (forward) => DELIVERIES[planned.shift() ?? 'once'](forward)
        const atOnce = await callsOn(together)
        const results = await Promise.all(atOnce.calls.map((call) => call()))
        const oneByOne = await callsOn(alone)
        const expected: unknown[] = []
        for (const call of oneByOne.calls) expected.push(await call())
        const leftBy = async (key: string, result: unknown): Promise<unknown> => {
          const context = contextIn(result)
          if (typeof context !== 'string') return context === null ? null : result
          await alone.delete(key, { context })
          return alone.get(key)
        }
        for (const [at, result] of results.entries()) {
          // Of two copies that share a write at the node, the first gets no context.
          if (contextIn(result) === null && plan.includes('twice at once')) continue
          expect(await leftBy(atOnce.key, result)).toEqual(await leftBy(oneByOne.key, expected[at]))
        }
      },
    )
    await fc.assert(property, { numRuns: (opener === 'atomic' ? 60 : 25) / (IS_RELEASE ? 1 : 2.5), endOnFailure: true })
  })

  const EVERY_CALL = OPENERS.flatMap((opener) => Object.keys(KEY_CALLS[opener]).map((name) => ({ opener, name })))

  test.for(EVERY_CALL)('share their writes: $name in $opener', async ({ opener, name }) => {
    const { proxy, together } = await startBusy(opener)
    await Promise.all(
      times(300, () => KEY_CALLS[opener][name]!({ bucket: together, key: 'k', n: 2, options: {}, base: 0 })),
    )
    // A slow machine may split a group of updates.
    expect(proxy.sent.length).toBeLessThanOrEqual(name.startsWith('update') ? 60 : 3)
  })

  test.for(['atomic', 'counters'] as const)('outlast one that is aborted in flight, in %s', async (opener) => {
    const { proxy, together } = await startBusy(opener)
    const abort = new AbortController()
    proxy.deliver = (forward) => {
      if (proxy.sent.length !== 2) return forward()
      abort.abort()
      return DELIVERIES['without an answer'](forward)
    }
    const sums = times(4, (at) => together.increment('k', 1, at === 1 ? { signal: abort.signal } : {}))
    const ended = sums.map((sum) => sum.catch(({ outcome }: QuorateError) => outcome))
    expect(await Promise.all([...ended, together.get('k')])).toEqual([1, 'unknown', 3, 4, 4])
  })

  test('are not sent again once all are aborted', async () => {
    const { proxy, together } = await startBusy('atomic')
    const abort = new AbortController()
    proxy.deliver = async (forward, [first]) => {
      if (first?.combines === undefined) return forward()
      abort.abort()
      return refusal(503, 'quorum-not-met')
    }
    await Promise.allSettled(times(4, () => together.increment('k', 1, { signal: abort.signal })))
    expect([await together.get('k'), proxy.sent.length]).toEqual([1, 2])
  })

  test('run their functions again after another client has written', async () => {
    const { proxy, together, alone } = await startBusy('atomic')
    proxy.deliver = async (forward) => {
      if (proxy.sent.length === 2) await alone.increment('k', 100)
      return forward()
    }
    const add = (value: unknown): number => Number(value ?? 0) + 1
    const refuseSmall = (value: unknown): number => (Number(value) < 100 ? expect.unreachable() : add(value))
    const values = [add, add, add, refuseSmall, add].map((change) => together.update('k', change))
    expect(await Promise.all(values)).toEqual([1, 102, 103, 104, 105])
  })

  test('are not overtaken by a read while they run again', async () => {
    const { proxy, together, alone } = await startBusy('atomic')
    const read = Promise.withResolvers<unknown>()
    proxy.deliver = async (forward) => {
      if (proxy.sent.length !== 2) return forward()
      await alone.increment('k', 100)
      read.resolve(together.get('k'))
      return forward()
    }
    const add = (value: unknown): number => Number(value ?? 0) + 1
    await Promise.all([add, add, () => read.promise].map((change) => together.update('k', change)))
    expect(await read.promise).toBe(102)
  })

  test.for(['before', 'after'])('apply once if a refused copy finds room %s its cancellation', async (when) => {
    const { proxy, together, alone } = await startBusy('sets')
    let late = async (): Promise<unknown> => null
    proxy.deliver = async (forward) => {
      if (proxy.sent.length !== 2) return forward()
      late = forward
      if (when === 'before') await late()
      return refusal(413, 'collection-too-large')
    }
    await Promise.all([...['a', 'b', 'c'].map((name) => together.add('k', [name])), together.remove('k', ['b'])])
    await late()
    expect(await alone.get('k')).toEqual(['a', 'c'])
  })

  test('each get a context with which to undo their change', async () => {
    const { together } = await startBusy('sets')
    const results = await Promise.all(['a', 'b', 'c'].map((name) => together.add('k', [name])))
    await together.remove('k', ['b'], { context: results[1]!.context! })
    expect(await together.get('k')).toEqual(['a', 'c'])
  })

  test('each get a context that removes no later value of a field, and cannot be altered', async () => {
    const { proxy, together, alone } = await startBusy('maps')
    const results = await Promise.all(times(4, (at) => together.setFields('k', { last: at, [at]: true })))
    const context = results[1]!.context!
    await alone.removeFields('k', ['last', '0', '1', '2'], { context })
    expect([await alone.get('k', { context }), proxy.sent.length]).toEqual([{ last: 3, 2: true, 3: true }, 2])
    for (const altered of [context.slice(0, -4), `${context.slice(0, 12)}AAAAAAAA${context.slice(20)}`])
      expect(await alone.delete('k', { context: altered }).catch(codeOf)).toBe('bad-context')
  })

  test('each get an exact context if they add many elements', async () => {
    const { proxy, together, alone } = await startBusy('sets')
    const lists = times(5, (call) => times(128, (at) => `${call}-${at}`))
    const results = await Promise.all(lists.map((list) => together.add('k', list)))
    await alone.delete('k', { context: results[1]!.context! })
    expect([await alone.get('k'), proxy.sent.length]).toEqual([lists.slice(2).flat().toSorted(), 3])
  })

  test('apply once if their answer is lost and the retry is refused', async () => {
    const { proxy, together, alone } = await startBusy('sets')
    proxy.deliver = async (forward) => {
      if (proxy.sent.length === 3) return refusal(400, 'bad-body')
      if (proxy.sent.length !== 2) return forward()
      await forward()
      await alone.remove('k', ['b'])
      throw new Error('lost')
    }
    await Promise.all(['a', 'b', 'c'].map((name) => together.add('k', [name])))
    expect(await alone.get('k')).toEqual(['a', 'c'])
  })

  test('are not combined if their deadlines are far apart', async () => {
    const { proxy, together } = await startBusy('atomic')
    await Promise.all((['20s', '20s', '30s'] as const).map((timeout) => together.increment('k', 1, { timeout })))
    expect(proxy.sent).toHaveLength(3)
  })

  test('go one by one if a proxy passes no batches', async () => {
    const { proxy, together } = await startBusy('atomic')
    proxy.deliver = async (forward, [first]) => (first?.combines ? refusal(404, 'unknown-route') : forward())
    expect(await Promise.all(times(4, () => together.increment('k')))).toEqual([1, 2, 3, 4])
    expect(await Promise.all(times(4, () => together.increment('k')))).toEqual([5, 6, 7, 8])
    expect(proxy.sent.filter(({ combines }) => combines).length).toBe(1)
  })

  test('are refused by a node if their count is out of range', async () => {
    const { port } = await serve('atomic')
    const ops = [1, 256, 0, 257, 1.5, '2'].map((combines) => ({ op: 'increment', bucket: 'b', key: 'k', combines }))
    const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' }
    const request = { method: 'POST', headers, body: JSON.stringify({ ops }) }
    const response = await fetch(`http://127.0.0.1:${port}/v1/batch`, request)
    const refused = times(4, () => ({ code: 'bad-body', property: 'combines' }))
    expect(await response.json()).toMatchObject({ results: [{ value: 1 }, { value: 2 }, ...refused] })
  })

  test('stay within the limits that the nodes assume', () => {
    expect({ ...combining }).toMatchObject({ COMBINED_WRITES_MAX, COMBINED_UPDATE_BYTES_MAX })
  })
})
