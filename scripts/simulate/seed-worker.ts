// Runs seeds in the worker pool.

import type { RunOptions, SeedResult } from '../../src/simulator/run.ts'
import { type Workload, WORKLOADS } from '../simulator/workloads.ts'
import { type PoolOptions, WorkerPool } from '../support/worker-pool.ts'

export interface SeedTask extends Pick<RunOptions, 'isUnwatched' | 'stopAt'> {
  readonly seed: number
  readonly workload: Workload
}

export interface TimedResult {
  readonly result: SeedResult
  /** User and system CPU time across all threads of the worker. */
  readonly cpuMs: number
}

export type SeedPool = WorkerPool<SeedTask, TimedResult>

export function seedPool(options: PoolOptions): SeedPool {
  return new WorkerPool(import.meta.url, runSeedTask, options)
}

export async function runSeedTask(task: SeedTask): Promise<TimedResult> {
  const before = process.cpuUsage()
  const result = await WORKLOADS[task.workload](task.seed, task)
  const { user, system } = process.cpuUsage(before)
  return { result, cpuMs: (user + system) / 1000 }
}
