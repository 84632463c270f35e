// Chooses how many partitions a round of a listing reads. Each one must be planned and named in a request, and a member
// that lacks the first ones sends keys from far beyond the page. Hashing spreads keys evenly, so this node's own share
// of the bucket tells how far a page will reach. A wrong guess costs another round, and never changes the result.

import type { ScanPlan } from './scan-round.ts'

/** About this many records are counted in one round, which a replica does well within the hedge delay. */
const COUNTED_RECORDS_MAX = 131_072

/** Estimates the bucket's mean number of records in a partition. Returns 0 if this node has no records of it. */
export function recordsPerPartition(recordsHere: number, { view, query }: ScanPlan): number {
  const { n } = view.settingsOf(query.bucket).settings
  const owned = view.ring.ownedPartitions(view.self, n).length
  return owned === 0 ? 0 : recordsHere / owned
}

/** The number of partitions that nearly always hold more than `keys`. It is `Infinity` if `perPartition` is 0. */
export function spanToList(keys: number, perPartition: number): number {
  // The number of keys in a range has a Poisson distribution, whose standard deviation is the root of its mean.
  const withMargin = keys + 3 * Math.sqrt(keys) + 4
  // One more is for the partition in which the round begins, which may be nearly done.
  return Math.ceil(withMargin / perPartition) + 1
}

/**
 * The number of partitions to count in one round. Returns 0 if a single partition is too large, because a replica
 * cannot end a count within a partition.
 */
export function spanToCount(perPartition: number): number {
  return Math.floor(COUNTED_RECORDS_MAX / perPartition)
}
