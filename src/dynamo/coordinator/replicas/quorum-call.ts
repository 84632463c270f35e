// The simplest round (`fan-out.ts`): asks replicas until their answers suffice. It knows nothing about the request: the
// caller sends it, and says when the answers are enough.
//
// Write-back, leases and Paxos use it. A client's write has its own round (`write/write-round.ts`).
//
// Invariant: the call ends exactly once, and later answers are dropped.

import type { Clock } from '../../../support/ports/clock.ts'
import type { EarlyHedges } from './early-hedges.ts'
import { FanOut, QuorumRound } from './fan-out.ts'

export interface QuorumCall<Answer> {
  readonly clock: Clock
  readonly first: readonly string[]
  /** These members are asked if the answers of `first` do not suffice, or take longer than `hedgeMs`. */
  readonly reserve?: readonly string[]
  readonly hedgeMs: number
  /** If set, the reserve is also asked as soon as a member of `first` is silent. */
  readonly hedges?: EarlyHedges
  /** The deadline, in monotonic time. If omitted, every `ask` must be answered within its own budget. */
  readonly deadlineAt?: number
  /** Sends the request to one member. `done` runs once, possibly synchronously. */
  readonly ask: (member: string, done: (answer: Answer) => void) => void
  /**
   * Decides whether the answers so far are `enough`. `doubtful` means that a long wait is not worthwhile, so the
   * remaining replicas get only `hedgeMs` more. If omitted, the call waits for all answers.
   */
  readonly evaluate?: (answers: ReadonlyMap<string, Answer>) => 'enough' | 'doubtful' | 'open'
  /** Whether the member is slow. After `doubtful`, the call does not wait for slow members at all. */
  readonly isSlow?: (member: string) => boolean
  /** Whether to ask the member again after `hedgeMs`, if the call is then still waiting for others. */
  readonly asksAgain?: (answer: Answer, member: string) => boolean
}

/** Resolves with the answers by member, whether or not they suffice. */
export function quorumCall<Answer>(call: QuorumCall<Answer>): Promise<ReadonlyMap<string, Answer>> {
  const { clock, deadlineAt = Infinity, hedgeMs, hedges, reserve } = call
  const fanOut = new FanOut(clock, deadlineAt, reserve?.length ? hedgeMs : Infinity, hedges)
  return new Promise((resolve) => fanOut.run(new QuorumCallRound(call, resolve)))
}

const NOBODY: readonly string[] = []

class QuorumCallRound<Answer> extends QuorumRound<Answer> {
  readonly #call: QuorumCall<Answer>
  readonly #resolve: (answers: ReadonlyMap<string, Answer>) => void
  readonly #answers = new Map<string, Answer>()
  #reserve: readonly string[]
  #isDoubtful = false
  #isExpired = false

  constructor(call: QuorumCall<Answer>, resolve: (answers: ReadonlyMap<string, Answer>) => void) {
    super()
    this.#call = call
    this.#resolve = resolve
    this.#reserve = call.reserve ?? NOBODY
  }

  protected start(): void {
    for (const member of this.#call.first) this.ask(member)
  }

  protected send(member: string): void {
    this.#call.ask(member, (answer) => this.receive(member, undefined, answer))
  }

  protected onReply(member: string, _role: void, answer: Answer): void {
    if (this.isOver) return
    this.#answers.set(member, answer)
    if (this.#call.asksAgain?.(answer, member) !== true) return
    this.after(this.#call.hedgeMs, () => {
      this.#answers.delete(member)
      this.ask(member)
    })
  }

  protected hedge(): void {
    const members = this.#reserve
    this.#reserve = NOBODY
    for (const member of members) this.ask(member)
  }

  protected expire(): void {
    this.#isExpired = true
  }

  protected evaluate(): void {
    const verdict = this.#answers.size > 0 ? this.#call.evaluate?.(this.#answers) : 'open'
    if (verdict === 'doubtful' && this.#awaitsOnlySlow()) this.expire()
    const hasHeardAll = this.open === 0 && this.#reserve.length === 0
    if (verdict === 'enough' || this.#isExpired || hasHeardAll) {
      this.end()
      return this.#resolve(this.#answers)
    }
    if (verdict === 'doubtful' && !this.#isDoubtful) {
      this.#isDoubtful = true
      this.after(this.#call.hedgeMs, () => this.expire())
    }
    if (this.open > 0 && !this.#tryEarlyHedge()) return
    // The answers so far do not suffice, so the reserve is asked without waiting for the hedge delay.
    this.hedge()
    this.evaluate()
  }

  #tryEarlyHedge(): boolean {
    const { first, hedges } = this.#call
    if (hedges === undefined || hedges.silent.size === 0) return false
    const isStuck = first.some((member) => hedges.silent.has(member) && !this.#answers.has(member))
    return isStuck && this.#reserve.some((member) => hedges.isResponsive(member)) && hedges.tryHedge()
  }

  #awaitsOnlySlow(): boolean {
    const { first, reserve = NOBODY, isSlow } = this.#call
    return isSlow !== undefined && [...first, ...reserve].every((member) => this.#answers.has(member) || isSlow(member))
  }
}
