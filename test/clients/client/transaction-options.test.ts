// A transaction's `idempotencyKey`, and `keepTtl` on its writes.

import { describe, expect, test, vi } from 'vitest'
import type { Transaction } from '../../../src/clients/client/index.ts'
import { serve } from './served-node.ts'

const HOUR_MS = 3_600_000

async function start() {
  const { admin, app, client } = await serve()
  const bucket = await admin.atomic<number>('b', { settings: { changesSeconds: '1h', ordered: true } })
  return { bucket, other: await app.atomic<number>('b'), client }
}

describe('transactions with one idempotencyKey', () => {
  const once = { idempotencyKey: 'order-17' }

  async function withdraw(tx: Transaction<number>): Promise<number> {
    const balance = (await tx.get('alice')) ?? 0
    if (balance < 30) throw new Error('not enough funds')
    tx.set('alice', balance - 30)
    return balance - 30
  }

  test('count once, and a later one returns the first result without running its function', async () => {
    const { bucket, other } = await start()
    await bucket.set('alice', 70)
    expect(await bucket.transaction(withdraw, once)).toBe(40)
    const again = vi.fn(withdraw)
    expect(await other.transaction(again, once)).toBe(40)
    expect(again).not.toHaveBeenCalled()
    expect(await other.transaction(withdraw, { idempotencyKey: 'order-18' })).toBe(10)
  })

  test('count once when they run at the same time, also if they write different keys', async () => {
    const { bucket, other } = await start()
    const allRunning = Promise.withResolvers<void>()
    let running = 0
    const insert = (key: string) => async (tx: Transaction<number>) => {
      if (++running === 4) allRunning.resolve()
      await allRunning.promise
      tx.increment(key)
      return key
    }
    const results = await Promise.all(
      ['a', 'b', 'c', 'd'].map((key, at) => (at < 2 ? bucket : other).transaction(insert(key), once)),
    )
    expect(await Array.fromAsync(bucket.keys())).toEqual([...new Set(results)])
    expect(await bucket.get(results[0] ?? '')).toBe(1)
  })

  test('return the first result even if its writes make the function of a concurrent call throw', async () => {
    const { bucket, other } = await start()
    await bucket.set('alice', 40)
    const late = other.transaction(async (tx) => bucket.transaction(withdraw, once).then(() => withdraw(tx)), once)
    expect([await late, await bucket.get('alice')]).toEqual([10, 10])
  })

  test('still run again after a conflict, and then count once', async () => {
    const { bucket, other } = await start()
    await bucket.set('alice', 70)
    let runs = 0
    const disturbed = async (tx: Transaction<number>): Promise<number> => {
      const left = await withdraw(tx)
      if (runs++ === 0) await other.increment('alice', 100)
      return left
    }
    expect([await bucket.transaction(disturbed, once), await bucket.transaction(disturbed, once)]).toEqual([140, 140])
    expect([runs, await bucket.get('alice')]).toEqual([2, 140])
  })

  test('leave the key unused if they throw or write nothing', async () => {
    const { bucket, client } = await start()
    await expect(bucket.transaction(withdraw, once)).rejects.toThrow('not enough funds')
    await bucket.set('alice', 70)
    const reader = await client({ token: 'read:*' }).atomic<number>('b')
    expect(await reader.transaction((tx) => tx.get('alice'), once)).toBe(70)
    expect(await bucket.transaction(withdraw, once)).toBe(40)
  })

  test('return a copy of any result that can be cloned, and write nothing with another', async () => {
    const { bucket } = await start()
    const returning = (result: unknown, idempotencyKey: string) =>
      bucket.transaction((tx) => (tx.increment('n'), result), { idempotencyKey })
    const results = [undefined, null, { at: new Date(5), sum: 2n ** 70n, by: new Map([['a', Number.NaN]]) }]
    for (const [at, result] of results.entries()) {
      expect(await returning(result, `key ${at}`)).toBe(result)
      expect(await returning('other', `key ${at}`)).toEqual(result)
    }
    await expect(returning(() => 1, 'function')).rejects.toMatchObject({ code: 'bad-value', outcome: 'not-applied' })
    for (const key of ['', 'é', 'x'.repeat(65)])
      await expect(returning(1, key)).rejects.toMatchObject({ code: 'bad-argument', outcome: 'not-applied' })
    expect(await bucket.get('n')).toBe(results.length)
  })

  test('keep a record for a day, which a handle’s listings and feed leave out', async () => {
    const { bucket } = await start()
    await bucket.setMany({ alice: 70, é: 1 })
    await bucket.transaction(withdraw, once)
    const { expiresAt } = await bucket.getEntry('~quorate/transactions/order-17')
    expect(Math.round((Number(expiresAt) - Date.now()) / HOUR_MS)).toBe(24)
    expect(await Array.fromAsync(bucket.keys({ order: 'asc', pageSize: 1 }))).toEqual(['alice', 'é'])
    expect((await bucket.page({ order: 'asc', limit: 2 })).entries).toMatchObject([{ value: 40 }, { value: 1 }])
    const changed = new Set<string>()
    for await (const { changes, more } of bucket.changes()) {
      for (const { key } of changes) changed.add(key)
      if (!more) break
    }
    expect(changed).toEqual(new Set(['alice', 'é']))
  })

  test('do not run again over a record that was overwritten', async () => {
    const { bucket } = await start()
    await bucket.setMany({ alice: 70, '~quorate/transactions/order-17': 1 })
    await expect(bucket.transaction(withdraw, once)).rejects.toMatchObject({ code: 'decode-failed' })
    expect(await bucket.get('alice')).toBe(70)
  })
})

