// What only each member itself can say: how far it is with what is to be with it, and whether it has all of a partition. Asks them, for
// operators. Reads only. Invariant: whoever does not answer in time holds up no answer, and is shown as this node sees him.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import { partitionId } from '../core/ring/partition.ts'
import { QuorateError } from '../errors.ts'
import type { PeerLinks } from '../link/links.ts'
import type { ClusterStatus, KeyPlacement, Progress } from './api.ts'

export interface PollDeps {
  readonly links: Pick<PeerLinks, 'request'>
  readonly self: string
  /** This node's own. */
  readonly progress: () => Progress
  readonly budgetMs: number
}

/** Null: it did not say. */
export async function progressOf(
  member: string,
  { links, self, progress, budgetMs }: PollDeps,
): Promise<Progress | null> {
  if (member === self) return progress()
  const reply = await unlessFailed(links.request(member, { type: 'progress' }, { budgetMs }))
  if (reply === null || reply.type === 'refused') return null
  return { open: reply.open, done: reply.done, keys: reply.keys, bytes: reply.bytes, leaving: reply.leaving }
}

/** Besides being there, a member may lack what it is to hold. */
export async function withBootstrapping(status: ClusterStatus, { links, budgetMs }: PollDeps): Promise<ClusterStatus> {
  const members = status.members.map(async (member) => {
    if (member.status !== 'alive') return member
    const reply = await unlessFailed(links.request(member.name, { type: 'probe', member: member.name }, { budgetMs }))
    return reply?.type === 'probe' && reply.bootstrapping ? ({ ...member, status: 'filling' } as const) : member
  })
  return { ...status, members: await Promise.all(members) }
}

/** Any answer on a partition says whether it counts. */
export async function withBootstrappingReplicas(
  placement: KeyPlacement,
  bucket: string,
  clusterView: ClusterView,
  { links, self, budgetMs }: PollDeps,
): Promise<KeyPlacement> {
  const { settings, version } = clusterView.settingsOf(bucket)
  const question = {
    type: 'list',
    bucket,
    partition: partitionId(placement.partition, settings.n),
    prefix: '',
    after: null,
    limit: 1,
    membersDigest: clusterView.membersDigest,
    settingsVersion: version,
  } as const
  const replicas = placement.replicas.map(async (replica) => {
    if (replica.node === self || replica.state !== 'reachable') return replica
    const reply = await unlessFailed(links.request(replica.node, question, { budgetMs }))
    return reply?.type === 'list' && reply.bootstrapping ? ({ ...replica, state: 'filling' } as const) : replica
  })
  return { ...placement, replicas: await Promise.all(replicas) }
}

async function unlessFailed<T extends { readonly reply: unknown }>(answer: Promise<T>): Promise<T['reply'] | null> {
  try {
    return (await answer).reply
  } catch (error) {
    if (error instanceof QuorateError) return null
    throw error
  }
}
