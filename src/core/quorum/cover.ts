// A *cover* of a bucket is a set of members that has a majority of every partition's primary replicas and overlaps
// every write quorum, among both the old and the new replicas during a membership change. Two covers always intersect,
// and the members outside a cover cannot complete a strict operation. A majority of the members has neither property.

import type { BucketSettings, Level } from '../membership/bucket-settings.ts'
import type { Ring } from '../ring/ring.ts'
import { effectiveQuorum } from './level.ts'

/** Whether the members other than `absent` are a cover of the bucket. */
export function isCoverWithout(ring: Ring, { n, w, conflict }: BucketSettings, absent: readonly string[]): boolean {
  if (!hasMajorities(ring, n, absent)) return false
  return conflict === 'atomic' || replicaSets(ring, n).every((set) => overlaps(set, w, absent))
}

/** Whether the members other than `absent` have a majority of every partition. */
export function hasMajorities(ring: Ring, n: number, absent: readonly string[]): boolean {
  return replicaSets(ring, n).every((set) => 2 * countIn(set, absent) < set.length)
}

/**
 * Whether the members other than `absent` overlap every write quorum among the replicas that serve reads. That is
 * weaker than a cover, but enough to see every acknowledged write that went to primary replicas.
 */
export function readersOverlapWrites(ring: Ring, { n, w }: BucketSettings, absent: readonly string[]): boolean {
  return ring.allQuorums(n).every(({ readers }) => overlaps(readers, w, absent))
}

function overlaps(replicas: readonly string[], w: Level, absent: readonly string[]): boolean {
  return countIn(replicas, absent) < effectiveQuorum(w, replicas.length)
}

function countIn(replicas: readonly string[], members: readonly string[]): number {
  return replicas.filter((replica) => members.includes(replica)).length
}

function replicaSets(ring: Ring, n: number): (readonly string[])[] {
  return ring.allQuorums(n).flatMap(({ readers, others }) => (others ? [readers, others] : [readers]))
}

/**
 * Returns each of `members` that may hold a write which no node outside `members` has: it is a primary replica of a
 * partition in which `members` alone can meet W.
 */
export function holdersOfOnlyCopies(
  ring: Ring,
  buckets: readonly BucketSettings[],
  members: readonly string[],
): readonly string[] {
  const holders = new Set<string>()
  const distinct = new Map(buckets.map((settings) => [`${settings.n} ${settings.w}`, settings]))
  for (const { n, w } of distinct.values())
    for (const { readers } of ring.allQuorums(n))
      if (!overlaps(readers, w, members)) for (const replica of readers) holders.add(replica)
  return members.filter((member) => holders.has(member))
}