describe('keepTtl in a transaction', () => {
  const keep = { keepTtl: true, ttl: '9h' }

  test('keeps the stored expiry exactly, or the lack of one, and ttl applies only to a new key', async () => {
    const { bucket } = await start()
    await bucket.setMany([
      ['expiring', 1, { ttl: '1h' }],
      ['lasting', 1],
    ])
    const keys = ['expiring', 'lasting', 'new']
    const expiries = () => Promise.all(keys.map(async (key) => (await bucket.getEntry(key)).expiresAt))
    const [before] = await expiries()
    await bucket.transaction((tx) => keys.forEach((key) => tx.set(key, 2, keep)))
    expect(await expiries()).toEqual([before, null, expect.any(Date)])
    expect(await bucket.getMany(keys)).toEqual([2, 2, 2])
  })

  const EARLIER: [
    what: string,
    write: (tx: Transaction<number>, key: string) => void,
    stored: number,
    absent: number,
  ][] = [
    ['set', (tx, key) => tx.set(key, 5, { ttl: '2h' }), 2, 2],
    ['set that keeps it too', (tx, key) => tx.set(key, 5, { keepTtl: true, ttl: '2h' }), 1, 2],
    ['delete', (tx, key) => tx.delete(key), 9, 9],
    ['increment', (tx, key) => tx.increment(key, 1, { ttl: '2h' }), 1, 2],
    ['delete and increment', (tx, key) => (tx.delete(key), tx.increment(key, 1, { ttl: '2h' })), 2, 2],
    ['set after one that keeps it', (tx, key) => (tx.set(key, 5, keep), tx.set(key, 6, { ttl: '2h' })), 2, 2],
  ]

  test.for(EARLIER)('keeps the expiry that the function’s own %s has left', async ([, write, ...hours]) => {
    const { bucket } = await start()
    await bucket.set('stored', 1, { ttl: '1h' })
    const keys = ['stored', 'absent']
    await bucket.transaction((tx) => {
      for (const key of keys) {
        write(tx, key)
        tx.set(key, 2, keep)
        tx.increment(key)
      }
    })
    const entries = await Promise.all(keys.map((key) => bucket.getEntry(key)))
    expect(entries.map(({ expiresAt }) => Math.round((Number(expiresAt) - Date.now()) / HOUR_MS))).toEqual(hours)
    expect(entries.map(({ value }) => value)).toEqual([3, 3])
  })

  test('keeps the expiry of a write that came between its read and its commit', async () => {
    const { bucket, other } = await start()
    let runs = 0
    await bucket.transaction(async (tx) => {
      await tx.get('k')
      if (runs++ === 0) await other.set('k', 1)
      tx.set('k', 2, keep)
    })
    expect(await bucket.getEntry('k')).toMatchObject({ value: 2, expiresAt: null })
  })

  test('must be a boolean', async () => {
    const { bucket } = await start()
    const mistaken = bucket.transaction((tx) => tx.set('k', 1, { keepTtl: 'yes' as never }))
    await expect(mistaken).rejects.toThrow('keepTtl must be true or false')
  })
})
