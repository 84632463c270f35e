// One client commits its contended transactions together, and each caller gets what it would have got alone.

import { AsyncLocalStorage } from 'node:async_hooks'
import { pack, unpack } from 'msgpackr'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  type Bucket,
  createClient,
  type Transaction,
  type TransactionOptions,
} from '../../../src/clients/client/index.ts'
import { GroupMember } from '../../../src/clients/client/transactions/transaction-group.ts'
import { Lanes } from '../../../src/clients/client/transactions/transaction-lanes.ts'
import { startNode, StoppedClock } from '../../server/http/in-memory-node.ts'
import { serve } from './served-node.ts'
import { type Answer, problem, RECEIPT, stubNode, success } from './stub-node.ts'

type Tx = Transaction<number>
type Body = (tx: Tx) => unknown
type Caller = Body | readonly [Body, TransactionOptions, Bucket<number>?]

const EXPIRING_KEYS = ['set', 'incremented', 'deleted', 'created', 'untouched']

async function add(tx: Tx): Promise<number> {
  const sum = ((await tx.get('n')) ?? 0) + 1
  tx.set('n', sum)
  return sum
}

const never = (): Promise<never> => new Promise(() => {})
const firstAndThen = (first: Body, then: Body): Body => {
  let runs = 0
  return (tx) => (runs++ === 0 ? first(tx) : then(tx))
}

function ignoreSlowRuns(): void {
  const { mayJoin } = GroupMember.prototype
  vi.spyOn(GroupMember.prototype, 'mayJoin').mockImplementation(function (this: GroupMember<unknown>, draft) {
    return mayJoin.call(this, { ...draft, ownMs: 0 })
  })
}

/**
 * Puts the callers in one lane, in this order, as if their key `n` had just had a conflict. Each one's first run is never
 * sent, and only tells the group which keys to read ahead. All later ones are its body.
 */
