// Tracks the copies of strict writes. After every step, clients make every write that the quorums allow, each on as few
// replicas as will acknowledge it. So no step is spent on writing, and no unlucky write is missed.

import { isRemovalDisputed } from '../../../src/core/removal/disputes.ts'
import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import { effectiveQuorum } from '../../../src/core/quorum/level.ts'
import { type PartitionId, partitionId } from '../../../src/core/ring/partition.ts'
import type { Ring } from '../../../src/core/ring/ring.ts'
import { ringOf } from '../../../src/dynamo/cluster/members/membership.ts'
import { bitsOf, bucketWith, namesIn, type Node, PARTITIONS, type State, type Write } from './state.ts'

const { n: N } = bucketWith('quorum')
const RINGS_MAX = 50_000
const rings = new Map<string, Ring>()

export function ringIn(table: MemberTable): Ring {
  const { digest, layouts } = table.transitions
  // The digest does not cover the initial members.
  const key = `${layouts[0]?.ringMembers.length} ${digest}`
  if (rings.size > RINGS_MAX) rings.clear()
  const ring = rings.get(key) ?? ringOf(table)
  rings.set(key, ring)
  return ring
}

export function idOf(partition: number): PartitionId {
  return partitionId(partition, N)
}

/**
 * Adds the writes that the nodes can acknowledge now. A replica serves only requests based on its own table, and
 * a node whose removal is disputed coordinates none.
 */
export function writeEverywhere(state: State): void {
  const live = [...state.nodes.values()].filter(({ place }) => place !== 'dead')
  const groups = Map.groupBy(live, ({ place, table }) => `${place} ${table.digest}`)
  state.writes = withoutSaferOnes([...state.writes, ...groups.values().flatMap(writesAmong)])
}

function writesAmong(nodes: readonly Node[]): Write[] {
  const { table, w } = nodes[0] as Node
  if (nodes.every(({ name, namedInRemovalAt }) => isRemovalDisputed(table.transitions, name, namedInRemovalAt)))
    return []
  const ring = ringIn(table)
  const present = bitsOf(nodes.map(({ name }) => name))
  const writes: Write[] = []
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const { readers, others } = ring.quorumsOf(idOf(partition))
    const quorums = [readers, others ?? readers].map((replicas) => ({
      replicas: bitsOf(replicas),
      needed: effectiveQuorum(w, replicas.length),
    }))
    const available = bitsOf(ring.primaries(idOf(partition))) & present
    // This visits every subset of the available replicas.
    for (let holders = available; holders > 0; holders = (holders - 1) & available)
      if (quorums.every(({ replicas, needed }) => countOf(holders & replicas) >= needed))
        writes.push({ partition, holders })
  }
  return writes
}

function countOf(bits: number): number {
  let count = 0
  for (let left = bits; left > 0; left &= left - 1) count++
  return count
}

/** No change loses a write that has all the holders of another one, unless it loses that too. */
function withoutSaferOnes(writes: readonly Write[]): Write[] {
  const kept: number[][] = Array.from({ length: PARTITIONS }, () => [])
  // A subset is the smaller number, so it comes first.
  for (const { partition, holders } of writes.toSorted((a, b) => a.holders - b.holders)) {
    const known = kept[partition] as number[]
    if (!known.some((fewer) => (fewer & holders) === fewer)) known.push(holders)
  }
  return kept.flatMap((known, partition) => known.map((holders) => ({ partition, holders })))
}

/**
 * A round of anti-entropy: the node pulls the partitions that it shares with each source. A source that is rebuilding sends
 * a partition only to a replica that is incomplete too.
 */
export function syncFrom(state: State, name: string, sources: readonly string[]): void {
  const { table, disk } = state.node(name)
  const ring = ringIn(table)
  const isStreaming = table.transitions.step === 'streaming' && !table.transitions.hasAllData(name)
  const all = bitsOf(sources)
  const intact = bitsOf(sources.filter((source) => state.node(source).disk === 'intact'))
  state.writes = state.writes.map(({ partition, holders }) => {
    const primaries = ring.primaries(idOf(partition))
    const isIncomplete = disk === 'rebuilding' || (isStreaming && ring.isArriving(idOf(partition), name))
    const isCopied = primaries.includes(name) && (holders & (isIncomplete ? all : intact) & bitsOf(primaries)) !== 0
    return { partition, holders: isCopied ? holders | bitsOf([name]) : holders }
  })
}

export function lacksWritesOf(state: State, name: string, holder: string, id: PartitionId): boolean {
  const both = bitsOf([name, holder])
  const holderAlone = bitsOf([holder])
  return state.writes.some(({ partition, holders }) => (holders & both) === holderAlone && idOf(partition) === id)
}

/** Drops the copies that are outside the ring which `table` has just committed, and checks rule 1. No force excuses the copies of `guarded`. */
export function dropMovedCopies(
  state: State,
  table: MemberTable,
  guarded: (id: PartitionId) => readonly string[],
): void {
  const ring = ringIn(table)
  const givenUp = bitsOf([...state.forced])
  const removedByForce = bitsOf(table.transitions.removals.flatMap(({ name, isForced }) => (isForced ? [name] : [])))
  state.writes = state.writes.flatMap(({ partition, holders }) => {
    const left = holders & bitsOf(ring.primaries(idOf(partition)))
    const dropped = namesIn(holders & ~left & bitsOf(guarded(idOf(partition))) & ~givenUp)
    if ((holders & givenUp) !== 0 && (left & ~removedByForce) === 0 && dropped.length > 0)
      state.breakRule(1, `a forced removal drops the last copy of a write from ${dropped.join(' and ')}`)
    if (left !== 0) return [{ partition, holders: left }]
    if ((holders & givenUp) === 0)
      state.breakRule(1, `a strict write on ${namesIn(holders).join(' and ')} is lost, although nothing was forced`)
    return []
  })
}
