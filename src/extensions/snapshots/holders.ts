// How a coordinator reaches the holders of a snapshot, itself included, and ends a snapshot there.

import type { SnapshotId } from './model/snapshot.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { RequestFailure } from '../../dynamo/coordinator/replicas/replica-answers.ts'
import type { ReplyOf, Request } from '../../support/protocol/messages.ts'

type SnapshotRequest = Extract<Request, { readonly type: `snapshot-${string}` }>

export interface HoldersDeps {
  readonly clusterView: () => ClusterView
  /** Sends a request to a member, which may be this node. Every failure is delivered as an answer. */
  readonly ask: <R extends SnapshotRequest>(
    member: string,
    request: R,
    budgetMs: number,
  ) => Promise<ReplyOf[R['type']] | RequestFailure>
}

/** The timeout of a release. It is short, because a member that misses a release drops its part by itself. */
const RELEASE_BUDGET_MS = 1000

/** The members to which the positions in an id refer. */
export function membersInOrder({ ring }: ClusterView): readonly string[] {
  return ring.members.toSorted()
}

/** The counted holders by name. Null if the member table is no longer that of the snapshot, which ends it. */
export function holdersOf(view: ClusterView, { membersDigest, holders }: SnapshotId): readonly string[] | null {
  if (membersDigest !== view.membersDigest) return null
  const members = membersInOrder(view)
  const names = holders.flatMap((position) => members[position] ?? [])
  return names.length > 0 && names.length === holders.length ? names : null
}

/** Tells members to drop their parts, and to resume if they still hold. */
export async function release({ ask }: HoldersDeps, members: readonly string[], nonce: string): Promise<void> {
  await Promise.all(members.map((member) => ask(member, { type: 'snapshot-release', nonce }, RELEASE_BUDGET_MS)))
}

export function endSnapshot(deps: HoldersDeps, id: SnapshotId): Promise<void> {
  return release(deps, holdersOf(deps.clusterView(), id) ?? [], id.nonce)
}

/** The names of the snapshot's buckets. There are none if no holder within reach still has its part. */
export async function bucketsOfSnapshot(deps: HoldersDeps, id: SnapshotId): Promise<readonly string[]> {
  for (const holder of holdersOf(deps.clusterView(), id) ?? []) {
    const answer = await deps.ask(holder, { type: 'snapshot-coverage', nonce: id.nonce }, RELEASE_BUDGET_MS)
    if (answer.type === 'snapshot-coverage' && answer.buckets.length > 0) return answer.buckets
  }
  return []
}
