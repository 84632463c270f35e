// The part of a seed's plan that makes buckets refuse writes. Every bucket that may have a quota gets one, and an
// operator changes quotas and standbys among the other faults.

import { QUOTA_KINDS, type SeedPlan } from './seed-plan.ts'
import { SeededRandom } from '../machines/seeded-random.ts'

/** The lowest quota that a bucket accepts. A few values reach it, and so does one key of this length. */
export const SMALL_QUOTA_BYTES = 1024
/** No run reaches this quota. */
export const LARGE_QUOTA_BYTES: number = 1 << 26
/** Tests and the manual describe the runs of the seeds up to this one. */
const DESCRIBED_SEED_MAX = 40
/** There is one of each of `QUOTA_KINDS` for this many other kinds of fault. */
const OTHER_KINDS = 5

/** Uses its own random stream, so that the rest of the plan stays the same. */
export function hasQuotas(seed: number): boolean {
  return seed > DESCRIBED_SEED_MAX && new SeededRandom(`quotas ${seed}`).chance(1 / 6)
}

/** `quotaBytes` is the quota with which the buckets start. */
export function withQuotas(plan: SeedPlan, quotaBytes: number): SeedPlan {
  if (!hasQuotas(plan.seed)) return plan
  const added = Array.from({ length: Math.ceil(plan.faults.length / OTHER_KINDS) }, () => QUOTA_KINDS)
  return {
    ...plan,
    buckets: plan.buckets.map((bucket) =>
      bucket.settings.eviction ? bucket : { ...bucket, settings: { ...bucket.settings, quotaBytes } },
    ),
    // The workloads that have clients of their own get no mirror.
    strategies: plan.strategies.length > 0 ? [...plan.strategies, 'mirror'] : [],
    faults: [...plan.faults, ...added.flat()],
    faultsMin: Math.ceil(plan.faultsMin * (1 + QUOTA_KINDS.length / OTHER_KINDS)),
    valueBytesMax: Math.max(plan.valueBytesMax, SMALL_QUOTA_BYTES),
  }
}

/** The buckets whose `quotaBytes` and `standby` the operator changes. */
export function bucketsWithQuota({ buckets }: SeedPlan): string[] {
  return buckets.filter(({ settings }) => settings.quotaBytes !== null).map(({ name }) => name)
}
