// Asks one home for its part of a listing, wherever it is: what `replicas.ts` is to a key. Knows nothing of pages or quorums. Invariant: no
// answer counts that is built on other members or settings, or comes from a storage that has been replaced.

import type { ClusterView } from '../core/membership/cluster-view.ts'
import { QuorateError } from '../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { ListReply, ListRequest } from '../protocol/messages.ts'

type Question = Omit<ListRequest, 'type'>

export interface ListingPrimaries {
  readonly clusterView: () => ClusterView
  readonly peers: Peers
  readonly monotonic: () => number
  /** This node's own part, once it is durable. */
  readonly listHere: (question: Question, budgetMs: number) => Promise<ListReply>
  /** Brings the two sides' bucket settings together. */
  readonly correctSettings: (member: string, correction: Uint8Array | null) => Promise<void>
}

/** Null: no answer by `deadlineAt` (monotonic), or a refusal. After one for other settings it asks once more. */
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
