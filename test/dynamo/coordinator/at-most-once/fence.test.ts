// What nodes do with the first attempt and the retries of a fenced write.

import { describe, expect, test } from 'vitest'
import { msFromHybrid } from '../../../../src/core/causality/hybrid-clock.ts'
import type { Fence } from '../../../../src/core/at-most-once/fence.ts'
import type { PutOptions } from '../../../../src/dynamo/coordinator/operations.ts'
import { invariant } from '../../../../src/errors.ts'
import { SimulatedCluster } from '../../../../src/simulator/simulated-cluster.ts'

const KEY = { bucket: 'b', key: 'k', timeoutMs: 1000 }

/** The fence of the next attempt. */
const retryOf = ({ untilMs, id }: Fence): Fence => ({ afterMs: untilMs, untilMs: untilMs + 60_000, id })

async function clusterOf(conflict: 'siblings' | 'lww' | 'atomic' | 'counter') {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 4 })
  cluster.startAll()
  await cluster.untilServing()
  const node = cluster.hosts[0]!.node!
  const run = <T>(work: Promise<T>): Promise<T> => cluster.time.runToCompletion(work)
  await run(node.putBucket(KEY.bucket, { conflict }))
  let fences = 0
  const get = () => run(node.coordinator.get({ ...KEY, r: 'all' }))
  return {
    wait: (ms: number) => cluster.time.runFor(ms),
    stepClocks: (ms: number) => cluster.stepAllClocks(ms),
    fenceIn: (ms: number): Fence => ({
      afterMs: 0,
      untilMs: Math.floor(node.nowMs() + ms),
      id: String(++fences).padStart(16, '0'),
    }),
    put: (text: string, options: Partial<PutOptions> = {}) => {
      const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
      return run(node.coordinator.put({ ...KEY, content, ...options }))
    },
    remove: (options: Partial<PutOptions> = {}) => run(node.coordinator.delete({ ...KEY, ...options })),
    get,
    values: async (): Promise<string[]> => {
      const found = await get()
      return found.type === 'found' ? found.versions.map(({ content }) => String(Buffer.from(content!.bytes))) : []
    },
    records: () => cluster.hosts.map(({ node }) => node!.lifecycle.requireComponents().storage.memtable.totalKeys),
  }
}

describe.for(['siblings', 'lww'] as const)('in %s', (conflict) => {
  test('an attempt is refused before and after its fence', async () => {
    const { put, remove, fenceIn, values } = await clusterOf(conflict)
    await put('old')
    const nowMs = expect.any(Number) as unknown
    const refusal = { type: 'outside-fence', outcome: 'not-applied', isKeyAhead: false, nowMs }
    for (const options of [fenceIn(-1), retryOf(fenceIn(5000)), retryOf(fenceIn(-60_001))].map((fence) => ({
      fence,
    }))) {
      expect(await put('new', { ...options, context: 'latest' })).toMatchObject(refusal)
      expect(await remove(options)).toMatchObject(refusal)
    }
    expect(await values()).toEqual(['old'])
  })

  test('a key with a timestamp in the future says so, and takes a fence without an end', async () => {
    const { put, remove, fenceIn, stepClocks, wait, values } = await clusterOf(conflict)
    for (const stepMs of [600_000, -600_000]) {
      stepClocks(stepMs)
      await wait(5000)
      if (stepMs > 0) await put('old')
    }
    const options = { fence: fenceIn(150), ...(conflict === 'siblings' && { context: 'latest' as const }) }
    for (const outcome of [await put('new', options), await remove(options)])
      expect(outcome).toMatchObject({ type: 'outside-fence', isKeyAhead: true })
    await put('new', { ...options, fence: { ...options.fence, untilMs: 999_999_999_999_999 } })
    expect(await values()).toEqual(['new'])
  })

  test('a first attempt reports whether it has created the key', async () => {
    const { put, fenceIn } = await clusterOf(conflict)
    for (const created of [true, false])
      expect(await put('value', { fence: fenceIn(1000), context: 'latest' })).toMatchObject({ created })
  })

  test('a retried delete leaves a tombstone after the first attempt, although it finds nothing', async () => {
    const { remove, fenceIn, get } = await clusterOf(conflict)
    const fence = fenceIn(-1)
    expect(await remove({ fence: retryOf(fence) })).toMatchObject({ type: 'deleted', receipt: { superseded: 0 } })
    const found = await get()
    invariant(found.type === 'not-found' && found.context !== null, 'the key has a tombstone')
    expect(msFromHybrid(found.context.timestamp)).toBeGreaterThan(fence.untilMs)
  })

  test('writes that are not retried leave nothing once they are replaced, deleted or expired', async () => {
    const { put, remove, fenceIn, get, wait, records } = await clusterOf(conflict)
    const first = () => ({ fence: fenceIn(1000), context: 'latest' as const })
    for (const text of ['a', 'b', 'c']) await put(text, first())
    expect(await get()).toMatchObject({ type: 'found', context: { tokenTombstones: [] } })
    await remove(first())
    await put('brief', { ...first(), key: 'other', ttlMs: 1000 })
    expect(records()).toEqual([2, 2, 2])
    await wait(120_000)
    expect(records()).toEqual([0, 0, 0])
  })
})

test('in siblings, the attempts of a write show as one, and a write that has seen only the retry replaces both', async () => {
  const { put, fenceIn, wait, values } = await clusterOf('siblings')
  const fence = fenceIn(500)
  await put('value', { fence })
  await wait(1000)
  const retry = await put('value', { fence: retryOf(fence) })
  invariant(retry.type === 'stored', 'the retry is stored')
  expect(await values()).toEqual(['value'])
  expect(await put('value', { fence: retryOf(fence) })).toMatchObject({ version: retry.version })
  await put('later', { context: retry.context })
  expect(await values()).toEqual(['later'])
})

test.for(['atomic', 'counter'] as const)('a %s bucket refuses an attempt that relies on a fence', async (conflict) => {
  const { remove, fenceIn } = await clusterOf(conflict)
  const refusal = await remove({ hedgeGeneration: 0, fence: fenceIn(1000) })
  expect(refusal.type).toBe('hedge-refused')
  expect(refusal).not.toHaveProperty('generation')
})
