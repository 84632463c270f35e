// A running store under test, and the workload that every store gets.

import type { Task } from '../../harness/load/dialects.ts'
import { type Caller, checked, drive, type RunResult } from '../../harness/load/driver.ts'
import { loading } from '../../harness/load/tasks.ts'
import { Versions } from '../../harness/load/versions.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { Operation, Scenario } from './rows.ts'

export interface Store {
  /** All server processes. */
  readonly pids: readonly number[]
  /** The same processes if they are Quorate's, which have the probe; otherwise none. */
  readonly nodes: readonly NodeProcess[]
  run(operation: Operation, seconds: number, ratePerSecond?: number): Promise<RunResult>
  /** How many operations of this kind the servers have run, which tells how far V8 has optimized them. */
  served(operation: Operation): number
  /** The traffic so far between clients and servers, and between the servers. It is NaN where it is not known. */
  clientBytes(): number
  peerBytes(): Promise<number>
}

/**
 * Writes every key of the scenario once. The store's runs then use random keys. Stores that share servers also share
 * `served`, the number of operations on each code path.
 */
export async function loadedStore(
  pids: readonly number[],
  callers: readonly Caller[],
  scenario: Scenario,
  served: Map<string, number> = new Map(),
): Promise<Store> {
  const { keys, ttlSeconds = null, operations, via, isSpread, bucket } = scenario
  const pathOf = (operation: Operation): string => `${via} ${isSpread} ${bucket.conflict === 'atomic'} ${operation}`
  const counted = (operation: Operation, result: RunResult): RunResult => {
    served.set(pathOf(operation), (served.get(pathOf(operation)) ?? 0) + result.operations)
    return result
  }
  if (keys > 0 && !operations.includes('increment'))
    counted('put', checked('loading the keys', await drive(callers, loading(0, keys, ttlSeconds))))
  const versions = new Versions(keys, ttlSeconds)
  return {
    pids,
    nodes: [],
    async run(operation, seconds, ratePerSecond) {
      if (operation === 'import') throw new Error('only Quorate can import')
      const endAt = performance.now() + seconds * 1000
      let taken = 0
      // A run at a constant rate sends all that was due, however late, so that a stall shows in its latency.
      const isOver = (): boolean => (ratePerSecond ? taken++ >= ratePerSecond * seconds : performance.now() >= endAt)
      const next = (): Task | null => (isOver() ? null : versions.take(operation))
      const callsPerSecond = ratePerSecond && ratePerSecond / scenario.depth
      return counted(operation, await drive(callers, next, { ratePerSecond: callsPerSecond, onJudged: versions.done }))
    },
    served: (operation) => served.get(pathOf(operation)) ?? 0,
    clientBytes: () => callers.reduce((sum, { bytes = Number.NaN }) => sum + bytes, 0),
    peerBytes: () => Promise.resolve(Number.NaN),
  }
}