function inLine(bucket: Bucket<number>, ...callers: Caller[]): Promise<unknown>[] {
  const lane = { number: 0, waiting: new Set(), isRunning: false }
  // The first runs wait for each other, which must not count as slow.
  ignoreSlowRuns()
  const spies = [
    vi.spyOn(Lanes.prototype, 'isBusy').mockReturnValue(true),
    vi.spyOn(Lanes.prototype, 'laneFor').mockReturnValue(lane),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  const allRead = Promise.withResolvers<void>()
  const gates = callers.map(() => Promise.withResolvers<void>())
  void allRead.promise.then(() => gates.forEach((gate) => gate.resolve()))
  let read = 0
  const calls = callers.map((caller, at) => {
    const [body, options, handle = bucket] = typeof caller === 'function' ? [caller] : caller
    const first = async (tx: Tx): Promise<void> => {
      const [n = 0] = await tx.getMany(['n', ...EXPIRING_KEYS])
      tx.set('n', n)
      if (++read === callers.length) allRead.resolve()
      await gates[at]?.promise
    }
    return handle.transaction(firstAndThen(first, body), options)
  })
  for (const call of calls) call.catch(() => {})
  return calls
}

async function start() {
  const served = await serve()
  const bucket = await served.admin.atomic<number>('b')
  return { ...served, bucket, other: await served.app.atomic<number>('b') }
}

describe('under real contention', () => {
  const accounts = Array.from({ length: 10 }, (_, at) => `a${at}`)

  test.for([
    { callers: 16, where: 'one client', clients: 1, each: 8 },
    { callers: 18, where: 'three clients', clients: 3, each: 4 },
    { callers: 200, where: 'one client', clients: 1, each: 2 },
  ])('all transfers of $callers callers in $where have one order in time', async (load) => {
    const { bucket, client, transactions } = await start()
    const banks = Array.from({ length: load.clients }, () => client({ timeout: '60s' }).bucket<number>('b'))
    const history: { keys: string[]; seen: number[]; calledAt: number; returnedAt: number }[] = []
    let events = 0
    const transfer = async (caller: number, round: number): Promise<void> => {
      const from = (caller * 7 + round) % 10
      const keys = [`a${from}`, `a${(from + 1 + (caller % 9)) % 10}`, 'n']
      const calledAt = events++
      const seen = await banks[caller % load.clients]!.transaction(async (tx) => {
        const values = (await tx.getMany(keys)).map((value = 0) => value)
        keys.forEach((key, at) => tx.set(key, values[at]! + (at === 0 ? -1 : 1)))
        return values
      })
      history.push({ keys, seen, calledAt, returnedAt: events++ })
    }
    await Promise.all(
      Array.from({ length: load.callers }, async (_, caller) => {
        for (let round = 0; round < load.each; round++) await transfer(caller, round)
      }),
    )
    if (load.callers === 16) expect(transactions()).toBeLessThan(2 * history.length)

    // The key `n` numbers the transfers, and a replay in that order must explain every read.
    const model = new Map([...accounts, 'n'].map((key) => [key, 0]))
    let latestCalledAt = -1
    for (const { keys, seen, calledAt, returnedAt } of history.toSorted((a, b) => a.seen[2]! - b.seen[2]!)) {
      expect(seen).toEqual(keys.map((key) => model.get(key)))
      keys.forEach((key, at) => model.set(key, seen[at]! + (at === 0 ? -1 : 1)))
      latestCalledAt = Math.max(latestCalledAt, calledAt)
      expect(returnedAt).toBeGreaterThan(latestCalledAt)
    }
    expect((await bucket.getMany([...model.keys()])).map((value = 0) => value)).toEqual([...model.values()])
    expect(model.get('n')).toBe(load.callers * load.each)
  })

  test('callers that start at once do not all send a commit', async () => {
    const { bucket, transactions } = await start()
    const sums = await Promise.all(Array.from({ length: 100 }, () => bucket.transaction(add)))
    expect([new Set(sums).size, await bucket.get('n')]).toEqual([100, 100])
    expect(transactions()).toBeLessThan(100)
  })

  test.for(['another client', 'a transaction of theirs'])(
    'transactions that only read a common key run once each again after %s has written it',
    async (writer) => {
      const { bucket, other } = await start()
      const callers = 8
      let [orders, calmOrders] = [0, 0]
      const allRead = Promise.withResolvers<void>()
      const written = allRead.promise.then(() => (writer === 'another client' ? other : bucket).transaction(add))
      // The first runs wait for the write, which must not count as slow.
      ignoreSlowRuns()
      const order = async (key: string): Promise<void> => {
        let runs = 0
        await bucket.transaction(async (tx) => {
          runs++
          const [price = 0, spent = 0] = await tx.getMany(['n', key])
          tx.set(key, spent + price)
          if (++orders === callers) allRead.resolve()
          await (writer === 'another client' ? written : sending.promise)
        })
        calmOrders = runs === 1 ? calmOrders + 1 : 0
      }
      const sending = Promise.withResolvers<void>()
      const { whileWriting } = Lanes.prototype
      vi.spyOn(Lanes.prototype, 'whileWriting').mockImplementation(function (this: Lanes<unknown>, ...args) {
        sending.resolve()
        return whileWriting.apply(this, args)
      })
      const isOver = (): boolean => calmOrders >= 3 * callers || orders > 50 * callers
      await Promise.all(
        Array.from({ length: callers }, async (_, at) => {
          while (!isOver()) await order(`spent/${at}`)
        }),
      )
      await written
      expect(orders).toBeLessThan(50 * callers)
    },
  )

  test('a lone caller runs its function once, also after a conflict of its previous call', async () => {
    const { bucket, other, transactions } = await start()
    await bucket.transaction(firstAndThen((tx) => add(tx).then(() => other.set('n', 10)), add))
    const body = vi.fn(add)
    expect([await bucket.transaction(body), body.mock.calls.length, transactions()]).toEqual([12, 1, 3])
  })
})

describe('in a group', () => {
  test('each function sees the writes before it, and one request commits all', async () => {
    const { bucket, transactions } = await start()
    const increment: Body = (tx) => tx.increment('n', 10)
    const remove: Body = (tx) => tx.delete('n')
    const calls = inLine(bucket, add, increment, add, (tx) => tx.get('n'), remove, add)
    expect(await Promise.all(calls)).toEqual([1, undefined, 12, 12, undefined, 1])
    expect([await bucket.get('n'), transactions()]).toEqual([1, 1])
  })

  test('a function that throws writes nothing, and the others commit', async () => {
    const { bucket, transactions } = await start()
    const [first, thrown, last] = inLine(
      bucket,
      add,
      (tx) => add(tx).then((n) => Promise.reject(new Error(`${n}`))),
      add,
    )
    await expect(thrown).rejects.toThrow('2')
    expect([await first, await last, await bucket.get('n'), transactions()]).toEqual([1, 2, 2, 1])
  })

  test('a function that never returns holds up nobody, and writes nothing', async () => {
    const { bucket } = await start()
    const abort = new AbortController()
    const [first, stuck, last] = inLine(bucket, add, [(tx) => add(tx).then(never), { signal: abort.signal }], add)
    expect([await first, await last, await bucket.get('n')]).toEqual([1, 2, 2])
    abort.abort()
    await expect(stuck).rejects.toMatchObject({ code: 'aborted', outcome: 'not-applied' })
  })

  test('a slow function commits alone after the others, and its runs do not overlap', async () => {
    const { bucket } = await start()
    const release = Promise.withResolvers<void>()
    const slow = vi.fn((tx: Tx) => add(tx).then((sum) => release.promise.then(() => sum)))
    const [first, late, last] = inLine(bucket, add, slow, add)
    expect([await first, await last, slow.mock.calls.length]).toEqual([1, 2, 1])
    release.resolve()
    expect([await late, await bucket.get('n')]).toEqual([3, 3])
  })

  test('a function may wait for other calls on its keys, transactions included', async () => {
    const { bucket } = await start()
    const nesting: Body = async (tx) => [await bucket.get('n'), await bucket.transaction(add), tx.increment('nested')]
    const [, nested] = await Promise.all(inLine(bucket, add, nesting))
    expect([(nested as number[])[1], await bucket.get('nested')]).toEqual([await bucket.get('n'), 1])
  })

  test('a caller that aborts before the send leaves, and the functions after it run again', async () => {
    const { bucket } = await start()
    const abort = new AbortController()
    const leaving: Body = (tx) => (tx.set('n', 100), tx.set('ghost', 1))
    const [first, left, last] = inLine(
      bucket,
      add,
      [leaving, { signal: abort.signal }],
      (tx) => (abort.abort(), add(tx)),
    )
    await expect(left).rejects.toMatchObject({ code: 'aborted', outcome: 'not-applied' })
    expect([await first, await last, await bucket.getMany(['n', 'ghost'])]).toEqual([1, 2, [2, undefined]])
  })

  test('a caller that times out before the send writes nothing', async () => {
    const { bucket } = await start()
    const overdue: Body = (tx) => (tx.set('n', 100), never())
    const [left, last] = inLine(bucket, [overdue, { timeout: '3s' }], add)
    await expect(left).rejects.toMatchObject({ code: 'timeout', outcome: 'not-applied' })
    expect([await last, await bucket.get('n')]).toEqual([1, 1])
  })

  test('a refusal reaches only the caller that caused it, and nobody sees its writes', async () => {
    const { bucket, admin } = await start()
    await admin.bucket('b').set('text', 'no number')
    const [first, refused, last] = inLine(bucket, add, (tx) => (tx.set('n', 100), tx.increment('text')), add)
    await expect(refused).rejects.toMatchObject({ code: 'not-an-integer', outcome: 'not-applied' })
    expect(new Set([await first, await last])).toEqual(new Set([1, 2]))
  })

  test('the limits of a transaction apply to each caller, not to their sum', async () => {
    const { bucket } = await start()
    const wide = (prefix: string, keys: number) => (tx: Tx) => {
      for (let at = 0; at < keys; at++) tx.set(`${prefix}${at}`, at)
      return add(tx)
    }
    const narrower = ['a', 'b', 'c', 'd', 'e'].map((prefix) => wide(prefix, 60))
    const [tooWide, ...others] = inLine(bucket, wide('x', 1000), ...narrower)
    await expect(tooWide).rejects.toMatchObject({ code: 'transaction-too-large', outcome: 'not-applied' })
    expect(new Set(await Promise.all(others))).toEqual(new Set([1, 2, 3, 4, 5]))
  })

  test('calls with one idempotencyKey count once, and leave their record', async () => {
    const { bucket, other } = await start()
    const callers = ['one', 'one', 'two'].map((idempotencyKey): Caller => [add, { idempotencyKey }])
    expect(await Promise.all(inLine(bucket, ...callers))).toEqual([1, 1, 2])
    expect([await other.transaction(add, { idempotencyKey: 'two' }), await bucket.get('n')]).toEqual([2, 2])
  })

  test('keepTtl keeps the expiry that the functions before it have left', async () => {
    const { bucket } = await start()
    const keys = EXPIRING_KEYS
    for (const key of ['set', 'incremented', 'deleted', 'untouched']) await bucket.set(key, 1, { ttl: '1h' })
    const earlier: Body = (tx) => {
      tx.set('set', 2, { ttl: '2h' })
      tx.increment('incremented', 1, { ttl: '3h' })
      tx.delete('deleted')
      tx.increment('created', 1, { ttl: '4h' })
    }
    const keeping: Body = (tx) => keys.forEach((key) => tx.set(key, 7, { keepTtl: true, ttl: '9h' }))
    await Promise.all(inLine(bucket, earlier, keeping))
    const entries = await Promise.all(keys.map((key) => bucket.getEntry(key)))
    const hours = entries.map(({ expiresAt }) => Math.round((Number(expiresAt) - Date.now()) / 3_600_000))
    expect(hours).toEqual([2, 1, 9, 4, 1])
  })

  test('no function sees a value whose expiresAt has passed', async () => {
    const clock = Object.assign(new StoppedClock(), { nowMs: Date.now() })
    const { admin, transactions } = await serve('siblings', await startNode({ clock }))
    const expiring: Body = (tx) => tx.set('n', 100, { expiresAt: Date.now() - 1000 })
    const [first, last] = inLine(await admin.atomic<number>('b'), expiring, add)
    await first
    clock.nowMs += 5
    expect([await last, transactions()]).toEqual([1, 2])
  })

  test('each function decodes with the codec of its own handle', async () => {
    const { bucket, admin } = await start()
    const asText = admin.bucket('b', { codec: { contentType: 'text/plain', encode: String, decode: String } })
    const calls = inLine(bucket, add, [(tx) => tx.get('n'), {}, asText as Bucket<never>])
    expect(await Promise.all(calls)).toEqual([1, '1'])
  })

  test('each function runs in the asynchronous context of its own caller', async () => {
    const { bucket } = await start()
    const storage = new AsyncLocalStorage<number>()
    const contexts = new Set<string>()
    const call = (id: number) => bucket.transaction((tx) => (contexts.add(`${id} in ${storage.getStore()}`), add(tx)))
    await Promise.all(Array.from({ length: 8 }, (_, id) => storage.run(id, call, id)))
    expect(contexts).toEqual(new Set(Array.from({ length: 8 }, (_, id) => `${id} in ${id}`)))
  })

  test('close waits for all members to commit', async () => {
    const { bucket, admin, other } = await start()
    const calls = inLine(bucket, add, add, add)
    await admin.close()
    expect([await other.get('n'), await Promise.all(calls)]).toEqual([3, [1, 2, 3]])
  })
})

describe('after the send', () => {
  const COMMITTED = null

  /** Every read but that of `a-lost` finds 10, and `onCommit` gets the number of each commit's puts. */
  async function stubbed(onCommit: (puts: number) => Answer | typeof COMMITTED) {
    const node = await stubNode(({ method, path, body }) => {
      if (path.includes('/a-lost')) return problem(503, 'quorum-not-met')
      if (method !== 'GET') {
        const { ops } = unpack(body) as { ops: object[] }
        const results = ops.map(() => ({ status: 204, receipt: RECEIPT }))
        return onCommit(ops.filter((op) => 'bytes' in op).length) ?? { status: 200, body: pack({ results }) }
      }
      const found = success(200, 'context', 10, 'linearizable') as Exclude<Answer, string>
      return { ...found, headers: { ...found.headers, etag: '"v1"', 'content-type': 'application/json' } }
    })
    node.settings = { n: 1, conflict: 'atomic' }
    const db = createClient(node.url, { discover: false, batch: false, timeout: '10m' })
    onTestFinished(() => db.close())
    return { db, bucket: db.bucket<number>('b') }
  }

  test('a caller that aborts gets an unknown outcome, and the others get their results', async () => {
    const abort = new AbortController()
    const { bucket } = await stubbed(() => (abort.abort(), COMMITTED))
    const [aborted, last] = inLine(bucket, [add, { signal: abort.signal }], add)
    await expect(aborted).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' })
    expect(await last).toBe(12)
  })

  test('a caller that times out gets an unknown outcome, and close does not wait once all have gone', async () => {
    const abort = new AbortController()
    const { db, bucket } = await stubbed(() => 'hang')
    const [hasty, patient] = inLine(bucket, [add, { timeout: '3s' }], [add, { signal: abort.signal }])
    await expect(hasty).rejects.toMatchObject({ code: 'timeout', outcome: 'unknown' })
    abort.abort()
    await expect(patient).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' })
    await db.close()
  })

  test('an unknown outcome reaches all writers, and a function that threw runs again', async () => {
    const tooOld = problem(503, 'retry-too-old', { outcome: 'unknown' })
    const { bucket } = await stubbed((puts) => (puts > 0 ? tooOld : COMMITTED))
    const writer = vi.fn(add)
    const throwing: Body = async (tx) => Promise.reject(new Error(`saw ${await tx.get('n')}`))
    const [first, thrown, last] = inLine(bucket, writer, throwing, writer)
    for (const call of [first, last]) await expect(call).rejects.toMatchObject({ outcome: 'unknown' })
    await expect(thrown).rejects.toThrow('saw 10')
    expect(writer).toHaveBeenCalledTimes(2)
  })

  test('no result or error comes from a write that has lost to another client', async () => {
    let commits = 0
    const { bucket } = await stubbed(() => (commits++ === 0 ? problem(412, 'precondition-failed') : COMMITTED))
    const lost = firstAndThen(
      (tx) => tx.set('n', 99),
      (tx) => tx.set('other', 1),
    )
    const seen: unknown[] = []
    const refusing: Body = async (tx) => {
      seen.push(await tx.get('n'))
      if (seen.at(-1) === 99) throw new Error('saw the lost write')
    }
    const results = await Promise.all(inLine(bucket, lost, (tx) => tx.get('n'), refusing))
    expect([results, seen]).toEqual([
      [undefined, 10, undefined],
      [99, 10],
    ])
  })

  test('a caller that waits behind a commit without an answer goes on alone', async () => {
    const abort = new AbortController()
    const sent = Promise.withResolvers<void>()
    const { bucket } = await stubbed((puts) => (puts > 1 ? (sent.resolve(), 'hang') : COMMITTED))
    const stuck = inLine(bucket, [add, { signal: abort.signal }], [add, { signal: abort.signal }])
    await sent.promise
    expect(await bucket.transaction(add)).toBe(11)
    abort.abort()
    for (const call of stuck) await expect(call).rejects.toMatchObject({ outcome: 'unknown' })
  })

  test('a group that a node cannot serve dissolves instead of waiting', async () => {
    const commits: number[] = []
    const unavailable = problem(503, 'quorum-not-met', { outcome: 'not-applied' })
    const { bucket } = await stubbed((puts) => (commits.push(puts), puts > 1 ? unavailable : COMMITTED))
    await Promise.all(inLine(bucket, add, add))
    expect(commits).toEqual([2, 0, 1, 1])
  })

  test('no function runs again while no node can tell whether a copy of its refused commit was applied', async () => {
    const { bucket } = await stubbed(() => problem(503, 'quorum-not-met', { outcome: 'not-applied' }))
    const writer = vi.fn(add)
    const calls = inLine(bucket, [writer, { timeout: '3s' }], [writer, { timeout: '3s' }])
    for (const call of calls) await expect(call).rejects.toMatchObject({ outcome: 'unknown' })
    expect(writer).toHaveBeenCalledTimes(2)
  })

  test('a client that may not write learns that nothing was written', async () => {
    const { bucket } = await stubbed(() => problem(403, 'forbidden'))
    for (const call of inLine(bucket, add, add))
      await expect(call).rejects.toMatchObject({ code: 'forbidden', outcome: 'not-applied' })
  })

  test('a group is not sent if it would be decided at an unavailable key of one member', async () => {
    const commits: number[] = []
    const { bucket } = await stubbed((puts) => (commits.push(puts), COMMITTED))
    await Promise.all(inLine(bucket, add, (tx) => tx.set('a-lost', 1)))
    expect(commits).toEqual([1, 1])
  })
})
