// The interface through which higher modules reach other nodes: send a request to a member by name, with a time budget,
// and check whether it is reachable. Connections, frames and addresses stay inside `link`.

import { type QuorateError, reportIfBug } from '../../errors.ts'
import type { Reply, ReplyOf, Request } from '../../support/protocol/messages.ts'
import type { Sender } from '../../support/protocol/peer-requests.ts'

/** A reply, with the identity of the storage that sent it. */
export interface Answer<T extends Reply> {
  readonly reply: T
  readonly storage: string
  /** The sender's HLC time when it replied. */
  readonly time: number
}

/** The possible answers to a request: the reply of its type, or a refusal. */
export type AnswerTo<R extends Request> = Answer<ReplyOf[R['type']] | Extract<Reply, { type: 'refused' }>>

export interface RequestOptions {
  readonly budgetMs: number
  /** The HLC time to send; by default the node's current one. */
  readonly time?: number
  readonly trace?: string | null
}

export interface Peers {
  /**
   * Sends a request to a member. Resolves with its reply (a `refused` reply included).
   * Rejects with `unreachable` when nothing was sent, `timeout` or `closed` when it may or may not have been received,
   * `overloaded` when the link's queue is full (nothing sent).
   */
  request<R extends Request>(member: string, request: R, options: RequestOptions): Promise<AnswerTo<R>>
  /**
   * Like `request` but without a promise, for the hot path. `done` runs exactly once and must not throw. It runs while
   * the reply is being read, or before `ask` returns if nothing can be sent.
   */
  ask<R extends Request>(
    member: string,
    request: R,
    options: RequestOptions,
    done: (answer: AnswerTo<R> | QuorateError) => void,
  ): void
  /** Whether the member's link is open and responsive, so that a request could be sent now. */
  reachable(member: string): boolean
  /** The peers that answer much later than the others (`slow-members.ts`), or are silent. Other nodes may disagree. */
  readonly slow: ReadonlySet<string>
  /** The peers that have just stopped answering, although their links are still open (`support/silence.ts`). */
  readonly silent: ReadonlySet<string>
  /** The members that most of their peers find slow, which may include this node. All nodes soon have the same set. */
  readonly declaredSlow: ReadonlySet<string>
  /**
   * The members that cannot store writes, because they are full, their files cannot be written or their disk hangs. The
   * set may include this node.
   */
  readonly unwritable: ReadonlySet<string>
  /** The peers that say that they have been away, and may still lack the writes of that time (`repair/catch-up.ts`). */
  readonly catchingUp: ReadonlySet<string>
  /** The round trips to the measured peers, in milliseconds. Empty if they are about equally far (`distances.ts`). */
  readonly distances: ReadonlyMap<string, number>
  /** The monotonic time at which anything was last received from the member, or null. */
  lastHeardAt(member: string): number | null
  /** Calls back whenever a member becomes reachable or unreachable. Returns a function that unsubscribes. */
  onChange(listener: (member: string, reachable: boolean) => void): () => void
}

/**
 * Handles all requests from peers; `from` is authenticated by the handshake. It must finish within the budget or soon
 * after, if necessary by rejecting with `timeout`, because until then the request counts against the link's
 * `inboundMax`.
 */
export type RequestHandler = (
  from: Sender,
  request: Request,
  context: { readonly budgetMs: number; readonly time: number; readonly trace: string | null },
) => Promise<Reply> | Reply

/**
 * Asks a member, for a caller that treats every failure alike. Resolves with null if the member refuses, cannot be
 * reached or does not reply in time, and never rejects.
 */
export function askPeer<R extends Request>(
  peers: Pick<Peers, 'request'>,
  member: string,
  request: R,
  budgetMs: number,
): Promise<Answer<ReplyOf[R['type']]> | null> {
  return peers.request(member, request, { budgetMs }).then(
    (answer) => (answer.reply.type === request.type ? (answer as Answer<ReplyOf[R['type']]>) : null),
    (error: unknown) => {
      reportIfBug(error)
      return null
    },
  )
}
