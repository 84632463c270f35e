// What a snapshot adds to the options and outcomes of a listing.

import type { Found } from '../../../dynamo/coordinator/operations.ts'
import type { EndCause } from './messages.ts'
import type { SnapshotId } from './snapshot.ts'

declare module '../../../dynamo/coordinator/operations.ts' {
  interface ListOptions {
    /** Lists an atomic bucket as of this snapshot, in hash order, and gives the page `found`. */
    readonly snapshot?: SnapshotId
  }

  interface Page {
    /** With `snapshot`: the value of each key, unless the page has `exported`. */
    readonly found?: readonly SnapshotValue[]
  }

  interface ListFailures {
    readonly snapshots: SnapshotFailure
  }
}

/** What a snapshot has for a key. */
export type SnapshotValue = Pick<Found, 'versions' | 'etag' | 'revision'>

export interface BadSnapshot {
  readonly type: 'bad-snapshot'
  readonly cause: 'altered' | 'other-bucket'
}

export type SnapshotFailure =
  | BadSnapshot
  /** `member` is the holder that has reported the end, unless the coordinator knew of it. */
  | { readonly type: 'snapshot-expired'; readonly cause: EndCause; readonly member: string | null }
  | { readonly type: 'holders-unreachable'; readonly members: readonly string[] }
