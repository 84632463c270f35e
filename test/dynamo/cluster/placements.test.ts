// The placement for a new replication factor is computed between other work, however long the history of layouts is.

import { afterEach, expect, test, vi } from 'vitest'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { Rebalance } from '../../../src/core/ring/rebalance.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { Placements } from '../../../src/dynamo/cluster/placements.ts'
import { QuorateError } from '../../../src/errors.ts'
import { fakePeers } from '../link/fake-peers.ts'

const LAYOUTS = 60

afterEach(() => void vi.restoreAllMocks())

/** Each layout takes 10 ms on this clock. `zone` makes a history that no other test has cached. */
function begin(zone: string) {
  const history = Array.from({ length: LAYOUTS }, (_, at) => ({
    ringMembers: ['a', 'b', 'c'].map((name, index) => ({ name, zone, weight: at % 3 === index ? 2 : 1 })),
  }))
  const ring = new Ring(history, 16)
  const steps = vi.spyOn(Rebalance.prototype, 'from')
  const after = vi.fn((_ms: number, callback: () => void) => {
    const immediate = setImmediate(callback)
    return { cancel: () => clearImmediate(immediate) }
  })
  const stop = new AbortController()
  const keepPlacements = vi.fn()
  const placements = new Placements({
    clock: { now: () => 0, monotonic: () => 10 * steps.mock.calls.length, after },
    peers: fakePeers(() => Promise.reject(new QuorateError('timeout', 'no answer'))),
    membership: { ring, params: { clusterName: 'c', partitions: 16, defaults: '{}' }, keepPlacements },
    inUse: () => [],
    signal: stop.signal,
    budgetMs: 1000,
  })
  return { ring, steps, after, stop, keepPlacements, placements }
}

test.each([null, 'a silent member'])(
  'callers share one replay that pauses after each layout (source: %s)',
  async (source) => {
    const { ring, steps, after, keepPlacements, placements } = begin(`replay from ${source}`)
    const lookUp = () => placements.whenReady([2], source, () => ring.primaries(partitionId(0, 2)).length)
    expect(await Promise.all([lookUp(), lookUp()])).toEqual([2, 2])
    expect(steps).toHaveBeenCalledTimes(LAYOUTS)
    expect(after).toHaveBeenCalledTimes(LAYOUTS)
    expect(keepPlacements.mock.calls).toEqual([[[2]]])
    expect(placements.encode()).toEqual([ring.placement(2)])
  },
)

test('a replay ends when the node stops', async () => {
  const { steps, stop, placements } = begin('stopped')
  const ready = placements.whenReady([2], null, () => {})
  stop.abort()
  await expect(ready).rejects.toThrow('stopping')
  expect(steps).toHaveBeenCalledTimes(1)
})

test('nothing is prepared for a partition id without replicas', () => {
  expect(begin('none').placements.prepareFor([partitionId(1, 0)], 'b')).toBeNull()
})
