// Decides the default memory budget from the memory of the machine or container that the process runs in.

import { formatBytes } from './units.ts'

export interface MemoryLimit {
  readonly bytes: number
  readonly owner: 'machine' | 'container'
  /** How many nodes run under this limit. */
  readonly nodes: number
}

export interface MemoryDefault {
  readonly bytes: number
  /** How the limit lowered the default, or null if it did not. */
  readonly reason: string | null
}

const MIB = 2 ** 20
/** The default where no limit lowers it. */
export const MEMORY_BYTES_DEFAULT: number = 4096 * MIB
/** The rest is headroom for garbage between collections, kernel buffers, and other processes such as a health check. */
const PERCENT_OF_LIMIT = 75

export function defaultMemoryBudget(limit: MemoryLimit | undefined): MemoryDefault {
  const share = limit === undefined ? Infinity : (limit.bytes * PERCENT_OF_LIMIT) / 100 / limit.nodes
  if (limit === undefined || share >= MEMORY_BYTES_DEFAULT) return { bytes: MEMORY_BYTES_DEFAULT, reason: null }
  const divided = limit.nodes > 1 ? `, divided among ${limit.nodes} nodes` : ''
  return {
    bytes: Math.max(1, Math.floor(share / MIB)) * MIB,
    reason: `${PERCENT_OF_LIMIT}% of the ${limit.owner}'s ${formatBytes(limit.bytes)}${divided}`,
  }
}
