// Asks one primary replica, local or remote, for its part of a listing. `replicas.ts` does the same for single keys.
//
// Invariant: a reply is discarded if it was built on a different member table or bucket settings, or if the member's
// storage has since been replaced.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import { QuorateError } from '../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { ListReply, ListRequest } from '../protocol/messages.ts'

type Question = Omit<ListRequest, 'type'>

export interface ListingPrimaries {
  readonly clusterView: () => ClusterView
  readonly peers: Peers
  readonly monotonic: () => number
  /** Lists the local replica, and resolves once the listed state is durable. */
  readonly listHere: (question: Question, budgetMs: number) => Promise<ListReply>
  /** Synchronizes bucket settings with the member. */
  readonly correctSettings: (member: string, correction: Uint8Array | null) => Promise<void>
}

/**
 * Returns null on a refusal, or without a reply by `deadlineAt` (monotonic). Retries once after a `stale-settings`
 * refusal.
 */
export async function askPrimary(
  primaries: ListingPrimaries,
  member: string,
  question: Question,
  deadlineAt: number,
  isAgain: boolean = false,
): Promise<ListReply | null> {
  const budgetMs = deadlineAt - primaries.monotonic()
  try {
    const { self, membersDigest, settingsOf } = primaries.clusterView()
    if (member === self) {
      const isCurrent =
        question.membersDigest === membersDigest && question.settingsVersion === settingsOf(question.bucket).version
      return isCurrent ? await primaries.listHere(question, budgetMs) : null
    }
    const { reply, storage } = await primaries.peers.request(member, { type: 'list', ...question }, { budgetMs })
    if (reply.type === 'refused' && reply.reason === 'stale-settings' && !isAgain) {
      await primaries.correctSettings(member, reply.correction)
      return await askPrimary(primaries, member, question, deadlineAt, true)
    }
    return reply.type === 'refused' || storage !== primaries.clusterView().storageOf(member) ? null : reply
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    return null
  }
}
