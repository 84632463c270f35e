// A running store under test, and the workload that every store gets.

import type { NodeProcess } from '../../torture/node-process.ts'
import { type Caller, checked, drive, type RunResult } from '../parts/driver.ts'
import { loading } from '../parts/tasks.ts'
import { Versions } from '../parts/versions.ts'
import type { Operation, Scenario } from './rows.ts'

export interface Store {
  /** All server processes. */
  readonly pids: readonly number[]
  /** The same processes if they are Quorate's, which have the probe; otherwise none. */
  readonly nodes: readonly NodeProcess[]
  run(operation: Operation, seconds: number, ratePerSecond?: number): Promise<RunResult>
  /** The traffic so far between clients and servers, and between the servers. It is NaN where it is not known. */
  clientBytes(): number
  peerBytes(): Promise<number>
}

/** Writes every key of the scenario once. The store's runs then use random keys. */
export async function loadedStore(
  pids: readonly number[],
  callers: readonly Caller[],
  scenario: Scenario,
): Promise<Store> {
  const { keys, ttlSeconds = null, operations } = scenario
  if (keys > 0 && !operations.includes('increment'))
    checked('loading the keys', await drive(callers, loading(0, keys, ttlSeconds)))
  const versions = new Versions(keys, ttlSeconds)
  return {
    pids,
    nodes: [],
    run(operation, seconds, ratePerSecond) {
      if (operation === 'import') throw new Error('only Quorate can import')
      const endAt = performance.now() + seconds * 1000
      let taken = 0
      // A run at a constant rate sends all that was due, however late, so that a stall shows in its latency.
      const isOver = (): boolean => (ratePerSecond ? taken++ >= ratePerSecond * seconds : performance.now() >= endAt)
      return drive(callers, () => (isOver() ? null : versions.take(operation)), {
        ratePerSecond,
        onJudged: versions.done,
      })
    },
    clientBytes: () => callers.reduce((sum, { bytes = Number.NaN }) => sum + bytes, 0),
    peerBytes: () => Promise.resolve(Number.NaN),
  }
}
