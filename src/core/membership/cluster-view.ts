// What a node knows of its cluster, as the rooms that serve keys ask it. No more than the words: cluster/ keeps it, node/ hands it around.
// Invariant: answers change only between turns of the event loop, never while a caller computes with them.

import type { Ring } from '../ring/ring.ts'
import type { BucketSettings } from './bucket-settings.ts'
import type { EpochBounds } from './actor-epochs.ts'

/** The version of a bucket's settings while they are being settled: nothing is asked or answered on such a basis. */
export const NOT_FINALIZED = -1

export interface ClusterView {
  /** This node's member name. */
  readonly self: string
  readonly clusterId: string
  readonly ring: Ring
  /** Digest of all (member, storage) pairs; equal on two nodes iff they agree on which storage stands behind each name. */
  readonly membersDigest: string
  /** Equal only where the era is the same, too. */
  readonly syncDigest: string
  readonly epochBounds: EpochBounds
  /** Members come or go, and this node has not said yet that it has all that it is to hold then. */
  readonly isStreaming: boolean
  /** All members but those who are gone for good. */
  readonly participants: readonly string[]
  storageOf(member: string): string | undefined
  /** The settings in force for a bucket, with a version that is equal on two nodes iff the settings are, or `NOT_FINALIZED`. */
  settingsOf(bucket: string): { readonly settings: BucketSettings; readonly version: number }
}
