// A full accept phase usually asks all acceptors at once. These are the two cases in which some must wait for the vote
// of another. Each wraps the function that asks one acceptor.

import type { AcceptRequest } from '../../support/protocol/atomic-messages.ts'
import { type Answer, isGranted, NOT_ASKED } from './acceptor-answers.ts'

export type Ask = (member: string, request: AcceptRequest, done: (answer: Answer) => void) => void

/**
 * A proposal that skipped the prepare phase is valid only once another acceptor has voted for it. So this holds back the
 * proposer's own vote until then, and answers in its place if all others have failed to vote.
 */
export class OwnVoteLast {
  readonly #self: string
  readonly #askPeer: Ask
  readonly #askSelf: Ask
  /** The peers that have not been asked yet. */
  #unasked: number
  /** The peers that have voted or may still vote. */
  #possibleVotes: number
  #answerOwn: ((answer: Answer) => void) | null = null

  constructor(self: string, peers: number, askPeer: Ask, askSelf: Ask) {
    this.#self = self
    this.#askPeer = askPeer
    this.#askSelf = askSelf
    this.#unasked = peers
    this.#possibleVotes = peers
  }

  /** Whether this node's vote has been asked for and is being held back. */
  get isWaiting(): boolean {
    return this.#answerOwn !== null
  }

  ask(member: string, request: AcceptRequest, done: (answer: Answer) => void): void {
    if (member === this.#self) {
      this.#answerOwn = done
      return
    }
    // A peer that is asked again has been counted off once.
    if (this.#unasked > 0) this.#unasked--
    else this.#possibleVotes++
    this.#askPeer(member, request, (answer) => {
      this.#notePeerAnswer(request, answer)
      done(answer)
    })
  }

  /** Call when the phase has ended, so that a late vote of a peer no longer leads to one of this node. */
  close(): void {
    this.#answerOwn = null
  }

  #notePeerAnswer(request: AcceptRequest, answer: Answer): void {
    const isVote = isGranted(answer)
    if (!isVote) this.#possibleVotes--
    const isSettled = isVote || this.#possibleVotes === 0
    const answerOwn = this.#answerOwn
    if (!isSettled || answerOwn === null) return
    this.#answerOwn = null
    if (isVote) this.#askSelf(this.#self, withoutBase(request), answerOwn)
    else answerOwn(NOT_ASKED)
  }
}

/**
 * Asks the peers that were recently `full` first, and the other acceptors only once one of those has voted
 * (`coordinator/replicas/full-replicas.ts`).
 */
export function askingFullFirst(full: readonly string[], askNow: Ask): Ask {
  const waiting: (() => void)[] = []
  let unanswered = full.length
  let hasVote = false
  const askFull: Ask = (member, request, done) =>
    askNow(member, request, (answer) => {
      hasVote ||= isGranted(answer)
      unanswered--
      if (hasVote || unanswered === 0) for (const askAgain of waiting.splice(0)) askAgain()
      done(answer)
    })
  const ask: Ask = (member, request, done) => {
    if (full.includes(member)) askFull(member, request, done)
    else if (hasVote) askNow(member, request, done)
    else if (unanswered === 0) done(NOT_ASKED)
    else waiting.push(() => ask(member, request, done))
  }
  return ask
}

/** The request for this node's vote. Another acceptor has completed the prepare quorum, so `after` no longer applies. */
export function withoutBase(request: AcceptRequest): AcceptRequest {
  return { ...request, after: null }
}
