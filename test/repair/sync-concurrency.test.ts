// How many partitions are synced concurrently: several while the syncs mostly wait, and one if they would delay
// clients.

import { expect, it, onTestFinished, vi } from 'vitest'
import { RepairThrottle } from '../../src/repair/throttle.ts'
import { A, keyIn, TURNING_CLOCK, version, write } from '../replica/memory-primary.ts'
import { syncingPrimaries } from './syncing-primaries.ts'

const KEYS = 200

interface Round {
  /** The time to merge one record. `wayMs` is the round-trip time of a request. */
  readonly mergeMs: number
  readonly wayMs?: number
  /** Clients keep reading until this many sync requests have been sent. */
  readonly clientsUntil: number
}

/** Runs a round, and returns the number of sync requests in flight at the start of each one. */
async function openQuestions({ mergeMs, wayMs = 300, clientsUntil }: Round): Promise<number[]> {
  let nowMs = 0
  const clock = { ...TURNING_CLOCK, monotonic: () => nowMs }
  const [x, y] = await syncingPrimaries(['x', 'y'], { clock, partitions: 64 })
  for (let i = 0; i < KEYS; i++)
    await x!.receive(keyIn(x!.clusterView, i), write(version({ actor: A, counter: i + 1 }, 'text')))
  const merge = y!.replica.mergeSynced.bind(y!.replica)
  vi.spyOn(y!.replica, 'mergeSynced').mockImplementation((...args) => {
    nowMs += mergeMs
    return merge(...args)
  })
  const counts: number[] = []
  let open = 0
  x!.onRequest = async ({ type }) => {
    if (type !== 'exchange') return
    counts.push(++open)
    if (counts.length < clientsUntil) await y!.replica.localRead(keyIn(y!.clusterView, 0), false)
    await new Promise(setImmediate)
    if (--open === 0) nowMs += wayMs
  }
  expect((await y!.antiEntropy.round('x')).keysMerged).toBe(KEYS)
  return counts
}

const mostInTheEnd = (counts: readonly number[]): number => Math.max(...counts.slice(-6))

it('syncs one partition at a time under client load when there is much to merge', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 50, clientsUntil: Infinity }))).toBe(1)
})

it('syncs three at a time under client load when the syncs mostly wait', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 0.1, clientsUntil: Infinity }))).toBe(3)
})

it('returns to three at a time once the client load ends', async () => {
  const counts = await openQuestions({ mergeMs: 50, clientsUntil: 30 })
  expect(mostInTheEnd(counts.slice(0, 30))).toBe(1)
  expect(mostInTheEnd(counts)).toBe(3)
})

it('stays at one when a reply takes seconds', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 500, wayMs: 3000, clientsUntil: Infinity }))).toBe(1)
})

it('returns to three when only one worker saw the lower limit', async () => {
  const spy = vi
    .spyOn(RepairThrottle.prototype, 'atOnce', 'get')
    .mockReturnValue(3)
    .mockReturnValueOnce(3)
    .mockReturnValueOnce(1)
  onTestFinished(() => spy.mockRestore())
  expect(mostInTheEnd(await openQuestions({ mergeMs: 0, clientsUntil: 0 }))).toBe(3)
})
