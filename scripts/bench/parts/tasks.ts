// Task generators for the benchmarks: loading keys, visiting each key, spot checks and churn. A generator returns null
// when it is done.

import { ABSENT, type Task } from './dialects.ts'
import { mix32, scattered } from './key-space.ts'

type Next = () => Task | null

/** Creates the keys from `from` up to, but not including, `to`. */
export function loading(from: number, to: number, ttlSeconds: number | null): Next {
  let index = from
  return () => (index < to ? { kind: 'put', index: index++, version: 1, ttlSeconds, creates: true } : null)
}

/** Visits each key once in scattered order. Keys for which `taskOf` returns null are skipped. */
export function each(count: number, taskOf: (index: number) => Task | null): Next {
  let i = 0
  return () => {
    while (i < count) {
      const task = taskOf(scattered(i++, count))
      if (task !== null) return task
    }
    return null
  }
}

export function reading(index: number, version: number): Task {
  return { kind: 'get', index, version, ttlSeconds: null, creates: false }
}

/** Reads `times` random keys. `versionOf` gives the version that each must have. */
export function spotChecks(times: number, count: number, versionOf: (index: number) => number): Next {
  let done = 0
  return () => {
    if (done++ >= times) return null
    const index = Math.floor(Math.random() * count)
    return reading(index, versionOf(index))
  }
}

/** What churn does to a key: 30 % are overwritten, 10 % deleted, 10 % expire, and 50 % are kept. */
export type Fate = 'overwritten' | 'deleted' | 'expired' | 'kept'

export function fateOf(index: number): Fate {
  const of100 = mix32(index ^ 0x0f0f_1234) % 100
  if (of100 < 30) return 'overwritten'
  if (of100 < 40) return 'deleted'
  return of100 < 50 ? 'expired' : 'kept'
}

/** The version that a read must find after churn. */
export function versionAfterChurn(index: number): number {
  const fate = fateOf(index)
  if (fate === 'kept') return 1
  return fate === 'overwritten' ? 2 : ABSENT
}
