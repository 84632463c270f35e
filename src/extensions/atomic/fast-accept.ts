// The fast path of an accept phase in which this node and any other acceptor are a quorum.
// It only counts votes. At the first answer that is not a vote, the round adopts its requests and runs the full phase.
//
// Invariant: this node votes only after another acceptor has.

import { AdoptableRequests } from '../../dynamo/coordinator/read/adoptable-requests.ts'
import type { Queued } from '../../dynamo/coordinator/replicas/single-requests.ts'
import type { AtomicPayload } from './request-batches.ts'
import type { AcceptReply, AcceptRequest } from './model/messages.ts'
import { withoutBase } from './accept-order.ts'
import { type Answer, isGranted } from './acceptor-answers.ts'

/** What the fast path needs from its round. */
export interface AcceptingRound {
  readonly self: string
  readonly acceptors: readonly string[]
  readonly deadlineAt: number
  readonly trace: string | null
  send(member: string, queued: Queued<AtomicPayload & { readonly request: AcceptRequest }, AcceptReply>): void
  askSelf(request: AcceptRequest, done: (answer: Answer) => void): void
  /** Gets every answer of a peer, also a late one. */
  observe(member: string, request: AcceptRequest, answer: Answer): void
}

export class FastAccept extends AdoptableRequests<Answer> {
  readonly request: AcceptRequest
  readonly #round: AcceptingRound
  #end: ((isChosen: boolean) => void) | null
  #hasVote = false

  /** `end` is called once: when the proposal is chosen, or when the full phase must take over. */
  constructor(round: AcceptingRound, request: AcceptRequest, end: (isChosen: boolean) => void) {
    super(round.acceptors)
    this.request = request
    this.#round = round
    this.#end = end
  }

  get payload(): this {
    return this
  }

  get deadlineAt(): number {
    return this.#round.deadlineAt
  }

  get trace(): string | null {
    return this.#round.trace
  }

  /** Marks all peers as asked before sending, because a synchronous answer may already trigger the full phase. */
  begin(): void {
    const round = this.#round
    for (const member of this.primaries) if (member !== round.self) this.noteAsked(member)
    for (const member of this.primaries) if (member !== round.self) round.send(member, this)
  }

  /** The member's answer, if it has come. */
  get(member: string): Answer | undefined {
    return this.answerAt(this.primaries.indexOf(member)) ?? undefined
  }

  override done(answer: Answer, member: string): void {
    if (member !== this.#round.self) this.#round.observe(member, this.request, answer)
    super.done(answer, member)
  }

  protected onReply(answer: Answer): void {
    const end = this.#end
    if (end === null) return
    const isVote = isGranted(answer)
    if (isVote && !this.#hasVote) return this.#vote()
    this.#end = null
    end(isVote)
  }

  #vote(): void {
    const { self } = this.#round
    this.#hasVote = true
    this.noteAsked(self)
    this.#round.askSelf(withoutBase(this.request), (answer) => this.done(answer, self))
  }
}
