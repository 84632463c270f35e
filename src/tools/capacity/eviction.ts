// Sizes a bucket with eviction. Its budget bounds the memory that it takes, whatever the number of items. Memory
// therefore affects the number of nodes only if a given share of the items is required to fit.

import type { Demand } from './demand.ts'
import { costFor, type CostModel } from './measured.ts'

export interface Eviction {
  /** The bucket's `maxBytes` on each node; null for all the memory that a node has for data. */
  readonly maxBytes: number | null
  /** The fraction of the items that must fit. */
  readonly fitShareMin: number
}

export interface CacheFit {
  /** Memory that the bucket may take on each node. */
  readonly budgetBytes: number
  /** Memory that the busiest node would need to evict nothing. */
  readonly allItemsBytes: number
  /** The fraction of the items that fits, and their number. */
  readonly share: number
  readonly items: number
}

/** The memory that the eviction policy's state takes for one key. */
const KEY_STATE_BYTES = 8
/** The largest fraction of its budget that a bucket with eviction spends on hints (`replica/eviction/evictor.ts`). */
export const HINT_SHARE_MAX = 0.05

export function cachedItemBytes(costModel: CostModel, itemBytes: number): number {
  return costFor(costModel.memory, itemBytes) + KEY_STATE_BYTES
}

/** `nodeShare` is the fraction of all items for which the busiest node is a replica. */
export function cacheFitOf(demand: Demand, nodeShare: number, budgetBytes: number, costModel: CostModel): CacheFit {
  const allItemsBytes = nodeShare * demand.items * cachedItemBytes(costModel, demand.itemBytes)
  const share = allItemsBytes <= budgetBytes ? 1 : budgetBytes / allItemsBytes
  return { budgetBytes, allItemsBytes, share, items: Math.floor(share * demand.items) }
}
