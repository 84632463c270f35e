// Searches for a seed that catches one mutant. The seed must violate a guarantee that the mutant breaks, and must pass
// without the mutant. A mutant that fails to load, ends its worker or hangs is not caught.

import { atomicPlanOf } from '../simulator/atomic/plan.ts'
import { bucketPlanOf } from '../simulator/buckets/plan.ts'
import { damagePlanOf } from '../simulator/damage/plan.ts'
import { dataTypePlanOf } from '../simulator/data-types/plan.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { operatorPlanOf } from '../simulator/operator/plan.ts'
import { transactionPlanOf } from '../simulator/transactions/plan.ts'
import type { Workload } from '../simulator/workloads.ts'
import { type Attempt, attemptPool } from './attempt.ts'
import { type Mutant, mutantEnvironment, workloadOf } from './mutant.ts'

const SEED_MS_MAX = 300_000
const PLANS = {
  ordinary: planOf,
  atomic: atomicPlanOf,
  'data-types': dataTypePlanOf,
  damage: damagePlanOf,
  buckets: bucketPlanOf,
  transactions: transactionPlanOf,
  operator: operatorPlanOf,
}

export interface SearchOptions {
  /** The seeds to try, in this order. */
  readonly seeds: readonly number[]
  /** Searches the schedules of this partition property instead of the seeds of a workload. */
  readonly property?: string | undefined
  readonly passesUnmutated: (task: Attempt) => Promise<boolean>
  readonly onVerdict: (verdict: Verdict) => void
}

export interface Verdict {
  readonly isCaught: boolean
  readonly text: string
  /** The simulated time of all seeds that were tried, up to the violation. */
  readonly simulatedMinutes: number
}

export class Search {
  readonly #mutant: Mutant
  readonly #options: SearchOptions
  readonly #broken: readonly string[]
  readonly #workload: Workload
  readonly #seeds: IteratorObject<number>
  readonly #decided = new AbortController()
  /** What happened in seeds that failed without catching the mutant. */
  readonly #remarks = new Set<string>()
  #jobs = 0
  #tried = 0
  #simulatedMs = 0
  #startedAt: number | null = null

  constructor(mutant: Mutant, options: SearchOptions) {
    this.#mutant = mutant
    this.#options = options
    const { seeds, property } = options
    this.#broken = mutant.guarantee.split(', ')
    this.#workload = workloadOf(mutant)
    const { needs = () => true } = mutant
    const mayCatch = (seed: number): boolean =>
      this.#broken.some((one) => isChecked(one, seed)) && needs(PLANS[this.#workload](seed))
    this.#seeds = property === undefined ? seeds.values().filter(mayCatch) : seeds.values()
  }

  /** Tries seeds in a new worker until there is a verdict or no seed is left. Concurrent calls share the seeds. */
  async work(): Promise<void> {
    if (this.#decided.signal.aborted) return
    this.#startedAt ??= performance.now()
    this.#jobs++
    try {
      await this.#trySeeds()
    } catch (error) {
      this.#decide(false, `NOT RUN: ${error instanceof Error ? error.message : String(error)}`)
    }
    if (--this.#jobs === 0) this.#decide(false, 'NOT CAUGHT')
  }

  async #trySeeds(): Promise<void> {
    await using pool = attemptPool({ jobs: 1, env: mutantEnvironment(this.#mutant) })
    const [stopAt = ''] = this.#broken
    for (const seed of this.#seeds) {
      const task = { seed, workload: this.#workload, property: this.#options.property }
      const hang = setTimeout(() => this.#decide(false, `NOT RUN: seed ${seed} hangs`), SEED_MS_MAX)
      const result = await pool.run({ ...task, stopAt }, this.#decided.signal).finally(() => clearTimeout(hang))
      const violation = result.violations.find(({ guarantee }) => this.#catches(guarantee))
      this.#tried++
      this.#simulatedMs += violation?.at ?? result.simulatedMs
      if (violation === undefined) {
        for (const { guarantee } of result.violations) this.#remark(`some seeds violate ${guarantee} instead`)
        continue
      }
      if (await this.#options.passesUnmutated(task))
        return this.#decide(true, `caught by ${violation.guarantee} in seed ${seed}`)
      this.#remark(`seed ${seed} FAILS WITHOUT THE MUTANT`)
    }
  }

  /** A partition property fails on any violation. An unexpected crash may only show that the mutant is malformed. */
  #catches(guarantee: string): boolean {
    return this.#broken.includes(guarantee) || (this.#options.property !== undefined && guarantee !== 'crash')
  }

  /** A search can take minutes, so each remark is also printed at once. */
  #remark(text: string): void {
    if (!this.#remarks.has(text)) console.error(`${this.#mutant.name}: ${text}`)
    this.#remarks.add(text)
  }

  #decide(isCaught: boolean, outcome: string): void {
    if (this.#decided.signal.aborted) return
    this.#decided.abort()
    const simulatedMinutes = this.#simulatedMs / 60_000
    const seconds = Math.round((performance.now() - (this.#startedAt ?? 0)) / 1000)
    const effort = `${this.#options.property ?? this.#workload} seeds tried: ${this.#tried} in ${seconds} s, simulated minutes: ${simulatedMinutes.toFixed(1)}`
    this.#options.onVerdict({ isCaught, simulatedMinutes, text: [outcome, effort, ...this.#remarks].join('; ') })
  }
}

/** Only seeds with values on disk check G21, and only those with followers check G22 and G23. */
function isChecked(guarantee: string, seed: number): boolean {
  if (guarantee === 'G21') return planOf(seed).valueLimits !== null
  return (guarantee !== 'G22' && guarantee !== 'G23') || planOf(seed).followers !== null
}
