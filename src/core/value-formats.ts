// The one interface through which the Dynamo store knows the values of its extensions. To the store, a value is bytes.
// But an atomic key keeps a Paxos register in those bytes, and a counter, set or map keeps a state that must be joined,
// so replicas, repair and coordinators have a few questions about them. `server/node/value-formats.ts` answers those.
//
// A reader of the store can take each answer for a plain value: false, 0 or null, unless its comment says otherwise.

import type { KeyState } from './causality/key-state.ts'
import type { ConflictMode } from './causality/merge-policy.ts'
import type { Version } from './causality/version.ts'

export interface ValueFormats {
  /** Whether a transaction holds the version. It then looks expired, but must stay until the transaction has ended. */
  readonly isLocked: (version: Version) => boolean
  /** Whether a value of an atomic bucket came here by anti-entropy, and so is not this replica's own Paxos vote. */
  readonly isCopy: (bytes: Uint8Array) => boolean
  /** Marks the values of an atomic key as such copies. */
  readonly asCopies: <State extends Pick<KeyState, 'versions'>>(keyState: State) => State

  /** Whether the version has removed parts of its siblings' values. Such removals must outlive its expiry. */
  readonly hasRemovals: (version: Version) => boolean
  /** The time of the version's latest removal. */
  readonly removedAtMsOf: (version: Version) => number
  /** The removals in a value, for its expiry marker to keep. */
  readonly removalsOf: (bytes: Uint8Array, mode: ConflictMode) => Uint8Array | null
  /** The one version that replaces all of a key's versions after some that have removals have expired. */
  readonly joinedAfterExpiry: (
    versions: readonly Version[],
    mode: ConflictMode,
    nowMs: number,
  ) => Pick<Version, 'content' | 'expiresAtMs'> | null

  /** Whether `next` only removes elements from the collection that is `held`. Throws `MalformedBytes`. */
  readonly removesElements: (next: Version, held: Version, mode: ConflictMode) => boolean
  /** Whether a version that is written to a bucket of counters, sets or maps holds a plain value instead. */
  readonly isForeign: (version: Version) => boolean
  /** Whether a bucket of this mode could have stored the live version. A plain value fits `siblings` and `lww`. */
  readonly fitsMode: (version: Version, mode: ConflictMode) => boolean
  /**
   * The versions that a read would show if its replicas held `held`, which includes a live one. Plain values are shown
   * as they are. Null if only a quorum read can tell.
   */
  readonly shownOf: (mode: ConflictMode, held: readonly Version[], nowMs: number) => readonly Version[] | null
}
