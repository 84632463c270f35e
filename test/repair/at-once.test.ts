// How many partitions are exchanged side by side: several where that only fills waits, one where clients would wait behind them.

import { expect, it, onTestFinished, vi } from 'vitest'
import { RepairThrottle } from '../../src/repair/throttle.ts'
import { A, keyIn, TURNING_CLOCK, version, write } from '../replica/memory-primary.ts'
import { syncingPrimaries } from './syncing-primaries.ts'

const KEYS = 200

interface Round {
  /** For each record, and for each question. */
  readonly mergeMs: number
  readonly wayMs?: number
  /** Clients ask until so many questions have been put. */
  readonly clientsUntil: number
}

/** For each question of a round, how many were open with it. */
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

it('is one beside clients where there is much to merge', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 50, clientsUntil: Infinity }))).toBe(1)
})

it('is three beside clients where nearly all is waiting', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 0.1, clientsUntil: Infinity }))).toBe(3)
})

it('is three again once clients have gone', async () => {
  const counts = await openQuestions({ mergeMs: 50, clientsUntil: 30 })
  expect(mostInTheEnd(counts.slice(0, 30))).toBe(1)
  expect(mostInTheEnd(counts)).toBe(3)
})

it('stays one where an answer takes seconds', async () => {
  expect(mostInTheEnd(await openQuestions({ mergeMs: 500, wayMs: 3000, clientsUntil: Infinity }))).toBe(1)
})

it('is three again where only one of them saw that it should be less', async () => {
  const spy = vi
    .spyOn(RepairThrottle.prototype, 'atOnce', 'get')
    .mockReturnValue(3)
    .mockReturnValueOnce(3)
    .mockReturnValueOnce(1)
  onTestFinished(() => spy.mockRestore())
  expect(mostInTheEnd(await openQuestions({ mergeMs: 0, clientsUntil: 0 }))).toBe(3)
})
