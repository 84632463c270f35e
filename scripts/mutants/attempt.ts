// One attempt to catch a mutant, in a worker: a seed of the simulator, or a schedule of a partition property.

import type { SeedResult } from '../../src/simulator/run.ts'
import { WORKLOADS } from '../simulator/workloads.ts'
import { scheduleAt } from '../../test/partitions/check.ts'
import { PROPERTIES } from '../../test/partitions/properties.ts'
import { simulate } from '../../test/partitions/simulated.ts'
import type { SeedTask } from '../simulate/seed-worker.ts'
import { type PoolOptions, WorkerPool } from '../support/worker-pool.ts'

export interface Attempt extends SeedTask {
  /** With a property, `seed` counts the schedules that `npm run test:partitions` plays for it, from 1. */
  readonly property?: string | undefined
}

type Outcome = Pick<SeedResult, 'violations' | 'simulatedMs'>

export function attemptPool(options: PoolOptions): WorkerPool<Attempt, Outcome> {
  return new WorkerPool(import.meta.url, runAttempt, options)
}

export async function runAttempt(attempt: Attempt): Promise<Outcome> {
  if (attempt.property === undefined) return WORKLOADS[attempt.workload](attempt.seed, attempt)
  const property = PROPERTIES.find(({ name }) => name === attempt.property)
  const schedule = property && (await scheduleAt(property, 1, String(attempt.seed - 1)))
  if (!schedule) throw new RangeError(`the property ${attempt.property} has no schedule ${attempt.seed}`)
  return simulate(property, schedule)
}
