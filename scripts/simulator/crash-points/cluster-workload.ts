// Runs a scenario from `cluster-scenarios.ts` and crashes one node at a chosen disk operation while clients write. The
// simulator's usual checkers verify that no acknowledged write is lost, no data is invented and the replicas converge.
// All runs of a scenario are identical up to the crash.

import { invariant } from '../../../src/errors.ts'
import { runSeed, type Stage } from '../../../src/simulator/run.ts'
import type { SeedPlan } from '../../../src/simulator/plans/seed-plan.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { crashEffectOf, variantsAt } from './crash-effect.ts'
import { type CrashPoint, type Moment, nameOf, type Baseline, type Workload } from './points.ts'

export interface ClusterScenario {
  readonly name: string
  readonly plan: SeedPlan
  play(stage: Stage, run: ScenarioRun): Promise<void>
}

const DOWN_MS = 150
const START_OPERATIONS = 45
/** A cluster run costs as much as dozens of storage crash points, so only one variant of each kind is used. */
const LEFT_OUT: ReadonlySet<string> = new Set(['killed-twice', 'power-2', 'power-3', 'power-any-order-2'])

export class ClusterWorkload implements Workload {
  readonly name: string
  readonly #scenario: ClusterScenario

  constructor(scenario: ClusterScenario) {
    this.name = scenario.name
    this.#scenario = scenario
  }

  async baseline(): Promise<Baseline> {
    const operations: string[] = []
    const run = new ScenarioRun(this.#scenario, null, operations)
    const wrong = await run.finished()
    invariant(wrong === null, `the scenario must pass without a crash: ${wrong}`)
    return {
      operations,
      metrics: run.metrics,
      variantsAt: (operation: number, moment: Moment) =>
        variantsAt(operations[operation - 1] ?? '', moment).filter((variant) => !LEFT_OUT.has(variant)),
      judge: (point) => new ScenarioRun(this.#scenario, point, []).finished(),
    }
  }
}

/** One run of a scenario. */
export class ScenarioRun {
  readonly metrics: Record<string, number> = { checkpoints: 0 }
  /** Failures that the scenario itself detects. */
  readonly wrong: string[] = []
  readonly #scenario: ClusterScenario
  readonly #point: CrashPoint | null
  readonly #operations: string[]
  #crashed = false
  #secondIn = 0

  constructor(scenario: ClusterScenario, point: CrashPoint | null, operations: string[]) {
    this.#scenario = scenario
    this.#point = point
    this.#operations = operations
  }

  async finished(): Promise<string | null> {
    const { plan } = this.#scenario
    const { violations, operationCount } = await runSeed(plan.seed, {
      plan,
      work: (stage) => this.#scenario.play(stage, this),
    })
    this.metrics['client operations'] = operationCount
    if (this.#point && !this.#crashed) this.wrong.push(`the scenario has no operation ${this.#point.operation}`)
    const found = [...violations.map(({ guarantee, what }) => `${guarantee}: ${what}`), ...this.wrong]
    return found.length > 0 ? found.slice(0, 3).join(' | ') : null
  }

  /** Starts counting this host's disk operations and crashes it at the crash point. The operator then restarts it. */
  watch({ world, faults }: Stage, host: Host): void {
    const point = this.#point
    const random = world.cluster.random.fork(point ? nameOf(point) : 'no crash')
    const crash = (what: string): void => {
      world.cluster.crash(host, 'reset', false)
      const { leave } = crashEffectOf(point?.variant ?? 'killed')
      leave(host.disk, random, what)
      void faults.operator.backAfter(host, DOWN_MS)
    }
    const strike = (what: string): void => {
      if (point === null || this.#crashed || this.#operations.length !== point.operation) return
      this.#crashed = true
      if (crashEffectOf(point.variant).twice) this.#secondIn = random.integer(1, START_OPERATIONS)
      crash(what)
    }
    host.disk.beforeOperation = (what): void => {
      this.#operations.push(what)
      if (this.#secondIn > 0 && --this.#secondIn === 0) crash(what)
      if (point?.moment === 'before') strike(what)
    }
    host.disk.afterOperation = (what): void => {
      if (point?.moment === 'after') strike(what)
    }
  }

  unwatch(host: Host): void {
    this.metrics['checkpoints'] = Math.max(
      this.metrics['checkpoints'] ?? 0,
      host.node?.components?.storage.status.stats.checkpoints ?? 0,
    )
    host.disk.beforeOperation = null
    host.disk.afterOperation = null
    const odd = [...host.disk.image().keys()].filter((name) => name.startsWith('quarantine-'))
    if (odd.length > 0) this.wrong.push(`${odd.join()} left over`)
  }
}
