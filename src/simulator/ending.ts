// The end of a run: all faults are cleared, the cluster gets a limited time to converge, and then each key is read
// through several nodes. Clients have stopped by then, so these reads see the final state.

import type { GetOutcome } from '../dynamo/coordinator/operations.ts'
import { checkAdmissionIdle, checkBounds } from './checkers/replication/bounds.ts'
import { findDivergence, findUncoveredPast } from './checkers/replication/convergence.ts'
import { findUnsettledOrder } from './checkers/replication/primary-order.ts'
import { checkCorruptionReported } from './checkers/disks/corruption.ts'
import { checkNoOutdatedCopy } from './checkers/caches/eviction.ts'
import { checkFinalRead, checkStored } from './checkers/final-state.ts'
import { findValueWork } from './checkers/disks/values-at-rest.ts'
import { describeError } from './reports/describe.ts'
import type { FaultInjector } from './faults/injector.ts'
import type { Observation } from './evidence/observation.ts'
import { isMovingSince, tally, type World } from './world.ts'

const REPAIR_MS_MAX = 90_000
const VALUES_MS_MAX = 30_000

export class Ending {
  readonly #world: World
  readonly #observation: Observation
  readonly #faults: FaultInjector

  constructor(world: World, observation: Observation, faults: FaultInjector) {
    this.#world = world
    this.#observation = observation
    this.#faults = faults
  }

  /** Clears all faults and waits for the cluster to converge. */
  async recover(): Promise<void> {
    const { cluster, violations, disksTrusted } = this.#world
    const { antiEntropy } = this.#world.plan.repairOptions
    this.#world.trace('all faults cleared')
    this.#faults.operator.clearAllFaults()
    const until = cluster.time.now + REPAIR_MS_MAX
    const whole = antiEntropy && disksTrusted
    // A node that left may have held the only copy of a write that was never acknowledged but that a client saw.
    const isAllKnown = whole && this.#faults.losses.isUntouched && !isMovingSince(this.#world, 0)
    let differs: string | null = 'not checked yet'
    for (let round = 0; differs !== null && cluster.time.now < until; round++) {
      await cluster.time.runFor(500)
      for (const host of cluster.hosts) this.#faults.operator.bringBack(host)
      for (const host of cluster.hosts) this.#faults.operator.enlarge(host)
      checkBounds(this.#world)
      this.#observation.tick(this.#faults.losses.isWhole)
      differs = findDivergence(this.#world, whole)
      if (whole) differs ??= findUnsettledOrder(this.#world)
      if (isAllKnown) differs ??= findUncoveredPast(this.#world)
      // Without anti-entropy, reads with R=all trigger read repair instead.
      if (differs !== null && !antiEntropy && round % 4 === 3) await this.#readAll('all', null)
    }
    violations.judges('G5 convergence')
    if (differs !== null) violations.add('G5', `${REPAIR_MS_MAX / 1000} s after all faults were cleared: ${differs}`)
    this.#faults.losses.tick()
    if (differs === null) await this.#settleValues()
  }

  /** Starts a scrub, as an operator's repair does, and waits until the work on value files is done. */
  async #settleValues(): Promise<void> {
    const { cluster, plan, violations, isWatched } = this.#world
    if (plan.valueLimits === null) return
    for (const { node } of cluster.hosts) node?.components?.storage.values?.repairSoon(true)
    const until = cluster.time.now + VALUES_MS_MAX
    let work: string | null
    while ((work = findValueWork(this.#world, plan.valueLimits)) !== null && cluster.time.now < until) {
      await cluster.time.runFor(500)
      this.#observation.tick(this.#faults.losses.isWhole)
    }
    if (work !== null) violations.add('G21', `${VALUES_MS_MAX / 1000} s after the cluster converged, ${work}`)
    else if (isWatched) this.#observation.valueCopies.checkAtRest()
  }

  async judge(): Promise<void> {
    const { cluster, operations } = this.#world
    const table = cluster.hosts[0]?.node?.components?.membership.table
    const epochs = table?.epochs.current ?? 1
    for (let epoch = 1; epoch < epochs; epoch++) tally(operations, 'end of an actor epoch')
    if (table?.transitions.orderSwitches) tally(operations, 'switch to the balanced order')
    if (this.#world.isWatched) checkStored(this.#world, this.#observation)
    if (this.#world.isWatched)
      for (const key of this.#world.history.keys.values()) checkNoOutdatedCopy(this.#world, key)
    const through =
      cluster.hosts.length <= 3
        ? cluster.hosts
        : [0, 1, 2].map((i) => cluster.hosts[(this.#world.plan.seed + i) % cluster.hosts.length])
    for (const host of through) if (host?.serving) await this.#readAll('quorum', host.name)
    await this.#faults.deletions.judge()
    await checkAdmissionIdle(this.#world)
    await this.#observation.durability.finish()
    if (this.#world.isWatched) await checkCorruptionReported(this.#world)
  }

  /** Reads every key. If `through` is null, it uses any serving host and does not check the results. */
  async #readAll(r: 'all' | 'quorum', through: string | null): Promise<void> {
    const { cluster, history } = this.#world
    for (const key of history.keys.values()) {
      const host = through === null ? cluster.serving[0] : cluster.host(through)
      if (!host?.serving || !host.front) return
      const startedAt = cluster.time.now
      let outcome: GetOutcome
      try {
        outcome = await cluster.time.runToCompletion(
          host.front.operations.get({ bucket: key.bucket, key: key.key, r, timeoutMs: 5000 }),
          20_000,
        )
      } catch (error) {
        // A node that has left keeps running for a moment, and need not answer once it has stopped.
        if (!cluster.hosts.includes(host)) return
        this.#world.violations.add(
          'G11',
          `a read of ${key.name} through ${host.name} did not complete: ${describeError(error)}`,
        )
        continue
      }
      tally(this.#world.operations, `final get ${outcome.type}`)
      if (through === null) continue
      if (outcome.type !== 'value-lost') checkFinalRead(this.#world, key, host.name, startedAt, outcome)
      else if (this.#world.isWatched) this.#observation.valueCopies.checkLost(key, host.name, startedAt)
    }
  }
}
