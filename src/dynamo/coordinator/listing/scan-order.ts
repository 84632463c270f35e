// The two orders of a listing, by hash and by key, and the check that a replica's reply keeps to its order.

import { compareUtf8 } from '../../../core/key-order.ts'
import { hexOf } from '../../../core/hash64.ts'
import { wordOfDigits } from '../../../core/hex.ts'
import { compareText } from '../../../core/membership/identity.ts'
import { firstHashOf, partitionOfHash } from '../../../core/ring/key-hash.ts'
import { includesPartition, partitionOf } from '../../../core/ring/partition.ts'
import type { ListPosition, ScanReply, ScanRequest } from '../../../support/protocol/listing-messages.ts'

/** The position just before a partition's first key. */
export function startOf(partition: number, partitions: number): ListPosition {
  return { hash: hexOf(firstHashOf(partition, partitions)), key: '' }
}

export function partitionAt({ hash }: ListPosition, partitions: number): number {
  return partitionOfHash({ hi: wordOfDigits(hash, 0) >>> 0, lo: 0 }, partitions)
}

export type Order<Position = ListPosition> = (a: Position, b: Position) => number

/** The order of keys by their UTF-8 bytes. The empty key comes first in both directions. */
export function keyOrder(isDescending: boolean): Order<Pick<ListPosition, 'key'>> {
  return (a, b) =>
    isDescending && a.key !== '' && b.key !== '' ? compareUtf8(b.key, a.key) : compareUtf8(a.key, b.key)
}

export function comparePositions(a: ListPosition, b: ListPosition): number {
  return compareText(a.hash, b.hash) || compareText(a.key, b.key)
}

/**
 * Checks that the keys follow `after`, are in order, and lie in the requested partitions. In hash order, `end` must be
 * the last key or the start of a later partition.
 */
export function isValidReply(reply: ScanReply, request: ScanRequest, partitions: number, compare: Order): boolean {
  const { keys, end, bootstrapping } = reply
  if (request.wantsCounts ? !hasValidCounts(reply, request) : reply.counts !== undefined) return false
  if (!hasValidSkips(reply, request, compare)) return false
  if (keys.length === 0 && end === null) return true
  const leftOut = new Set(request.salvage ? [] : bootstrapping.map(partitionOf))
  let previous = request.after ?? startOf(partitionOf(request.partitions[0] ?? 0), partitions)
  for (const entry of keys) {
    if (!hasHash(entry)) return false
    const partition = partitionAt(entry, partitions)
    if (!includesPartition(request.partitions, partition) || leftOut.has(partition)) return false
    if (compare(previous, entry) >= 0) return false
    previous = entry
  }
  if (end === null) return true
  const hasKeys = keys.length > 0
  // In key order, the end may be the last key, but a reply without keys must have advanced.
  if (request.range) return hasKeys ? compare(previous, end) <= 0 : compare(previous, end) < 0
  if (end.key === '') return hasHash(end) && partitionAt(end, partitions) > partitionAt(previous, partitions)
  return hasKeys && comparePositions(previous, end) === 0
}

/** The listing may continue from a skip, so each must be an advance. */
function hasValidSkips({ skips = [] }: ScanReply, { folders, after }: ScanRequest, compare: Order): boolean {
  return skips.every((key) => folders !== undefined && (after === null || compare(after, { ...after, key }) < 0))
}

/** Checks only the length of the hash, because the link has already validated its digits. */
function hasHash({ hash }: ListPosition): boolean {
  return hash.length === 16
}

/** Checks that the reply has counts instead of keys, and at most one for each partition that it answers for. */
function hasValidCounts({ keys, counts, bootstrapping }: ScanReply, { partitions }: ScanRequest): boolean {
  if (counts === undefined || keys.length > 0) return false
  const leftOut = new Set(bootstrapping)
  let next = 0
  for (const { partition } of counts) {
    const at = partitions.indexOf(partition, next)
    if (at < 0 || leftOut.has(partition)) return false
    next = at + 1
  }
  return true
}
