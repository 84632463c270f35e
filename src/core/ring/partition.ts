// A partition id names one of the Q equal ranges of the hash space, for one replication factor n. Clocks, Merkle trees,
// repair and accounting are all per partition id.

/** (partition, n) packed into one integer: partition · 16 + n. */
export type PartitionId = number

export interface KeyName {
  readonly partition: PartitionId
  /** The stored name, which includes the bucket's generation (core/bucket-generation.ts). */
  readonly bucket: string
  readonly key: string
}

/** One request needs its key's id several times in a row, and a map must hash each new string. */
const last = { bucket: '', key: '', id: '0:' }

/** A key for maps and sets, which is unambiguous whatever characters the names contain. */
export function idOf({ bucket, key }: Pick<KeyName, 'bucket' | 'key'>): string {
  if (key !== last.key || bucket !== last.bucket) {
    last.id = `${bucket.length}:${bucket}${key}`
    last.bucket = bucket
    last.key = key
  }
  return last.id
}

/** The greatest replication factor that a bucket can ask for. */
export const REPLICAS_MAX = 15

export function partitionId(partition: number, n: number): PartitionId {
  return partition * 16 + n
}

/** The partition's number, from 0 to Q−1. */
export function partitionOf(id: PartitionId): number {
  return id >>> 4
}

/** The bucket's configured replication factor. */
export function replicationOf(id: PartitionId): number {
  return id & 15
}

/**
 * Whether the ascending `ids` include this partition's number. A listing in key order names many partitions in each
 * request, and a `Set` of them would cost more than a small page.
 */
export function includesPartition(ids: readonly PartitionId[], partition: number): boolean {
  if (partition < ids.length && partitionOf(ids[partition] as PartitionId) === partition) return true
  let low = 0
  let high = ids.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (partitionOf(ids[middle] as PartitionId) < partition) low = middle + 1
    else high = middle
  }
  return low < ids.length && partitionOf(ids[low] as PartitionId) === partition
}
