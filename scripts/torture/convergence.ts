// How fast replicas become equal after faults: counts the keys that differ as healing finds them, waits until nothing is left to heal, and
// holds the time against the bound. Decides only the bound. Invariant: in a long run nodes are only looked at until they say themselves that
// they are one; the repair that is then asked for must find no more.

import type { Cluster } from './cluster.ts'
import type { Verdict } from './verdict.ts'
import { until } from './waiting.ts'

const SECONDS_FOR = 30
const KEYS = 100_000
/** Waits far beyond the bound, so that a slow healing is told from none. */
const TIMEOUT = 6
const POLL_MS = 250

export interface ConvergenceParams {
  /** Repair is asked for: the nodes' own rounds are ten seconds apart. */
  readonly short: boolean
  /** At least so many keys were missed, each with one hint. Then only hints count: a comparison may bring the same key first. */
  readonly hintsMin?: number
}

/** Of all nodes together. */
interface Sample {
  readonly hints: number
  readonly bootstrapping: number
  /** Keys that comparisons and reads have repaired so far. */
  readonly repaired: number
  /** Since when each node has compared with each other one and found nothing, by `performance.now()`. */
  readonly alikeSince: number
}

/** From now, the end of the faults, until the last thing that was to heal. All nodes run. */
export async function converge(cluster: Cluster, verdict: Verdict, params: ConvergenceParams): Promise<void> {
  const startedAt = performance.now()
  const first = await sampleCluster(cluster)
  const timeoutMs = TIMEOUT * boundMs(first.hints)
  const unaided = params.short ? null : await repairsByItself(cluster, timeoutMs)
  await cluster.quiet(timeoutMs)
  const { repaired } = await sampleCluster(cluster)
  const isDone = unaided?.repaired === repaired
  const seconds = ((isDone ? unaided.repairedAt : performance.now()) - startedAt) / 1000
  const keys = first.hints + (params.hintsMin === undefined ? repaired - first.repaired : 0)
  verdict.convergences.push({ keys, seconds })
  verdict.metrics[`keys that differed, and seconds until healed (${verdict.convergences.length})`] =
    `${keys}, ${seconds.toFixed(1)}`
  verdict.hold(unaided === null || isDone, `${repaired - (unaided?.repaired ?? 0)} keys were healed only when asked`)
  verdict.hold(keys >= (params.hintsMin ?? 0), `${keys} keys differed; it was to be tried with ${params.hintsMin}`)
  verdict.hold(
    seconds * 1000 <= boundMs(keys),
    `${keys} keys that differed took ${seconds.toFixed(1)} s to heal; ${(boundMs(keys) / 1000).toFixed(0)} are allowed`,
  )
}

function boundMs(keys: number): number {
  return SECONDS_FOR * 1000 * Math.max(1, keys / KEYS)
}

/** Until a comparison of every pair has confirmed it. `repairedAt`: the first look after which there was no healing any more. */
async function repairsByItself(cluster: Cluster, withinMs: number): Promise<{ repairedAt: number; repaired: number }> {
  let last = await sampleCluster(cluster)
  let repairedAt = performance.now()
  await until(
    () => `healed by itself: ${JSON.stringify(last)}`,
    async () => {
      const before = last
      last = await sampleCluster(cluster)
      const isRepairing = [before, last].some(({ hints, bootstrapping }) => hints + bootstrapping > 0)
      if (isRepairing || last.repaired !== before.repaired) repairedAt = performance.now()
      return last.alikeSince > repairedAt
    },
    withinMs,
    POLL_MS,
  )
  return { repairedAt, repaired: last.repaired }
}

async function sampleCluster(cluster: Cluster): Promise<Sample> {
  const { nodes } = cluster
  const askedAt = performance.now()
  const hints = await Promise.all(nodes.map((node) => cluster.json<{ readonly hints: number }>(node, '/v1/hints')))
  const repairs = await Promise.all(nodes.map((node) => cluster.repair(node)))
  const rounds = repairs.flatMap(({ peers }) => peers)
  const epochBounds = rounds.map(({ differing, lastRoundMs }) =>
    differing === 0 ? (lastRoundMs ?? Infinity) : Infinity,
  )
  return {
    hints: hints.reduce((sum, each) => sum + each.hints, 0),
    bootstrapping: repairs.reduce((sum, each) => sum + each.filling, 0),
    repaired: repairs.reduce((sum, each) => sum + each.keysRepaired + each.readRepairs, 0),
    alikeSince: rounds.length < nodes.length * (nodes.length - 1) ? -Infinity : askedAt - Math.max(...epochBounds),
  }
}
