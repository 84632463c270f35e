// Asks replicas until their answers suffice. It knows nothing about the question: the caller sends it, and says when the
// answers are enough.
//
// Invariant: the call ends exactly once, and later answers are dropped. It has no deadline of its own, so every `ask` must
// be answered within its budget.

import type { Clock, Timer } from '../ports/clock.ts'

export interface QuorumCall<Answer> {
  readonly clock: Clock
  readonly first: readonly string[]
  /** Asked when `first` has not sufficed, or has taken `hedgeMs`. */
  readonly reserve?: readonly string[]
  readonly hedgeMs: number
  /** `done` runs once, possibly synchronously. */
  readonly ask: (member: string, done: (answer: Answer) => void) => void
  /**
   * Judges the answers so far. After `doubtful`, a new call has better chances than a long wait, so the remaining
   * replicas get only `hedgeMs` more.
   */
  readonly judge: (answers: ReadonlyMap<string, Answer>) => 'enough' | 'doubtful' | 'open'
}

/** Resolves with the answers by member, whether or not they suffice. */
export function quorumCall<Answer>(call: QuorumCall<Answer>): Promise<ReadonlyMap<string, Answer>> {
  const { clock, first, hedgeMs, ask, judge } = call
  return new Promise((resolve) => {
    const answers = new Map<string, Answer>()
    let reserve = call.reserve ?? NOBODY
    let open = 0
    let isOver = false
    let hedge: Timer | undefined
    let patience: Timer | undefined
    const end = (): void => {
      isOver = true
      hedge?.cancel()
      patience?.cancel()
      resolve(answers)
    }
    const askReserve = (): void => {
      const members = reserve
      reserve = NOBODY
      askAll(members)
    }
    const take = (member: string, answer: Answer): void => {
      if (isOver) return
      answers.set(member, answer)
      open--
      const verdict = judge(answers)
      if (verdict === 'enough' || (open === 0 && reserve.length === 0)) return end()
      if (verdict === 'doubtful') patience ??= clock.after(hedgeMs, end)
      if (open === 0) askReserve()
    }
    const askAll = (members: readonly string[]): void => {
      open += members.length
      for (const member of members) ask(member, (answer) => take(member, answer))
    }
    if (first.length === 0) return end()
    if (reserve.length > 0) hedge = clock.after(hedgeMs, askReserve)
    askAll(first)
  })
}

const NOBODY: readonly string[] = []
