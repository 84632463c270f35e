// Attempts that need not queue for a key because their check is stale, and attempts that follow each other at an
// anchor.

import { expect, test } from 'vitest'
import { numberedKeyOf } from '../../../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import type { KeyOperation } from '../../../../../src/extensions/atomic/model/operations.ts'
import { wait } from '../../../../../src/simulator/machines/virtual-clock.ts'
import { beginAtomic } from '../atomic/atomic-helpers.ts'
import type { Scenario } from '../scenario.ts'
import { add, begin, intercept, locksOn, put, run, valuesOf } from './transaction-helpers.ts'

const NUMBERED = { idempotencyKey: numberedKeyOf({ client: '0123456789abcdef', number: 1, floor: 1 }) }

/** Writes the key, and returns the check that it is still as written. */
async function written(scenario: Scenario, key: string): Promise<KeyOperation> {
  const outcome = await run(scenario, scenario.r0, [put(key, '1')])
  const { etag } = (outcome as unknown as { results: { etag: string }[] }).results[0]!
  return { op: 'check', key, precondition: { type: 'match', etags: [etag] } }
}

/** Returns what `work` resolves with, and how many entries a node has logged for it. */
async function withWrites<T>({ cluster, r0 }: Scenario, work: () => Promise<T>): Promise<[T, number]> {
  const logged = (): number => r0.node!.components!.storage.status.stats.entries
  await cluster.time.runFor(100)
  const before = logged()
  const outcome = await work()
  await cluster.time.runFor(100)
  return [outcome, logged() - before]
}

test('a stale check of the anchor writes nothing, unless a user has supplied the idempotency key', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const ops = [await written(scenario, 'a'), put('b', '1')]
  await written(scenario, 'a')
  const aborted = { type: 'aborted', index: 0, failure: { type: 'precondition-failed' } }
  const attempt = (options: object) => withWrites(scenario, () => run(scenario, scenario.r1, ops, options))
  expect(await attempt({})).toMatchObject([aborted, 0])
  expect(await attempt(NUMBERED)).toMatchObject([aborted, 0])
  expect(await attempt({ idempotencyKey: 'mine' })).toMatchObject([aborted, 2])
  const reused = await run(scenario, scenario.r1, [put('a', '2')], { idempotencyKey: 'mine' })
  expect(reused.type).toBe('idempotency-mismatch')
})

test('the retry of a commit gets its verdict, although that commit has made its check stale', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const ops = [await written(scenario, 'a'), add('a', 1), add('b', 1)]
  expect(await run(scenario, scenario.r0, ops, NUMBERED)).toMatchObject({ type: 'committed' })
  const retry = await run(scenario, scenario.r1, ops, { ...NUMBERED, retryAgeMs: 50 })
  expect(retry).toMatchObject({ type: 'committed', results: null })
})

test('a stale check of another key does not lock it, and the failure is decided at the anchor', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const ops = [await written(scenario, 'a'), await written(scenario, 'b'), put('a', '2')]
  await written(scenario, 'b')
  const attempt = () => withWrites(scenario, () => run(scenario, scenario.r1, ops, { idempotencyKey: 'mine' }))
  expect(await attempt()).toMatchObject([{ type: 'aborted', index: 1, isReplayed: false }, 2])
  expect(await attempt()).toMatchObject([{ type: 'aborted', index: 1, isReplayed: true }, 0])
  expect([locksOn(scenario, ['a', 'b']), await valuesOf(scenario, scenario.r0, 'a')]).toEqual([0, ['1']])
})

test('a stale check waits for a lock that hides the value, and all that a commit makes stale fail with it', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const stale = await written(scenario, 'a')
  const fresh = await written(scenario, 'a')
  intercept(r0, ({ action }, send) => (action === 'decide' ? wait(cluster.time, 30).then(send) : send()))
  const [outcomes, writes] = await withWrites(scenario, async () => {
    const holder = begin(r0, [put('a', '2')])
    await cluster.time.runFor(20)
    const waiters = [stale, fresh, fresh, fresh].map((check) => begin(r1, [check, put('a', '3')]))
    return cluster.time.runToCompletion(Promise.all([holder, ...waiters]))
  })
  const [{ results }, ...failed] = outcomes as unknown as [{ results: { etag: string }[] }]
  const aborted = { type: 'aborted', failure: { etag: results[0]!.etag } }
  expect([failed, writes]).toMatchObject([[aborted, aborted, aborted, aborted], 2])
})

test('an attempt waits for the release of the one before it at its anchor, instead of starting over', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1 } = scenario
  const ops = [add('a', 1), add('b', 1), add('c', 1)]
  intercept(r0, ({ action }, send) => (action === 'release' ? wait(cluster.time, 120).then(send) : send()))
  const attempts = new Set<string>()
  intercept(r1, ({ lock }, send) => {
    if (lock.owner === r1.name) attempts.add(lock.attempt)
    return send()
  })
  await run(scenario, r0, ops)
  await run(scenario, r1, ops)
  expect([attempts.size, await valuesOf(scenario, r1, 'a', 'b', 'c')]).toEqual([1, ['2', '2', '2']])
})
