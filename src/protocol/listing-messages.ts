// The messages with which a coordinator lists a replica's keys. `scan` covers many partitions.
// `list` covers one, and is all that members below `SCAN_LEVEL` know, so it is converted to a scan at either end.

import type { PartitionId } from '../core/ring/partition.ts'
import type { Bootstrapping } from './key-messages.ts'

export const SCAN_LEVEL = 2

/** A place in the (hash, key) order of a bucket. The hash is 16 hex digits, and the empty key precedes all others. */
export interface ListPosition {
  readonly hash: string
  readonly key: string
}

/** `digest` is the same on replicas that hold the same versions, so keys on which they agree need no further read. */
export interface ListedKey extends ListPosition {
  readonly digest: string
  readonly live: boolean
}

/** Keys in UTF-8 byte order, from `start` up to, but not including, `end`. */
export interface KeyRange {
  readonly start: string
  readonly end: string | null
  readonly isDescending: boolean
}

export interface ScanRequest {
  readonly type: 'scan'
  readonly bucket: string
  /** Ascending. */
  readonly partitions: readonly PartitionId[]
  readonly prefix: string
  /** A position in the first partition, after which the scan begins. */
  readonly after: ListPosition | null
  readonly limit: number
  readonly membersDigest: string
  readonly settingsVersion: number
  /** Lists all the partitions together in this order. Only the key of a position then counts, and `end` may be any key. */
  readonly range?: KeyRange | undefined
}

export interface ScanReply {
  readonly type: 'scan'
  /** In order. */
  readonly keys: readonly ListedKey[]
  /** Its last key or the start of a partition: the reply says nothing about what follows. Null if it covers everything. */
  readonly end: ListPosition | null
  /** The partitions that were left out, because the replica does not have all of their data yet. */
  readonly bootstrapping: readonly PartitionId[]
  readonly resyncing: readonly PartitionId[]
}

export interface ListRequest extends Omit<ScanRequest, 'type' | 'partitions' | 'range'> {
  readonly type: 'list'
  readonly partition: PartitionId
}

export interface ListReply {
  readonly type: 'list'
  readonly bootstrapping: Bootstrapping
  readonly keys: readonly ListedKey[]
  /** Whether the reply ends at its last key. */
  readonly more: boolean
}

/** For a scan of one partition. */
export function listRequestOf({ partitions: [partition = 0], ...scan }: ScanRequest): ListRequest {
  return { ...scan, type: 'list', partition }
}

export function scanReplyOf({ bootstrapping, keys, more }: ListReply, partitions: readonly PartitionId[]): ScanReply {
  if (bootstrapping === true) return { type: 'scan', keys: [], end: null, bootstrapping: partitions, resyncing: [] }
  // A reply that is cut off before its first key gets an end that no coordinator accepts.
  const { hash, key } = keys.at(-1) ?? { hash: '', key: '' }
  const end = more ? { hash, key } : null
  return { type: 'scan', keys, end, bootstrapping: [], resyncing: bootstrapping ? partitions : [] }
}
