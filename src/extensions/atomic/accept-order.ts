// Orders the requests of a full accept phase. It usually asks all acceptors at once, but in two cases some must wait
// for another's vote. Each case wraps the function that asks one acceptor.

import type { AcceptRequest } from './model/messages.ts'
import { type Answer, isGranted, NOT_ASKED } from './acceptor-answers.ts'

export type Ask = (member: string, request: AcceptRequest, done: (answer: Answer) => void) => void

/**
 * Delays the proposer's own vote until a peer has voted, because a proposal that skipped the prepare phase is valid
 * only then. If no peer votes, the proposer's answer is `NOT_ASKED`.
 */
export class OwnVoteLast {
  readonly #self: string
  readonly #askPeer: Ask
  readonly #askSelf: Ask
  /** The number of peers that have not been asked yet. */
  #unasked: number
  /** The number of peers that have voted or may still vote. */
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
    // A peer that is asked again was subtracted when it first failed, so count it again.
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
