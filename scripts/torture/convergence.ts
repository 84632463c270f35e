// Measures how long replicas take to converge after the faults end, and compares the time with a target that grows with
// the number of divergent keys. Replicas that have not converged after a multiple of that time abort the scenario.
//
// A long run only observes the nodes until they report that they agree, so that it tests background repair. It then
// triggers a repair, which must find nothing more.

import type { Cluster } from '../harness/cluster.ts'
import { until } from '../harness/waiting.ts'
import type { Verdict } from './verdict.ts'

const SECONDS_FOR = 30
const KEYS = 100_000
/** The timeout as a multiple of the bound. It is large so that slow repair can be told apart from no repair. */
const TIMEOUT = 6
const POLL_MS = 250

export interface ConvergenceParams {
  /** Triggers repair at once, because the background rounds are ten seconds apart. The time is then not judged. */
  readonly short: boolean
  /**
   * The least number of keys that must have been missed, each leaving one hint. If it is set, only hints are counted,
   * because anti-entropy may repair a key before its hint is delivered.
   */
  readonly hintsMin?: number
}

/** Repair progress, summed over all nodes. */
interface Sample {
  readonly hints: number
  readonly bootstrapping: number
  /** The number of keys that anti-entropy and read repair have repaired so far. */
  readonly repaired: number
  /** The number of versions that tombstone GC has purged so far. */
  readonly purged: number
  /** The time (`performance.now()`) since which every node has synced with every other and found no difference. */
  readonly inSyncSince: number
}

/** Waits for convergence and records the time taken. Call it when the faults have ended and all nodes are running. */
export async function converge(cluster: Cluster, verdict: Verdict, params: ConvergenceParams): Promise<void> {
  const startedAt = performance.now()
  const first = await sampleCluster(cluster)
  const timeoutMs = TIMEOUT * boundMs(first.hints)
  const unaided = params.short ? null : await repairsByItself(cluster, timeoutMs)
  await cluster.quiet(timeoutMs)
  const { repaired } = await sampleCluster(cluster)
  const isDone = unaided !== null && repaired === unaided.repaired
  const seconds = ((isDone ? unaided.repairedAt : performance.now()) - startedAt) / 1000
  const keys = first.hints + (params.hintsMin === undefined ? repaired - first.repaired : 0)
  verdict.convergences.push({ keys, seconds })
  verdict.metrics[`divergent keys, seconds to converge (${verdict.convergences.length})`] =
    `${keys}, ${seconds.toFixed(1)}`
  verdict.hold(unaided === null || isDone, `${repaired - (unaided?.repaired ?? 0)} keys were repaired only on request`)
  verdict.hold(keys >= (params.hintsMin ?? 0), `only ${keys} keys diverged; the scenario needs ${params.hintsMin}`)
  if (params.short) return
  verdict.latency.expect(
    seconds * 1000 <= boundMs(keys),
    `${keys} divergent keys took ${seconds.toFixed(1)} s to converge; the target is ${(boundMs(keys) / 1000).toFixed(0)} s`,
  )
}

function boundMs(keys: number): number {
  return SECONDS_FOR * 1000 * Math.max(1, keys / KEYS)
}

/**
 * Waits until background anti-entropy has found every pair of nodes equal. `repairedAt` is the time of the last poll
 * that saw repair activity.
 */
async function repairsByItself(cluster: Cluster, withinMs: number): Promise<Sample & { repairedAt: number }> {
  let last = await sampleCluster(cluster)
  let repairedAt = performance.now()
  let purgedAt = repairedAt
  await until(
    () => `background repair has finished: ${JSON.stringify(last)}`,
    async () => {
      const before = last
      last = await sampleCluster(cluster)
      const isRepairing = [before, last].some(({ hints, bootstrapping }) => hints + bootstrapping > 0)
      if (isRepairing || last.repaired !== before.repaired) repairedAt = performance.now()
      if (last.purged !== before.purged) purgedAt = performance.now()
      return last.inSyncSince > Math.max(repairedAt, purgedAt)
    },
    withinMs,
    POLL_MS,
  )
  return { ...last, repairedAt }
}

async function sampleCluster(cluster: Cluster): Promise<Sample> {
  const { nodes } = cluster
  const askedAt = performance.now()
  const hints = await cluster.hints()
  const repairs = await Promise.all(nodes.map((node) => cluster.repair(node)))
  const rounds = repairs.flatMap(({ peers }) => peers)
  const ages = rounds.map(({ differing, lastRoundMs }) => (differing === 0 ? (lastRoundMs ?? Infinity) : Infinity))
  return {
    hints,
    bootstrapping: repairs.reduce((sum, each) => sum + each.filling, 0),
    repaired: repairs.reduce((sum, each) => sum + each.keysRepaired + each.readRepairs, 0),
    purged: repairs.reduce((sum, each) => sum + each.collected, 0),
    inSyncSince: rounds.length < nodes.length * (nodes.length - 1) ? -Infinity : askedAt - Math.max(...ages),
  }
}
