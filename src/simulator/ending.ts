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

/** Clears all faults and waits for the cluster to converge. */
export async function recover(world: World, observation: Observation, faults: FaultInjector): Promise<void> {
  const { cluster, violations, disksTrusted } = world
  const { antiEntropy } = world.plan.repairOptions
  world.trace('all faults cleared')
  faults.operator.clearAllFaults()
  const until = cluster.time.now + REPAIR_MS_MAX
  const whole = antiEntropy && disksTrusted
  // A node that left may have held the only copy of a write that was never acknowledged but that a client saw.
  const isAllKnown = whole && faults.losses.isUntouched && !isMovingSince(world, 0)
  let differs: string | null = 'not checked yet'
  for (let round = 0; differs !== null && cluster.time.now < until; round++) {
    await cluster.time.runFor(500)
    for (const host of cluster.hosts) faults.operator.bringBack(host)
    for (const host of cluster.hosts) faults.operator.enlarge(host)
    checkBounds(world)
    observation.tick(faults.losses.isWhole)
    differs = findDivergence(world, whole)
    if (whole) differs ??= findUnsettledOrder(world)
    if (isAllKnown) differs ??= findUncoveredPast(world)
    // Without anti-entropy, reads with R=all trigger read repair instead.
    if (differs !== null && !antiEntropy && round % 4 === 3) await readAll(world, observation, 'all', null)
  }
  violations.judges('G5 convergence')
  if (differs !== null) violations.add('G5', `${REPAIR_MS_MAX / 1000} s after all faults were cleared: ${differs}`)
  faults.losses.tick()
  if (differs === null) await settleValues(world, observation, faults)
}

/** Starts a scrub, as an operator's repair does, and waits until the work on value files is done. */
async function settleValues(world: World, observation: Observation, faults: FaultInjector): Promise<void> {
  const { cluster, plan, violations, isWatched } = world
  if (plan.valueLimits === null) return
  for (const { node } of cluster.hosts) node?.components?.storage.values?.repairSoon(true)
  const until = cluster.time.now + VALUES_MS_MAX
  let work: string | null
  while ((work = findValueWork(world, plan.valueLimits)) !== null && cluster.time.now < until) {
    await cluster.time.runFor(500)
    observation.tick(faults.losses.isWhole)
  }
  if (work !== null) violations.add('G21', `${VALUES_MS_MAX / 1000} s after the cluster converged, ${work}`)
  else if (isWatched) observation.valueCopies.checkAtRest()
}

export async function judgeFinalState(world: World, observation: Observation, faults: FaultInjector): Promise<void> {
  const { cluster, operations } = world
  const table = cluster.hosts[0]?.node?.components?.membership.table
  const epochs = table?.epochs.current ?? 1
  for (let epoch = 1; epoch < epochs; epoch++) tally(operations, 'end of an actor epoch')
  if (table?.transitions.orderSwitches) tally(operations, 'switch to the balanced order')
  if (world.isWatched) checkStored(world, observation)
  if (world.isWatched) for (const key of world.history.keys.values()) checkNoOutdatedCopy(world, key)
  const { hosts } = cluster
  const through = hosts.length <= 3 ? hosts : [0, 1, 2].map((i) => hosts[(world.plan.seed + i) % hosts.length])
  for (const host of through) if (host?.serving) await readAll(world, observation, 'quorum', host.name)
  await faults.deletions.judge()
  await checkAdmissionIdle(world)
  await observation.durability.finish()
  if (world.isWatched) await checkCorruptionReported(world)
}

/** Reads every key. If `through` is null, it uses any serving host and does not check the results. */
async function readAll(
  world: World,
  observation: Observation,
  r: 'all' | 'quorum',
  through: string | null,
): Promise<void> {
  const { cluster, history } = world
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
      world.violations.add(
        'G11',
        `a read of ${key.name} through ${host.name} did not complete: ${describeError(error)}`,
      )
      continue
    }
    tally(world.operations, `final get ${outcome.type}`)
    if (through === null) continue
    if (outcome.type !== 'value-lost') checkFinalRead(world, key, host.name, startedAt, outcome)
    else if (world.isWatched) observation.valueCopies.checkLost(key, host.name, startedAt)
  }
}
