// What a scenario is given, and the steps that most scenarios share.

import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import { Cluster, type ClusterOptions } from '../harness/cluster.ts'
import type { Verdict } from './verdict.ts'

export interface ScenarioOptions {
  /** The duration of the load and faults, if the scenario is not limited by `cycles`. */
  readonly seconds: number
  /** The number of faults of each kind, or 0 to inject faults until `seconds` have passed. */
  readonly cycles: number
  /** Whether to run the short form, which takes seconds. */
  readonly short: boolean
  /** A scenario that has a list of crash points tries a random one in this many. By default it tries all. */
  readonly share?: number
  /** For `ageing`: the nodes' `--memory-bytes-max`, if not the default. */
  readonly memoryBytesMax?: string | undefined
  /**
   * The source of all random choices; each user takes its own fork. A seed repeats the choices, but not the timing of
   * the processes.
   */
  readonly random: SeededRandom
  readonly verdict: Verdict
  readonly printStatus: (line: string) => void
}

export type Scenario = (options: ScenarioOptions) => Promise<void>

/** Starts a cluster, by default of five nodes. The short form has few partitions, so that its light load fills them. */
export async function startNodes(
  { short, printStatus }: ScenarioOptions,
  options: ClusterOptions = {},
): Promise<Cluster> {
  const args = ['--log-level', 'warn', ...(short ? ['--partitions', '32'] : []), ...(options.args ?? [])]
  const cluster = await Cluster.start({ ...options, args })
  printStatus(`the cluster is ready; data and logs in ${cluster.folder}`)
  return cluster
}

/** Counts from 0, for `cycles` rounds or else for `seconds`. There is at least one round. */
export function* rounds({ cycles, seconds, printStatus }: ScenarioOptions): Generator<number> {
  const endsAt = performance.now() + seconds * 1000
  let round = 0
  do {
    yield round++
    if (round % 10 === 0) printStatus(`${round} rounds are done`)
  } while (cycles > 0 ? round < cycles : performance.now() < endsAt)
}

export function between(random: SeededRandom, [least, most]: readonly [number, number]): number {
  return least + random.next() * (most - least)
}

export function scratchFolder(): Disposable & { readonly path: string } {
  return mkdtempDisposableSync(join(tmpdir(), 'quorate-disks-'))
}
