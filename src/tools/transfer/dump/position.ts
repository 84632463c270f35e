// How far an export or a backup has come. A checkpoint stores it as JSON, so it has all that a resumed run needs.

export type SnapshotState =
  | { readonly type: 'none' }
  /** The atomic buckets are being read from this snapshot. */
  | { readonly type: 'reading'; readonly id: string; readonly takenAt: string }
  /** All atomic buckets were read from one snapshot. */
  | { readonly type: 'complete'; readonly takenAt: string }
  /** The output began with a snapshot and continues with live data. `isMarked` is true once a record says so. */
  | { readonly type: 'abandoned'; readonly isMarked: boolean }

/** How far a differential backup has compared the cluster with its base. */
export interface Difference {
  /** The last key of the current bucket that was compared. The base continues after it. */
  lastKey: string | null
  /** The number of records that the current bucket takes from the base. */
  fromBase: number
  /** Lines of the current bucket that are too few to be worth compressing yet. */
  unwritten: string
  /** In all buckets so far: the records that were stored, the keys that are gone, and those that could not be read. */
  changed: number
  gone: number
  unreadable: number
}

export const NO_DIFFERENCE: Readonly<Difference> = {
  lastKey: null,
  fromBase: 0,
  unwritten: '',
  changed: 0,
  gone: 0,
  unreadable: 0,
}

export interface Position {
  readonly startedAt: string
  readonly buckets: readonly string[]
  /** The number of atomic buckets. With a snapshot, they are the first of `buckets`. */
  readonly atomicBuckets: number
  snapshot: SnapshotState
  /** The bucket that is being read, and the cursor in it; null before its first page. */
  index: number
  cursor: string | null
  keys: number
  values: number
  /** The keys that were left out because they cannot be read; absent if there are none. */
  lost?: number
  /** Some partition had no complete replica within reach. */
  isPartial?: boolean
  /** The cluster had a loss that the operator had not accepted. */
  mayLackKeys?: boolean
  /** This run or an earlier one has read from too few replicas to see every strict write. */
  isSalvaged?: boolean
  /** Present after the first page of a differential backup. */
  difference?: Readonly<Difference>
}
