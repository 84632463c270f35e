// Calls that share a commit must get the results, and leave the values, that they would one at a time. Each wave of calls runs
// at once on one set of keys, through a proxy that repeats requests, and then in the same order and one by one on another.
//
// To cover another kind of call, generate a `Caller` for it and pass that to `compare`.

import fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, type Codec, createClient, type Transaction } from '../../../src/clients/client/index.ts'
import { startNode, StoppedClock } from '../../server/http/in-memory-node.ts'
import { type Delivery, refusal, repeatingProxy } from './repeating-proxy.ts'
import { serve } from './served-node.ts'

const HOUR_MS = 3_600_000
const KEYS = ['a', 'b', 'turn']

/** Where a call runs. */
interface Side {
  readonly db: Client
  /** Of all its keys. */
  readonly prefix: string
  readonly nowMs: number
}

interface Caller {
  /** `turn` is the call's place in the order. Without it, calls must take effect in the order in which they were made. */
  run(side: Side): Promise<{ readonly turn?: number; readonly result: unknown }>
}

const DELIVERIES = {
  once: (forward) => forward(),
  twice: (forward) => forward().then(forward),
  'twice at once': async (forward) => (await Promise.all([forward(), forward()]))[1],
  'again to a node that is cut off': (forward) => forward().then(() => refusal(503, 'quorum-not-met')),
  'only to a node that is cut off': async () => refusal(503, 'quorum-not-met'),
} satisfies Record<string, Delivery>

/** The node's clock moves only when the test moves it, and in whole seconds, to which a single read rounds a timestamp. */
async function start(deliver: Delivery) {
  const clock = Object.assign(new StoppedClock(), { nowMs: Math.floor(Date.now() / 1000) * 1000 })
  const { admin: direct, port } = await serve('siblings', await startNode({ clock }))
  await direct.atomic('b')
  const options = { token: 'admin', discover: false, timeout: '30s', warnings: false }
  const proxied = createClient(await repeatingProxy(port, deliver), options)
  onTestFinished(() => proxied.close())
  return { clock, direct, proxied }
}

async function stateOf({ db, prefix }: Side): Promise<unknown> {
  const entries = await Promise.all(KEYS.map((key) => db.bucket('b', { codec: 'bytes' }).getEntry(prefix + key)))
  return entries.map(({ siblings }) => siblings.map((sibling) => ({ ...sibling, version: null })))
}

/** Returns the most writes of the key `turn` that one request had. */
async function compare(caller: fc.Arbitrary<Caller>): Promise<number> {
  let planned: (keyof typeof DELIVERIES)[] = []
  let sharedMax = 0
  const { clock, direct, proxied } = await start((forward, ops) => {
    sharedMax = Math.max(sharedMax, ops.filter(({ op, key }) => op !== 'check' && key.endsWith('turn')).length)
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
  const property = fc.asyncProperty(fc.array(wave, { minLength: 1, maxLength: 3 }), async (waves) => {
    cases++
    for (const { callers, deliveries, thenMs } of waves) {
      const together = { db: proxied, prefix: `together-${cases}/`, nowMs: clock.nowMs }
      const alone = { db: direct, prefix: `alone-${cases}/`, nowMs: clock.nowMs }
      planned = [...deliveries]
      const ended = await Promise.all(callers.map(async (one) => ({ one, outcome: await one.run(together) })))
      ended.sort((a, b) => (a.outcome.turn ?? 0) - (b.outcome.turn ?? 0))
      for (const { one, outcome } of ended) expect(outcome).toEqual(await one.run(alone))
      expect(await stateOf(together)).toEqual(await stateOf(alone))
      clock.nowMs += thenMs
    }
  })
  await fc.assert(property, { numRuns: 20, endOnFailure: true })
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
  'set with labels': (tx, key, value) => tx.set(key, value, { meta: { By: ' é ' }, contentEncoding: 'LZ4,identity' }),
  delete: (tx, key) => tx.delete(key),
  increment: (tx, key, value) => tx.increment(key, value),
  'increment with ttl': (tx, key, value) => tx.increment(key, value, { ttl: '30m' }),
} satisfies Record<string, Step>

const nameIn = <T extends object>(table: T) => fc.constantFrom(...(Object.keys(table) as (keyof T)[]))

/** A function that throws does so only in an odd turn, so that it can have written before, and have joined a group. */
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
        const turn = Number([(await tx.get(`${prefix}turn`)) ?? 0].flat()[0]) / 2
        tx.set(`${prefix}turn`, 2 * (turn + 1))
        const result: unknown[] = []
        for (const [name, key, value] of spec.steps) result.push(await STEPS[name](tx, prefix + key, value, side))
        if (spec.throws && turn % 2 === 1) throw new Error('thrown', { cause: { turn: turn - 0.25, result } })
        return (own = { turn, result })
      }
      const bucket = db.bucket<unknown>('b', { codec: CODECS[spec.codec] })
      try {
        const outcome = await bucket.transaction(body, spec.id === null ? {} : { idempotencyKey: prefix + spec.id })
        // A recorded result comes after the call that has stored it.
        return outcome === own ? outcome : { ...outcome, turn: outcome.turn + 0.25 }
      } catch (error) {
        if (error instanceof Error && error.message === 'thrown') return error.cause as never
        throw error
      }
    },
  }))

describe('together equals alone', () => {
  test('for transactions on busy keys', { timeout: 180_000 }, async () => {
    expect(await compare(transaction)).toBeGreaterThan(2)
  })

  const PASSED = refusal(400, 'bad-request', 'the expiry must be in the future')

  test.for([
    { callers: 1, node: 'this release' },
    { callers: 6, node: 'this release' },
    { callers: 1, node: 'release 0.6.0' },
    { callers: 6, node: 'release 0.6.0' },
  ])('for $callers calls whose commit is repeated to $node after a kept expiry', async ({ callers, node }) => {
    let wasRepeated = false
    const { clock, direct, proxied } = await start(async (forward, ops) => {
      const first = await forward()
      const members = ops.filter(({ op, key }) => op === 'put' && key === 'paid').length
      if (wasRepeated || first.status !== 200 || members < Math.min(callers, 2)) return first
      wasRepeated = true
      clock.nowMs += 1000
      return node === 'this release' ? forward() : PASSED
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
