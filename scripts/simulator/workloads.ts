// The workloads that a seed can run, by the name of the option that selects them.

import { runAtomicSeed } from './atomic/run.ts'
import { runBucketSeed } from './buckets/run.ts'
import { runDamageSeed } from './damage/run.ts'
import { runDataTypeSeed } from './data-types/run.ts'
import { runOperatorSeed } from './operator/run.ts'
import { type RunOptions, runSeed, type SeedResult } from '../../src/simulator/run.ts'
import { runTransactionSeed } from './transactions/run.ts'

export type Workload = 'ordinary' | 'atomic' | 'data-types' | 'buckets' | 'transactions' | 'operator' | 'damage'

export const WORKLOADS: Readonly<Record<Workload, (seed: number, options?: RunOptions) => Promise<SeedResult>>> = {
  ordinary: runSeed,
  atomic: runAtomicSeed,
  'data-types': runDataTypeSeed,
  buckets: runBucketSeed,
  transactions: runTransactionSeed,
  operator: runOperatorSeed,
  damage: runDamageSeed,
}

export function flagsOf(workload: Workload): readonly string[] {
  return workload === 'ordinary' ? [] : [`--${workload}`]
}
