// A transaction of over 256 keys needs few rounds, also beside rivals and expiries.

import { expect, test } from 'vitest'
import type { Locking } from '../../../../../src/extensions/atomic/model/lock.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginAtomic } from '../atomic/atomic-helpers.ts'
import { MIB } from '../scenario.ts'
import { add, begin, get, intercept, put, run, valuesOf } from './transaction-helpers.ts'

const KEYS = Array.from({ length: 300 }, (_, at) => `k${1000 + at}`)
const GETS = KEYS.map(get)
const ADDS = KEYS.map((key) => add(key, 1))
const COMMITTED = { type: 'committed' }
const latencyOf = (ms: number) => ({ minMs: ms, meanMs: 1.1 * ms, bytesPerMs: 125_000 })

/** The commands with this action that the hosts send from now on. */
function watch(hosts: readonly Host[], action: Locking['action']): readonly Locking[] {
  const sent: Locking[] = []
  for (const host of hosts)
    intercept(host, (locking, send) => {
      if (locking.action === action) sent.push(locking)
      return send()
    })
  return sent
}

test('small values are locked and read in time over slow links, however large a value may be', async () => {
  const scenario = await beginAtomic({ nodes: 5, latency: latencyOf(50) })
  const options = { valueBytesMax: 16 * MIB }
  expect(await run(scenario, scenario.r0, ADDS, options)).toMatchObject(COMMITTED)
  expect(await run(scenario, scenario.r0, GETS, options)).toMatchObject(COMMITTED)
})

test.for([
  [300, 3],
  [1000, 4],
] as const)('on three nodes, %i small values commit in %i round trips', async ([length, roundTrips]) => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0 } = scenario
  let unanswered = 0
  let rounds = 0
  intercept(r0, ({ action }, send) => {
    if (action === 'release') return send()
    if (unanswered++ === 0) rounds++
    return send().finally(() => unanswered--)
  })
  const puts = Array.from({ length }, (_, at) => put(`k${at}`, 'v'))
  expect(await run(scenario, r0, puts)).toMatchObject(COMMITTED)
  expect(rounds).toBe(roundTrips)
})

test('rivals with different anchors all commit', async () => {
  const scenario = await beginAtomic({ nodes: 3, latency: latencyOf(10) })
  const { cluster, r0 } = scenario
  const rivals = cluster.hosts.map((host, at) => begin(host, [add(`a${at}`, 1), ...ADDS]))
  expect(await cluster.time.runToCompletion(Promise.all(rivals))).toMatchObject(rivals.map(() => COMMITTED))
  expect(await valuesOf(scenario, r0, 'k1000', 'k1299')).toEqual(['3', '3'])
})

test('it commits beside small transactions that keep locking its keys, and so do they', async () => {
  const scenario = await beginAtomic({ nodes: 3, latency: latencyOf(10) })
  const { cluster, r0, r1 } = scenario
  const wide = { isOver: false }
  const transfer = async (start: number): Promise<void> => {
    for (let at = start; !wide.isOver; at += 37) {
      const ops = [add(KEYS[at % KEYS.length]!, 1), add(KEYS[(7 * at + 1) % KEYS.length]!, -1)]
      expect(await begin(r1, ops)).toMatchObject(COMMITTED)
    }
  }
  const transfers = Promise.all([0, 80, 160, 240].map(transfer))
  const outcome = await run(scenario, r0, ADDS)
  wide.isOver = true
  await cluster.time.runToCompletion(transfers)
  expect(outcome).toMatchObject(COMMITTED)
})

test('a read writes the expiries that it finds, and takes no lock', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0 } = scenario
  const expires = (at: number): boolean => at % 50 === 7
  const puts = KEYS.map((key, at) => put(key, 'v', expires(at) ? { ttlMs: 1000 } : {}))
  await run(scenario, r0, puts)
  await cluster.time.runFor(1100)
  const locks = watch([r0], 'lock')
  const results = KEYS.map((_, at) => ({ type: expires(at) ? 'not-found' : 'found' }))
  expect(await run(scenario, r0, GETS)).toMatchObject({ results })
  expect(locks).toEqual([])
})

test('the readers that meet its abandoned locks do not each fetch its record', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { cluster, r0, r1, r2 } = scenario
  intercept(r0, ({ action }, send) => (action === 'release' ? new Promise(() => {}) : send()))
  await run(scenario, r0, ADDS)
  await scenario.kill(r0)
  const resolves = watch([r1, r2], 'resolve')
  const reads = await cluster.time.runToCompletion(Promise.all(GETS.map((one) => begin(r1, [one]))))
  expect(reads).toMatchObject(KEYS.map(() => ({ results: [{ type: 'found' }] })))
  expect(resolves.length).toBeLessThan(KEYS.length / 4)
})
