// Deletes or clears a bucket by raising its generation on every member (core/bucket-generation.ts). It takes two
// exchanges of the bucket table. The first shows that all members answer, and tells this node the latest generation.
// The second spreads the new one. No promises are needed, because a deletion conflicts with nothing: a higher
// generation wins every merge. Each member then removes the old records in the background (repair/bucket-sweeper.ts).
//
// Clearing carries the settings into the next generation, and must lose against a concurrent deletion. It therefore
// starts from an entry that every member has confirmed as its latest, and raises the generation by one. A deletion that
// it has not seen starts from that generation or a later one, and raises it by two. Clearing a bucket that is not
// configured is deleting it. A deletion that reserves the mode again raises the generation by three, so that it does
// not share one with a concurrent deletion that leaves the default mode.
//
// Invariant: success is reported only once the new generation is durable on every member.

import { GENERATION_MAX } from '../core/bucket-generation.ts'
import type { BucketCatalog, BucketPrecondition, BucketState } from './bucket-catalog.ts'
import type { BucketPeers } from './bucket-peers.ts'
import type { BucketReservation } from './bucket-reservation.ts'

/** A deleted name keeps its entry in the bucket table, which members exchange whole. */
export const DELETED_NAMES_MAX = 10_000

/** Nodes below level 2 raise the generation by one when they delete. */
const FEATURES = {
  delete: { level: 1, feature: 'deleting a bucket' },
  clear: { level: 2, feature: 'clearing a bucket' },
} as const
/** An exchange is repeated only if the bucket changed again during the previous one. */
const EXCHANGES_MAX = 16

export type BucketDeletion =
  | { readonly type: 'deleted' }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  /** Nothing was deleted. */
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  /** The deletion has begun. These members will apply it when they next sync with a member that has it. */
  | { readonly type: 'unconfirmed'; readonly members: readonly string[] }
  | { readonly type: 'upgrade-required'; readonly feature: string; readonly members: readonly string[] }
  | { readonly type: 'deletion-limit'; readonly of: 'names' | 'generations'; readonly limit: number }

export interface BucketDeletionDeps {
  readonly catalog: BucketCatalog
  readonly peers: BucketPeers
  readonly reservation: BucketReservation
  readonly membersBelow: (level: number) => readonly string[]
}

export async function deleteBucket(
  { catalog, peers, reservation, membersBelow }: BucketDeletionDeps,
  bucket: string,
  kind: 'delete' | 'clear',
  precondition?: BucketPrecondition,
): Promise<BucketDeletion> {
  for (let exchanges = 1; ; exchanges++) {
    const [{ unreachable }, sent] = [peers, catalog.entryOf(bucket)]
    const silent = unreachable.length > 0 ? unreachable : await peers.exchangeTables(peers.others)
    if (silent.length > 0) return { type: 'members-unreachable', members: silent }
    const latest = catalog.entryOf(bucket)
    if (kind === 'delete' || latest === sent || latest.revision === 0) break
    if (exchanges === EXCHANGES_MAX) return { type: 'members-unreachable', members: peers.others }
  }
  const { level, feature } = FEATURES[kind]
  const older = membersBelow(level)
  if (older.length > 0) return { type: 'upgrade-required', feature, members: older }
  const current = catalog.stateOf(bucket)
  if (precondition?.(current) === false) return { type: 'precondition-failed', current }
  const entry = catalog.entryOf(bucket)
  const { generation } = entry
  const raised =
    kind === 'clear' && current.configured
      ? { ...entry, generation: generation + 1 }
      : (reservation.afterDeletion(bucket, generation + 3) ??
        catalog.unconfigured(generation + (current.configured ? 2 : 1)))
  if (raised.generation > GENERATION_MAX) return { type: 'deletion-limit', of: 'generations', limit: GENERATION_MAX }
  if (generation === 0 && catalog.deletedNames >= DELETED_NAMES_MAX)
    return { type: 'deletion-limit', of: 'names', limit: DELETED_NAMES_MAX }

  catalog.mergeEntry(bucket, raised)
  await catalog.synced()
  // Repeat for members that join meanwhile: they may have fetched the table from one that lacked the deletion.
  const told = new Set<string>()
  for (let next = peers.others; next.length > 0; next = peers.others.filter((member) => !told.has(member))) {
    const missed = await peers.exchangeTables(next)
    if (missed.length > 0) return { type: 'unconfirmed', members: missed }
    for (const member of next) told.add(member)
  }
  return { type: 'deleted' }
}
