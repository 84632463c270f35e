// The part of a seed's plan that puts values on disk. About a third of the ordinary seeds have one. Its limits are so
// small that a run of a few hundred writes fills, compacts and removes dozens of value files.

import { type BucketSettings, placeOfValues } from '../../core/membership/bucket-settings.ts'
import type { ValueLimits } from '../../dynamo/storage/values/value-store.ts'
import { type PlannedBucket, type SeedPlan, VALUE_DAMAGE_KINDS, VALUE_KINDS } from './seed-plan.ts'
import { SeededRandom } from '../machines/seeded-random.ts'

export const PLACES: readonly BucketSettings['values'][] = ['auto', 'disk', 'memory']

export function mayHaveValuesOnDisk({ settings }: PlannedBucket): boolean {
  return placeOfValues({ ...settings, values: 'disk' }) === 'disk'
}

/** Uses its own random stream, so that the rest of the plan stays the same. */
export function withValuesOnDisk(plan: SeedPlan): SeedPlan {
  const random = new SeededRandom(`disk values ${plan.seed}`)
  if (!random.chance(0.38) || plan.memory) return plan
  const valueLimits: ValueLimits = {
    diskValueBytesMin: random.pick(plan.valueBytesMax > 100 ? [8, 32, 64] : [8, 32]),
    valueFileBytesMin: plan.valueBytesMax * random.pick([1, 3, 10]),
    openValueFilesMax: random.pick([1, 2, 4]),
    spillAtBytes: random.pick([500, 500, 3000, 10_000, Infinity]),
  }
  const isTight = random.chance(0.3)
  // Without a limit on memory, only the setting moves values.
  const share = valueLimits.spillAtBytes === Infinity && !isTight ? 1 : 0.25
  const isDamaged = plan.repairOptions.antiEntropy && random.chance(0.7)
  return {
    ...plan,
    valueLimits,
    bytesMax: isTight ? random.pick([6000, 12_000]) : plan.bytesMax,
    buckets: plan.buckets.map((bucket) =>
      mayHaveValuesOnDisk(bucket) && random.chance(share)
        ? { ...bucket, settings: { ...bucket.settings, values: 'disk' } }
        : bucket,
    ),
    faults: [...plan.faults, ...VALUE_KINDS, ...(isDamaged ? VALUE_DAMAGE_KINDS : [])],
  }
}
