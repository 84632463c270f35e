// How full the buckets with a quota are, for the metrics and the finding `bucket-full`. They are measured on demand.

import { bucketNameOf } from '../../../core/bucket-generation.ts'
import { type Finding, finding, type MayName } from '../../../core/findings.ts'
import { ceilingOf, explainCeiling } from '../../../core/quota.ts'
import type { QuotaUse } from '../api.ts'
import { bucketsWithQuota, measure, type SizeDeps } from './bucket-size.ts'

const BUCKETS_NAMED_MAX = 20

/** It leaves out standbys, which ignore their quotas. */
export async function quotaUse(deps: SizeDeps, nowMs: number): Promise<QuotaUse> {
  const limited = bucketsWithQuota(deps)
  if (limited.length === 0) return []
  const sizeOf = await measure(deps, null, nowMs, true)
  const use = limited.flatMap((stored) => {
    const bucket = bucketNameOf(stored)
    const { quotaBytes, standby, changesSeconds } = deps.buckets.stateOf(bucket).settings
    if (quotaBytes === null || standby) return []
    const { bytes, heldBytes = 0, deletedBytes = 0 } = sizeOf(stored)
    const shares = { share: (bytes ?? 0) / quotaBytes, ceilingShare: heldBytes / ceilingOf(quotaBytes) }
    return { bucket, ...shares, heldBytes, deletedBytes, hasFeed: changesSeconds > 0 }
  })
  return use.sort((a, b) => Math.max(b.share, b.ceilingShare) - Math.max(a.share, a.ceilingShare))
}

export function fullBucketFindings(use: QuotaUse, mayName: MayName): Finding[] {
  const named = use.filter(({ bucket }) => mayName(bucket))
  const atCeiling = named.filter(({ ceilingShare }) => ceilingShare >= 1)
  const atQuota = named.filter((one) => one.share >= 1 && !atCeiling.includes(one))
  return [...atCeiling.slice(0, BUCKETS_NAMED_MAX).map(ceilingFinding), ...quotaFindings(atQuota)]
}

function ceilingFinding(use: QuotaUse[number]): Finding {
  const { cause, advice } = explainCeiling(use)
  const message = `The bucket ${JSON.stringify(use.bucket)} has reached its ceiling, so no key may grow: ${cause}.`
  return finding('bucket-full', message, `${advice}.`)
}

function quotaFindings(full: QuotaUse): Finding[] {
  if (full.length === 0) return []
  const named = full.slice(0, BUCKETS_NAMED_MAX).map(({ bucket }) => JSON.stringify(bucket))
  const more = full.length > named.length ? ` and ${full.length - named.length} more` : ''
  const subject =
    full.length === 1
      ? `bucket ${named.join()} has reached its quota`
      : `buckets ${named.join(', ')}${more} have reached their quotas`
  const advice = 'Delete keys, or raise the quota with "quorate bucket NAME quotaBytes=SIZE".'
  return [finding('bucket-full', `The ${subject}, so writes that add data are refused.`, advice)]
}
