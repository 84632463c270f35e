// Estimates the number of a bucket's keys in the whole cluster from this node's counters and a small sample of its
// records. Records are stored in hash order, so the first ones are a random sample.

import { storedNameOf } from '../../../core/bucket-generation.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { isLive } from '../../../core/causality/version.ts'
import type { ClusterView } from '../../../core/membership/cluster-view.ts'
import { partitionId } from '../../../core/ring/partition.ts'
import type { BucketRegistry } from '../../../dynamo/cluster/buckets/bucket-registry.ts'
import { storedBytesOf } from '../../../dynamo/replica/write-limits.ts'
import { itemBytes } from '../../../dynamo/storage/memtable/item.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import type { KeyEstimate } from '../api.ts'
import { LiveCount } from './held-size.ts'

const SAMPLE_MAX = 200
/** The most records that one estimate visits, including those of other buckets. */
const VISITED_MAX = 4000

/**
 * What this node holds of a bucket, in the `partitions` of which it is a primary replica. The counts may be fractions.
 */
interface Held extends KeyEstimate {
  readonly bytes: number
  readonly partitions: number
}

interface EstimateDeps {
  readonly storage: Storage
  readonly clusterView: () => ClusterView
  readonly buckets: BucketRegistry
}

export function estimateKeys(deps: EstimateDeps, bucket: string, nowMs: number): KeyEstimate {
  const { keys, withTtl, meanTtlMs, partitions } = estimateHeld(deps, bucket, nowMs)
  const scale = deps.clusterView().ring.partitions / Math.max(1, partitions)
  return { keys: Math.round(keys * scale), withTtl: Math.round(withTtl * scale), meanTtlMs }
}

export function estimateHeld({ storage, buckets, clusterView }: EstimateDeps, bucket: string, nowMs: number): Held {
  const { memtable } = storage
  const { ring, self } = clusterView()
  const stored = storedNameOf(bucket, buckets.generationOf(bucket))
  const { settings } = buckets.stateOf(bucket)
  const own = Array.from({ length: ring.partitions }, (_, at) => partitionId(at, settings.n)).filter((id) =>
    ring.isPrimary(id, self),
  )
  const { keys: records, bytes, diskBytes } = memtable.usageOf(stored)
  let visited = 0
  let sampled = 0
  let withTtl = 0
  let ttlMs = 0
  const sample = new LiveCount(settings, nowMs)
  let sampledBytes = 0
  const isWanted = (_buffer: Buffer, _at: number, _bytes: number, name: string): boolean => {
    visited++
    return name === stored
  }
  const isEnough = (): boolean => sampled >= Math.min(records, SAMPLE_MAX) || visited >= VISITED_MAX
  for (const partition of own) {
    if (isEnough()) break
    for (const entry of memtable.scanBucket(partition, stored, isWanted, null)) {
      if (isEnough()) break
      if (entry === null) continue
      const record = decodeRecord(entry.bytes)
      const version = record.versions.find((one) => isLive(one, nowMs))
      const keyBytes = Buffer.byteLength(entry.key)
      sample.add(keyBytes, entry.bytes, 1)
      sampledBytes += itemBytes(partition, 0, keyBytes, storedBytesOf(record))
      sampled++
      if (version?.expiresAtMs) {
        withTtl++
        ttlMs += version.expiresAtMs - nowMs
      }
    }
  }
  const scaled = (count: number): number => (records * count) / Math.max(1, sampled)
  return {
    keys: scaled(sampled === 0 ? 1 : sample.keys),
    withTtl: scaled(withTtl),
    meanTtlMs: Math.round(ttlMs / Math.max(1, withTtl)),
    // The sample only tells what a record takes besides its key and values, because it may miss the few huge ones.
    bytes: sampled === records ? sample.bytes : Math.max(0, bytes + diskBytes - scaled(sampledBytes - sample.bytes)),
    partitions: own.length,
  }
}
