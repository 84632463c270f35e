// Asks the members for status that only they know: their transfer progress and whether they are bootstrapping. A member
// that does not answer in time is shown as this node last saw it.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import { partitionId } from '../core/ring/partition.ts'
import { QuorateError } from '../errors.ts'
import type { PeerLinks } from '../link/links.ts'
import type { ClusterStatus, KeyPlacement, Progress } from './api.ts'

export interface PollDeps {
  readonly links: Pick<PeerLinks, 'request'>
  readonly self: string
  /** Returns this node's own progress. */
  readonly progress: () => Progress
  readonly budgetMs: number
}

/** Returns null if the member does not answer. */
export async function progressOf(
  member: string,
  { links, self, progress, budgetMs }: PollDeps,
): Promise<Progress | null> {
  if (member === self) return progress()
  const reply = await unlessFailed(links.request(member, { type: 'progress' }, { budgetMs }))
  if (reply === null || reply.type === 'refused') return null
  return { open: reply.open, done: reply.done, keys: reply.keys, bytes: reply.bytes, leaving: reply.leaving }
}

/** Marks the reachable members that are bootstrapping with the public status `filling`. */
export async function withBootstrapping(status: ClusterStatus, { links, budgetMs }: PollDeps): Promise<ClusterStatus> {
  const members = status.members.map(async (member) => {
    if (member.status !== 'alive') return member
    const reply = await unlessFailed(links.request(member.name, { type: 'probe', member: member.name }, { budgetMs }))
    return reply?.type === 'probe' && reply.bootstrapping ? ({ ...member, status: 'filling' } as const) : member
  })
  return { ...status, members: await Promise.all(members) }
}

/**
 * Marks the bootstrapping replicas of a key. It sends a minimal list request, because every list reply carries that
 * flag.
 */
export async function withBootstrappingReplicas(
  placement: KeyPlacement,
  storedName: string,
  clusterView: ClusterView,
  { links, self, budgetMs }: PollDeps,
): Promise<KeyPlacement> {
  const { settings, version } = clusterView.settingsOf(storedName)
  const question = {
    type: 'list',
    bucket: storedName,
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

/** The reply, or null after an operating failure such as a timeout. */
export async function unlessFailed<T extends { readonly reply: unknown }>(
  answer: Promise<T>,
): Promise<T['reply'] | null> {
  try {
    return (await answer).reply
  } catch (error) {
    if (error instanceof QuorateError) return null
    throw error
  }
}
