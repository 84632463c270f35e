// Measures this node's live data and the room for more, in memory and on disk. Caches and values that can move to disk
// need no room in memory.

import type { AbsenceReply } from '../../../support/protocol/removal-messages.ts'
import type { DiskMetrics } from '../../../dynamo/storage/space/disk-budget.ts'
import type { ControlPlane } from '../control-plane.ts'
import { movableBytesOf } from './movable-bytes.ts'
import type { NodeOptions } from '../options.ts'
import type { StorageLayer } from '../storage-layer.ts'

export function roomOf(
  parts: StorageLayer & ControlPlane,
  { limits }: NodeOptions,
): Pick<AbsenceReply, 'memory' | 'disk'> {
  const { memtable, space, status } = parts.storage
  const { valueStats, capacity } = status
  const { spareBytes } = space
  const { disk, exceeded } = capacity
  const evictableBytes = evictableBytesOf(parts)
  const memory = {
    dataBytes: Math.max(0, memtable.totalBytes - evictableBytes),
    freeBytes: exceeded.memory ? 0 : Math.max(0, spareBytes + evictableBytes),
  }
  const bytesMax = disk ? diskBytesMax(disk, limits.diskSharers) : 0
  if (!disk || bytesMax === 0) return { memory, disk: null }
  const freeBytes = exceeded.disk ? 0 : Math.max(0, bytesMax - disk.usedBytes - disk.reserveBytes)
  return { memory, disk: { dataBytes: memtable.totalBytes + valueStats.liveBytes, freeBytes } }
}

/** Splits the `dataBytes` of `roomOf` by the replication factors of the buckets. */
export function sizesByFactor(parts: StorageLayer & ControlPlane): NonNullable<AbsenceReply['sizes']> {
  const { memtable } = parts.storage
  const byFactor = Map.groupBy(memtable.buckets(), (bucket) => parts.buckets.resolve(bucket).settings.n)
  return [...byFactor].map(([n, buckets]) => {
    const usages = buckets.map((bucket) => memtable.usageOf(bucket))
    const bytes = usages.reduce((sum, usage) => sum + usage.bytes, 0)
    const inFiles = usages.reduce((sum, usage) => sum + usage.diskBytes, 0)
    return { n, memory: Math.max(0, bytes - evictableBytesOf(parts, n)), disk: bytes + inFiles }
  })
}

/** With `n`, only the buckets of that replication factor count. */
export function evictableBytesOf(parts: StorageLayer & ControlPlane, n?: number): number {
  const caches = [...parts.replica.evictor.buckets].filter(({ settings }) => n === undefined || settings.n === n)
  return caches.reduce((sum, { bytes }) => sum + bytes, movableBytesOf(parts, n))
}

/**
 * The size to which the data directory can grow: its budget, or what the file system leaves, whichever is less. The
 * processes of one node share the free space.
 */
export function diskBytesMax({ bytesMax, usedBytes, freeBytes, totalBytes }: DiskMetrics, processes: number): number {
  const limits = [bytesMax, totalBytes === 0 ? 0 : usedBytes + Math.floor(freeBytes / processes)].filter(
    (limit) => limit > 0,
  )
  return limits.length === 0 ? 0 : Math.min(...limits)
}
