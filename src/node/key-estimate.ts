// Estimates the number of a bucket's keys in the whole cluster from this node's counters and a small sample of its records.
// Records are stored in hash order, so the first ones are a random sample.

import { storedNameOf } from '../core/bucket-generation.ts'
import { decodeRecord } from '../core/causality/record.ts'
import { isLive } from '../core/causality/version.ts'
import { EVERY_HASH } from '../core/ring/key-hash.ts'
import { partitionId } from '../core/ring/partition.ts'
import type { KeyEstimate } from './api.ts'
import type { Components } from './components.ts'

const SAMPLE_MAX = 200
/** The most records that one estimate visits, including those of other buckets. */
const VISITED_MAX = 4000

export function estimateKeys(
  { storage, buckets, clusterView }: Components,
  bucket: string,
  nowMs: number,
): KeyEstimate {
  const { memtable } = storage
  const { ring, self } = clusterView()
  const stored = storedNameOf(bucket, buckets.generationOf(bucket))
  const { n } = buckets.stateOf(bucket).settings
  const own = Array.from({ length: ring.partitions }, (_, at) => partitionId(at, n)).filter((id) =>
    ring.isPrimary(id, self),
  )
  const records = (memtable.usageOf(stored).keys * ring.partitions) / Math.max(1, own.length)
  let [visited, sampled, live, withTtl, ttlMs] = [0, 0, 0, 0, 0]
  const isWanted = (_buffer: Buffer, _at: number, _bytes: number, name: string): boolean =>
    ++visited > 0 && name === stored
  const isEnough = (): boolean => records === 0 || sampled >= SAMPLE_MAX || visited >= VISITED_MAX
  for (const partition of own) {
    if (isEnough()) break
    for (const entry of memtable.scanMatching(partition, EVERY_HASH, isWanted)) {
      if (isEnough()) break
      if (entry === null) continue
      const version = decodeRecord(entry.bytes).versions.find((one) => isLive(one, nowMs))
      sampled++
      if (version) live++
      if (version?.expiresAtMs) [withTtl, ttlMs] = [withTtl + 1, ttlMs + version.expiresAtMs - nowMs]
    }
  }
  const scaled = (count: number): number => Math.round((records * count) / Math.max(1, sampled))
  return {
    keys: scaled(sampled === 0 ? 1 : live),
    withTtl: scaled(withTtl),
    meanTtlMs: Math.round(ttlMs / Math.max(1, withTtl)),
  }
}
