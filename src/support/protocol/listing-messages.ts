// The messages with which a coordinator lists a replica's keys. `scan` covers many partitions. Members below `LEVEL_OF.scans`
// know only `list`, which covers one, so both ends convert between a `list` and a `scan` of one partition.

import type { PartitionId } from '../../core/ring/partition.ts'
import type { Bootstrapping } from './key-messages.ts'

/** A place in the (hash, key) order of a bucket. The hash is 16 hex digits, and the empty key precedes all others. */
export interface ListPosition {
  readonly hash: string
  readonly key: string
}

/** `digest` is the same on replicas that hold the same versions, so keys on which they agree need no further read. */
export interface ListedKey extends ListPosition {
  readonly digest: string
  /** Null if a transaction has locked the key, so that only a read can tell. */
  readonly live: boolean | null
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
  /**
   * If set, the keys of all the partitions are listed together in key order. Only the key of a position then matters,
   * and `end` may be any key.
   */
  readonly range?: KeyRange | undefined
  /** Bootstrapping partitions are listed too. Feature level 3. */
  readonly salvage?: boolean
  /** The reply has `counts` instead of keys, and `limit` does not apply. Only in hash order. Feature level 5. */
  readonly wantsCounts?: boolean
}

/** What a replica would list of one partition. */
export interface PartitionCount {
  readonly partition: PartitionId
  /** The number of live keys. Null if a transaction has locked a key. */
  readonly live: number | null
  /** 53 bits that are the same on replicas that would list the same keys in the same states. */
  readonly digest: number
}

export interface ScanReply {
  readonly type: 'scan'
  /** In order. */
  readonly keys: readonly ListedKey[]
  /**
   * The position up to which the reply is complete: its last key, or the start of a partition. Null if it covers
   * everything.
   */
  readonly end: ListPosition | null
  /** The partitions that were left out, because the replica does not have all of their data yet. */
  readonly bootstrapping: readonly PartitionId[]
  readonly resyncing: readonly PartitionId[]
  /** In order, and without the partitions that have nothing to list. */
  readonly counts?: readonly PartitionCount[] | undefined
}

export interface ListRequest extends Omit<ScanRequest, 'type' | 'partitions' | 'range' | 'salvage' | 'wantsCounts'> {
  readonly type: 'list'
  readonly partition: PartitionId
}

export interface ListReply {
  readonly type: 'list'
  readonly bootstrapping: Bootstrapping
  readonly keys: readonly ListedKey[]
  /** Whether more keys may follow the last one. */
  readonly more: boolean
}

/** For a scan of one partition. */
export function listRequestOf({ partitions: [partition = 0], ...scan }: ScanRequest): ListRequest {
  return { ...scan, type: 'list', partition }
}

export function scanReplyOf({ bootstrapping, keys, more }: ListReply, partitions: readonly PartitionId[]): ScanReply {
  if (bootstrapping === true) return { type: 'scan', keys: [], end: null, bootstrapping: partitions, resyncing: [] }
  // A reply that claims more keys but has none is malformed, so give it an end that no coordinator accepts.
  const { hash, key } = keys.at(-1) ?? { hash: '', key: '' }
  const end = more ? { hash, key } : null
  return { type: 'scan', keys, end, bootstrapping: [], resyncing: bootstrapping ? partitions : [] }
}
