// Groups the partitions that have the same replicas. A listing in key order reads all partitions, and asks the same
// members for those of one group, so it counts their answers once for each group.

import { memoByIdentity } from '../../../core/memo.ts'
import { type PartitionId, partitionOf, replicationOf } from '../../../core/ring/partition.ts'
import type { Primaries, Ring } from '../../../core/ring/ring.ts'

export interface ReplicaSets {
  /** The first partition of each set, ascending. */
  readonly firsts: readonly number[]
  /** For each partition, the index of its set in `firsts`. */
  readonly setOf: readonly number[]
}

const inAnyOrder = memoByIdentity((all: readonly Primaries[]) => group(all.map(({ readers }) => readers.toSorted())))
const inSameOrder = memoByIdentity((all: readonly Primaries[]) => group(all.map(({ readers }) => readers)))

/** Unless `ignoresOrder` is set, the partitions of a set also have the same order of preference. */
export function replicaSetsOf(ring: Ring, n: number, ignoresOrder: boolean): ReplicaSets {
  return (ignoresOrder ? inAnyOrder : inSameOrder)(ring.allQuorums(n))
}

/** All partitions of the sets that begin with `firsts`, ascending. */
export function partitionsIn(sets: ReplicaSets, firsts: readonly PartitionId[], ring: Ring): readonly PartitionId[] {
  const all = ring.partitionIds(replicationOf(firsts[0] as PartitionId))
  if (firsts.length === sets.firsts.length) return all
  const isWanted = new Uint8Array(sets.firsts.length)
  for (const id of firsts) isWanted[sets.setOf[partitionOf(id)] as number] = 1
  return all.filter((_, at) => isWanted[sets.setOf[at] as number])
}

function group(replicas: readonly (readonly string[])[]): ReplicaSets {
  const firsts: number[] = []
  const indexes = new Map<string, number>()
  const setOf = replicas.map((names, at) => indexes.getOrInsertComputed(names.join(' '), () => firsts.push(at) - 1))
  return { firsts, setOf }
}
