// Runs many seeds in worker processes and reports progress. Results are sorted by seed, so the report does not depend
// on the order in which workers finish.

import { counted } from '../../src/tools/command/text.ts'
import { SIMULATE } from '../../src/simulator/reports/describe.ts'
import { Report } from '../simulator/reports/report.ts'
import type { SeedResult } from '../../src/simulator/run.ts'
import { flagsOf, type Workload } from '../simulator/workloads.ts'
import { MUTANT_FLAGS } from '../mutants/mutant.ts'
import { seedPool, type SeedTask, type TimedResult } from './seed-worker.ts'
import { inParallel } from '../support/worker-pool.ts'

export interface ManyOptions {
  readonly jobs: number
  /** Other seeds are skipped. */
  readonly isWanted: (seed: number) => boolean
  /**
   * Stops after the first seed that violates one of these guarantees, or any guarantee for `any`. Null runs all seeds.
   */
  readonly stopAt: ReadonlySet<string> | 'any' | null
  readonly json: boolean
  /** Runs each seed twice, the second time without checkers, and compares the hashes. */
  readonly verify: boolean
  readonly workload: Workload
}

/** Seeds starting at `from`, until `count` seeds have run or `simulatedMs` have been simulated. */
export interface SeedRange {
  readonly from: number
  readonly count: number
  readonly simulatedMs: number
}

const PROGRESS_EVERY_MS = 10_000

class SeedRuns {
  readonly #range: SeedRange
  readonly #options: ManyOptions
  readonly #results = new Map<number, SeedResult>()
  /** The hashes of seeds that are waiting for their second run. */
  readonly #hashes = new Map<number, string>()
  readonly #begun = performance.now()
  #simulatedMs = 0
  #operations = 0
  #faults = 0
  #events = 0
  #cpuMs = 0
  #bad = 0
  #unlike = 0
  #isStopped = false
  #reportedAt = 0

  constructor(range: SeedRange, options: ManyOptions) {
    this.#range = range
    this.#options = options
  }

  get isGood(): boolean {
    return this.#bad === 0 && this.#unlike === 0
  }

  *tasks(): Generator<SeedTask> {
    const { from, count, simulatedMs } = this.#range
    const { workload, isWanted, verify } = this.#options
    for (let seed = from; seed < from + count && this.#simulatedMs < simulatedMs && !this.#isStopped; seed++) {
      if (!isWanted(seed)) continue
      yield { seed, workload }
      if (verify) yield { seed, workload, isUnwatched: true }
    }
  }

  take(task: SeedTask, { result, cpuMs }: TimedResult): void {
    this.#cpuMs += cpuMs
    this.#events += result.events
    if (this.#options.verify) this.#compare(result)
    if (!task.isUnwatched) this.#count(result)
    this.#progress()
  }

  #compare({ seed, hash }: SeedResult): void {
    const other = this.#hashes.get(seed)
    if (other === undefined) return void this.#hashes.set(seed, hash)
    this.#hashes.delete(seed)
    if (other === hash) return
    this.#unlike++
    process.stdout.write(`seed ${seed} gave two histories: ${other} and ${hash}\n`)
  }

  #count(result: SeedResult): void {
    this.#results.set(result.seed, result)
    this.#simulatedMs += result.simulatedMs
    this.#operations += result.operationCount
    this.#faults += result.faultCount
    if (result.violations.length > 0) this.#bad++
    const { stopAt } = this.#options
    this.#isStopped ||= result.violations.some(({ guarantee }) => stopAt === 'any' || stopAt?.has(guarantee))
    if (this.#options.json) process.stdout.write(`${JSON.stringify(result)}\n`)
    else
      for (const { guarantee, at, what } of result.violations.slice(0, 3))
        process.stdout.write(`seed ${result.seed}: ${guarantee} violated at ${at.toFixed(1)} ms: ${what}\n`)
  }

  #progress(): void {
    if (this.#options.json) return
    const now = performance.now()
    if (!process.stderr.isTTY && now - this.#reportedAt < PROGRESS_EVERY_MS) return
    this.#reportedAt = now
    const line = `${counted(this.#results.size, 'seed')}, ${hours(this.#simulatedMs)}, ${whole(this.#operations)} operations, ${whole(this.#faults)} faults, ${this.#bad === 0 ? 'no violation' : `${this.#bad} with violations`}, ${((now - this.#begun) / 60_000).toFixed(1)} min`
    process.stderr.write(process.stderr.isTTY ? `\r\x1b[K${line}` : `${line}\n`)
  }

  end(): void {
    if (this.#options.json || this.#results.size === 0) return
    if (process.stderr.isTTY) process.stderr.write('\n')
    const results = [...this.#results.values()].sort((a, b) => a.seed - b.seed)
    process.stdout.write(new Report(results, commandOf(this.#options.workload)).text)
    const wallMinutes = (performance.now() - this.#begun) / 60_000
    const repeated = this.#options.verify
      ? `; each seed ran twice, the second time without checkers, ${this.#unlike} gave two histories`
      : ''
    process.stdout.write(
      `${hours(this.#simulatedMs)} in ${wallMinutes.toFixed(1)} minutes (${hours((20 * this.#simulatedMs) / wallMinutes)} in 20), ${whole(this.#events / (this.#cpuMs / 1000))} events per CPU-second${repeated}\n`,
    )
  }
}

/** The prefix of replay commands. */
export function commandOf(workload: Workload): string {
  return [SIMULATE, ...MUTANT_FLAGS, ...flagsOf(workload)].join(' ')
}

function hours(simulatedMs: number): string {
  return `${(simulatedMs / 3_600_000).toFixed(2)} simulated hours`
}

function whole(value: number): string {
  return Math.round(value).toLocaleString('en')
}

/** Resolves with whether no guarantee was violated and no seed gave two histories. */
export async function runMany(range: SeedRange, options: ManyOptions): Promise<boolean> {
  const runs = new SeedRuns(range, options)
  // On Ctrl-C, report the results so far.
  process.once('SIGINT', () => {
    runs.end()
    process.exit(130)
  })
  await using pool = seedPool(options)
  await inParallel(options.jobs, runs.tasks(), async (task) => runs.take(task, await pool.run(task)))
  runs.end()
  return runs.isGood
}
