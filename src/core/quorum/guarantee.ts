// Decides from the final counts which guarantee a receipt may claim: strict, sloppy or eventual.
//
// Invariant: a strict read gets a reply from a primary replica that holds the result of each earlier strict read or
// write of the key, and so includes that result.
//
// R + W > N is not enough, because each request chooses its own R and W. A strict read cannot know the writer's W, so
// both rely on the bucket's:
//
//   every strict result is on at least W(bucket) primaries,
//   every strict read hears from more than N − W(bucket) primaries,
//   so the two sets overlap.
//
// With N=3 and W(bucket)=2, two primaries hold the result and two answer the read.
//
// A strict result must also be on N − R + 1 primaries, where R is the bucket's for a write, and a read's own for a
// read. A later read at that R then finds the result too, even in a bucket whose R + W ≤ N.
//
// The overlap is worthless on a replica that may have lost the result in a crash, so a resyncing replica
// (replica/resync-state.ts) is not counted.

export type Guarantee = 'strict' | 'sloppy' | 'eventual'

/**
 * In a bucket with `memory` durability, a strict operation must collect its replies within this time. Over a longer
 * time, one replica could reply, crash and resync before another has received the result.
 */
export const VOLATILE_QUORUM_MS_MAX = 1000

export interface WriteFacts {
  /** The effective N. */
  readonly n: number
  readonly requestW: number
  readonly bucketR: number
  readonly bucketW: number
  /** Primary replicas that acknowledged. */
  readonly primariesHolding: number
  /** Hints that were counted toward W. */
  readonly fallbackCount: number
}

export interface ReadFacts {
  readonly n: number
  readonly requestR: number
  readonly bucketW: number
  /** Primary replicas whose replies were counted; bootstrapping ones never are. */
  readonly primariesCounted: number
  /** Fallbacks that were counted toward R. */
  readonly fallbackCount: number
  /** Primary replicas known to hold the whole result, because they returned it or acknowledged a read repair. */
  readonly primariesHolding: number
}

/**
 * The number of primary replicas that must hold a result for it to be strict. `r` is the bucket's R for a write, and
 * the request's R for a read.
 */
export function strictPrimariesNeeded(n: number, r: number, bucketW: number): number {
  return Math.max(n - r + 1, bucketW)
}

/**
 * How many of a read's R replies must come from replicas that are not resyncing. Returns 0 if R + W ≤ N, since the read
 * then need not overlap a write at all.
 */
export function readOverlapNeeded(n: number, r: number, bucketW: number): number {
  return r + bucketW > n ? n - bucketW + 1 : 0
}

export function writeGuarantee(facts: WriteFacts): Guarantee {
  if (facts.fallbackCount > 0) return 'sloppy'
  const overlaps = facts.requestW + facts.bucketR > facts.n
  const needed = strictPrimariesNeeded(facts.n, facts.bucketR, facts.bucketW)
  return overlaps && facts.primariesHolding >= needed ? 'strict' : 'eventual'
}

export function readGuarantee(facts: ReadFacts): Guarantee {
  if (facts.fallbackCount > 0) return 'sloppy'
  const overlaps = facts.requestR + facts.bucketW > facts.n && facts.primariesCounted >= facts.requestR
  const needed = strictPrimariesNeeded(facts.n, facts.requestR, facts.bucketW)
  return overlaps && facts.primariesHolding >= needed ? 'strict' : 'eventual'
}
