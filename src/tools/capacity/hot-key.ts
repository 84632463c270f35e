// Estimates the load that the hottest key puts on the busiest of its replicas.
//
// Reads scale out: clients spread them over all nodes, and each node asks the replicas at a bounded rate. Writes do
// not: every write reaches all N replicas, and the client sends it through the first of them.

import type { Demand } from './demand.ts'
import type { NodeLoad } from './machine.ts'
import { costFor, type CostModel, MEASURED_COPIES, MEASURED_ROWS, requestCost, requestCostsAt } from './measured.ts'

export interface HotKey {
  /** The fractions of all reads and of all writes that go to the key. */
  readonly readShare: number
  readonly writeShare: number
  /** The bucket's `localCacheMs`; 0 without a local cache. */
  readonly localCacheMs: number
}

/** Where the key's requests go in the worst of the tolerated failures. */
export interface Placement {
  /** Nodes that are up, and how many of them are replicas of the key. */
  readonly serving: number
  readonly replicasUp: number
  readonly copies: number
  /** Replicas that answer a read. */
  readonly r: number
}

export interface HotKeyRates {
  readonly readsPerSecond: number
  readonly writesPerSecond: number
  /**
   * Read requests per second at each replica. `unshared` assumes that every client read makes its own requests,
   * `coalesced` that concurrent reads share them, and `cached` that the local cache is used too (null without one).
   */
  readonly replicaReads: { readonly unshared: number; readonly coalesced: number; readonly cached: number | null }
}

export type RequestLoad = Pick<NodeLoad, 'cores' | 'networkBytesPerSecond'>

/** While reads of a key overlap, a node starts rounds of replica requests at least 2 ms apart (`cache/hot-keys.ts`). */
const ROUNDS_PER_SECOND_MAX = 500
/**
 * The cores that a replica may spend on answering hot reads before that work is added to its load. The measured cost of
 * hot reads already includes the replicas' work, so the plan spreads it over all nodes. The replicas, which really do
 * the work, absorb this much of it in their CPU reserve, which is twice as large.
 */
const REPLICA_CORES_IN_RESERVE = 0.15

export function hotKeyRates(hotKey: HotKey, demand: Demand, { serving, replicasUp, r }: Placement): HotKeyRates {
  const readsPerSecond = hotKey.readShare * demand.readsPerSecond
  const perReplica = (roundsMax: number): number =>
    Math.min(readsPerSecond, serving * roundsMax) * Math.min(1, r / replicasUp)
  return {
    readsPerSecond,
    writesPerSecond: hotKey.writeShare * demand.writesPerSecond,
    replicaReads: {
      unshared: perReplica(Infinity),
      coalesced: perReplica(ROUNDS_PER_SECOND_MAX),
      cached: hotKey.localCacheMs === 0 ? null : perReplica(roundsPerSecondMax(hotKey, demand)),
    },
  }
}

/**
 * The highest rate at which one node asks the replicas for the key. A write invalidates only its coordinator's cached
 * answer, but this assumes the worst case, in which it invalidates the answer on all nodes.
 */
function roundsPerSecondMax({ localCacheMs, writeShare }: HotKey, demand: Demand): number {
  return Math.min(ROUNDS_PER_SECOND_MAX, 1000 / localCacheMs + writeShare * demand.writesPerSecond)
}

export function hotKeyLoad(
  hotKey: HotKey,
  demand: Demand,
  placement: Placement,
  costModel: CostModel,
  nodes: number,
): RequestLoad {
  const { frameBytes, clientBytes } = costModel
  // A round of replica requests costs more in a larger cluster, but a read that joins one does not.
  const { readCpu } = requestCostsAt(costModel, nodes)
  const { itemBytes } = demand
  const { readsPerSecond, writesPerSecond, replicaReads } = hotKeyRates(hotKey, demand, placement)
  const coordinated = readsPerSecond / placement.serving
  const rounds = Math.min(coordinated, roundsPerSecondMax(hotKey, demand))
  const answered = replicaReads.cached ?? replicaReads.coalesced
  const sharedMicroseconds = MEASURED_ROWS[replicaReads.cached === null ? 'hot-get' : 'hot-cached-get']
  const speedup = MEASURED_ROWS['http-get-96'] / sharedMicroseconds
  const sharedCost = requestCost(costModel.readCpu, MEASURED_COPIES.read, itemBytes) / speedup
  const write = hotWriteCost(itemBytes, placement.copies, costModel)
  return {
    cores:
      rounds * Math.max(sharedCost, costFor(readCpu.once, itemBytes)) +
      (coordinated - rounds) * sharedCost +
      Math.max(0, answered * costFor(readCpu.copy, itemBytes) - REPLICA_CORES_IN_RESERVE) +
      writesPerSecond * write.cores,
    networkBytesPerSecond:
      coordinated * (itemBytes + clientBytes.read) +
      answered * (itemBytes + frameBytes.read) +
      writesPerSecond * write.networkBytesPerSecond,
  }
}

/**
 * The load of one write per second on the replica that also coordinates it and sends it to the others. These writes all
 * go to the same peers, so they cost as much in any cluster as on three nodes.
 */
export function hotWriteCost(itemBytes: number, copies: number, costModel: CostModel): RequestLoad {
  const { writeCpu, frameBytes, clientBytes } = costModel
  return {
    cores: requestCost(writeCpu, 1, itemBytes),
    networkBytesPerSecond: Math.max(itemBytes, (copies - 1) * (itemBytes + frameBytes.write)) + clientBytes.write,
  }
}
