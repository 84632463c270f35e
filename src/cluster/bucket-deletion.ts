// Deletes a bucket by raising its generation on every member (core/bucket-generation.ts). It takes two exchanges of the
// bucket table. The first shows that all members answer, and tells this node the latest generation. The second spreads
// the new one. No promises are needed, because a deletion conflicts with nothing: a higher generation wins every merge.
// Each member then removes the old records in the background (repair/bucket-sweeper.ts).
//
// Invariant: success is reported only once the new generation is durable on every member.

import { GENERATION_MAX } from '../core/bucket-generation.ts'
import type { BucketCatalog, BucketState } from './bucket-catalog.ts'
import type { BucketPeers } from './bucket-peers.ts'

/** A deleted name keeps its entry in the bucket table, which members exchange whole. */
export const DELETED_NAMES_MAX = 10_000

const FEATURE_LEVEL = 1

export type BucketDeletion =
  | { readonly type: 'deleted' }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  /** Nothing was deleted. */
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  /** The deletion has begun, and these members complete it when they next hear from another. */
  | { readonly type: 'unconfirmed'; readonly members: readonly string[] }
  | { readonly type: 'upgrade-required'; readonly feature: string; readonly members: readonly string[] }
  | { readonly type: 'deletion-limit'; readonly of: 'names' | 'generations'; readonly limit: number }

export interface BucketDeletionDeps {
  readonly catalog: BucketCatalog
  readonly peers: BucketPeers
  readonly membersBelow: (level: number) => readonly string[]
}

export async function deleteBucket(
  { catalog, peers, membersBelow }: BucketDeletionDeps,
  bucket: string,
  precondition?: (current: BucketState) => boolean,
): Promise<BucketDeletion> {
  const { unreachable } = peers
  const silent = unreachable.length > 0 ? unreachable : await peers.exchangeTables(peers.others)
  if (silent.length > 0) return { type: 'members-unreachable', members: silent }
  const older = membersBelow(FEATURE_LEVEL)
  if (older.length > 0) return { type: 'upgrade-required', feature: 'deleting a bucket', members: older }
  const current = catalog.stateOf(bucket)
  if (precondition?.(current) === false) return { type: 'precondition-failed', current }
  const generation = catalog.generationOf(bucket)
  if (generation === GENERATION_MAX) return { type: 'deletion-limit', of: 'generations', limit: GENERATION_MAX }
  if (generation === 0 && catalog.deletedNames >= DELETED_NAMES_MAX)
    return { type: 'deletion-limit', of: 'names', limit: DELETED_NAMES_MAX }

  catalog.mergeEntry(bucket, catalog.unconfigured(generation + 1))
  await catalog.synced()
  // A node that joins meanwhile may have fetched its table from a member that had not heard yet.
  const told = new Set<string>()
  for (let next = peers.others; next.length > 0; next = peers.others.filter((member) => !told.has(member))) {
    const missed = await peers.exchangeTables(next)
    if (missed.length > 0) return { type: 'unconfirmed', members: missed }
    for (const member of next) told.add(member)
  }
  return { type: 'deleted' }
}
