// How the CPU time of a request rises with the size of the cluster. Requests share a message or a disk sync only with
// others for the same peer, so the more peers a node has, the less they share.
//
// The cost starts at that on three nodes, passes through that of one larger cluster, and approaches that of a
// request that shares nothing. All three are costs on busy cores, because waking an idle core takes no capacity away.

export interface Growth {
  /** The limit of the cost, as a multiple of that on three nodes. At least 1. */
  readonly factorMax: number
  /** The number of added nodes with which the cost is halfway to its limit. */
  readonly halfwayNodes: number
}

const BASE_NODES = 3

/** Fits the curve. If the larger cluster costs as much as `unshared`, the curve steps to that at the fourth node. */
export function growthOf(
  base: number,
  larger: { readonly nodes: number; readonly cost: number },
  unshared: number,
): Growth {
  if (Math.min(larger.cost, unshared) <= base) return { factorMax: 1, halfwayNodes: 0 }
  const left = Math.max(0, unshared - larger.cost)
  return { factorMax: unshared / base, halfwayNodes: ((larger.nodes - BASE_NODES) * left) / (larger.cost - base) }
}

/** The cost as a multiple of that on three nodes. */
export function growthFactor({ factorMax, halfwayNodes }: Growth, nodes: number): number {
  const added = nodes - BASE_NODES
  return added <= 0 ? 1 : 1 + ((factorMax - 1) * added) / (added + halfwayNodes)
}
