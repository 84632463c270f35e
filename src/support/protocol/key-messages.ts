// The messages that read and write one key at a replica. `batch-messages.ts` has their forms for many keys.

import type { Split } from '../../core/bytes.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { TurnRequest } from './turn-messages.ts'

/**
 * Whether the replica is bootstrapping. `'resyncing'` means that it is not, but that a crash may have lost writes to
 * this bucket that it had acknowledged (replica/resync-state.ts).
 */
export type Bootstrapping = boolean | 'resyncing'

/**
 * Merges a key state. `intent` distinguishes a client's write, to which limits apply, from repair and handoff, to which
 * they do not.
 */
export interface WriteRequest extends KeyName {
  readonly type: 'write'
  readonly intent: 'client' | 'repair' | 'handoff'
  /** An encoded `KeyState` (core/causality/key-state.ts). A received one is never a `Split`. */
  readonly keyState: Uint8Array | Split
  /** If set, the receiver keeps the write as a hint for that member instead of merging it. */
  readonly hintFor: string | null
  /** Whether to acknowledge only after the fsync, instead of after the merge in memory. */
  readonly durable: boolean
  /** Digest of (member name, storage) pairs as the sender knows them. */
  readonly membersDigest: string
  readonly settingsVersion: number
  /**
   * For hinted handoff: an encoded `DotSet` of the writes that were superseded within the hint before reaching any
   * primary replica. Absent if there are none.
   */
  readonly mergedAway?: Uint8Array
  /** The higher sibling limits apply. */
  readonly relaxesLimits?: boolean
  /** For a conditional write: the timestamp of its turn, without which the receiver refuses it, or `PASSED`. */
  readonly turn?: number
}

export interface WriteReply {
  readonly type: 'write'
  /** `stored`: merged now. `already`: the replica had seen it before. `hinted`: kept as a hint for another member. */
  readonly outcome: 'stored' | 'already' | 'hinted'
  /** Whether the write was durable before this reply. */
  readonly durable: boolean
  /** Whether the key already had a live version, not counting duplicate attempts of this write. */
  readonly hadLiveValue: boolean
  /** The number of live versions after the write; duplicate attempts count once. */
  readonly siblings: number
  /**
   * The replica's context as an encoded `DotSet`. It is sent only by a complete replica that now holds exactly this
   * version, and only to a coordinator that is not a primary replica of the key.
   */
  readonly context: Uint8Array | null
  /**
   * The encoded dots of the key state that this replica has dropped as superseded (a read leaves them out), or null.
   */
  readonly refusedDots: Uint8Array | null
  readonly bootstrapping: Bootstrapping
}

/** Reads the receiver's state of a key. */
export interface ReadRequest extends KeyName {
  readonly type: 'read'
  /** If the receiver's digest equals this one, it leaves the key state out of its reply. */
  readonly expectDigest: string | null
  /** Encoded `DotSet` that the answer must include, or null. */
  readonly mustInclude: Uint8Array | null
  /** The receiver acts as a fallback for unreachable primary replicas and answers from its hints. */
  readonly fallback: boolean
  readonly membersDigest: string
  readonly settingsVersion: number
  /** The receiver reports a damaged value as lost, instead of fetching it from other replicas. */
  readonly ownCopyOnly?: boolean
  /** The receiver gives the sender the key's turn before it reads, or else refuses. */
  readonly turn?: TurnRequest
}

export interface ReadReply {
  readonly type: 'read'
  /**
   * A digest over the dots of all versions including tombstones, the token tombstones and the context. For an absent key
   * it may carry the replica's eviction mark instead (`evictedDigest`).
   */
  readonly digest: string
  /**
   * An encoded `KeyState`, never a `Split` when received. Null if the digest was the expected one or the key is
   * unknown.
   */
  readonly keyState: Uint8Array | Split | null
  /**
   * The part of `mustInclude` that this replica has not seen, as an encoded `DotSet`; null if it has seen all of it.
   */
  readonly missing: Uint8Array | null
  /** The reply of a bootstrapping replica does not count towards R and is not merged. */
  readonly bootstrapping: Bootstrapping
  /**
   * The partition is moving and this state predates the move, so streaming delivers it to the new primary replicas
   * before they serve reads.
   */
  readonly predatesMove: boolean
}
