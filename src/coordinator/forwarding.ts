// Gets a request executed by one of its key's primary replicas: an atomic command, an increment or a lease request. The
// primaries are asked one at a time, and a slow one is never passed over, since two of them would then execute it.
//
// Invariant: a request goes to a second primary only if the first certainly applied nothing, or if it is repeatable.

import { type Clock, sleep } from '../ports/clock.ts'
import type { Loss } from './replica-answers.ts'

/** A request, with the rules of its kind. A pass asks each of the primaries at most once. */
export interface Forwardable<Reply> {
  readonly self: string
  /** In monotonic time. */
  readonly deadlineAt: number
  /** `none`: it stores nothing. `idempotent`: a second primary can tell whether the first has applied it. */
  readonly effect: 'none' | 'idempotent' | 'not-idempotent'
  /** Starts a pass, and returns the primaries in the order in which to ask them. */
  startPass(): readonly string[]
  /** Runs at the start of each pass. A reply is final. */
  withoutPrimary?(): Promise<Reply | null> | null
  canAsk(member: string): boolean
  /** Builds and sends the request, or serves it if `member` is this node. `mayApply` is about the earlier attempts. */
  ask(member: string, budgetMs: number, mayApply: boolean): Promise<Reply | Loss> | Reply | Loss
  /** Whether a reply ends the request, or else whether its primary may have applied it. */
  verdictOf(reply: Reply): 'final' | 'not-applied' | 'unknown'
  /** The monotonic time until which another pass may start, given the last reply of one that has failed. */
  retriesUntil(reply: Reply | null): number
}

export interface Forwarded<Reply> {
  /** The final reply, or else the last one of the last pass. */
  readonly reply: Reply | null
  /** The primaries that were asked in the last pass and gave no reply, in that order. */
  readonly losses: ReadonlyMap<string, Loss>
  /** Whether an attempt without a final reply may take effect. */
  readonly mayApply: boolean
}

const PAUSE_MS = 25
/** Well below a link's `inboundMax`: a link that stops reading would also hold back the votes and writes that requests wait for. */
const FORWARDED_MAX = 1024
const REPLY_MS_MAX = 100
const NOT_SENT: Loss = { type: 'unreachable' }

/** A primary gives up a little earlier than its caller, so that the caller learns whether anything was applied. */
export function primaryBudgetMs(budgetMs: number): number {
  return budgetMs - Math.min(REPLY_MS_MAX, budgetMs / 10)
}

export class Forwarder {
  readonly #clock: Clock
  #freeSlots: number
  /** The requests that wait for a slot, oldest first. */
  readonly #waiting = new Set<() => void>()

  /** At most `forwardedMax` requests are on their way to other members. */
  constructor(clock: Clock, forwardedMax: number = FORWARDED_MAX) {
    this.#clock = clock
    this.#freeSlots = forwardedMax
  }

  async run<Reply extends { readonly type: string }>(request: Forwardable<Reply>): Promise<Forwarded<Reply>> {
    const clock = this.#clock
    const { self, deadlineAt, effect } = request
    let mayApply = false
    // These may still have the request in a queue, and could not tell that it was resent to themselves.
    const silent: string[] = []
    for (;;) {
      const primaries = request.startPass()
      const losses = new Map<string, Loss>()
      const direct = request.withoutPrimary?.()
      let reply: Reply | null = direct ? await direct : null
      if (reply !== null) return { reply, losses, mayApply }
      for (const member of primaries) {
        const budgetMs = deadlineAt - clock.monotonic()
        if (budgetMs <= 0 || !request.canAsk(member) || silent.includes(member)) continue
        const answer: Reply | Loss = await (member === self
          ? request.ask(member, budgetMs, mayApply)
          : this.#forward(request, member, mayApply))
        if (isLoss(answer)) losses.set(member, answer)
        else reply = answer
        const verdict = isLoss(answer) ? answer.type : request.verdictOf(answer)
        if (verdict === 'final') return { reply, losses, mayApply }
        if (effect === 'none' || (verdict !== 'failed' && verdict !== 'unknown')) continue
        mayApply = true
        if (effect !== 'idempotent') return { reply, losses, mayApply }
        if (verdict === 'failed') silent.push(member)
      }
      if (clock.monotonic() + PAUSE_MS >= Math.min(deadlineAt, request.retriesUntil(reply)))
        return { reply, losses, mayApply }
      await sleep(clock, PAUSE_MS)
    }
  }

  async #forward<Reply>(request: Forwardable<Reply>, member: string, mayApply: boolean): Promise<Reply | Loss> {
    if (this.#freeSlots > 0) this.#freeSlots--
    else if (!(await this.#slot(request.deadlineAt))) return NOT_SENT
    const budgetMs = request.deadlineAt - this.#clock.monotonic()
    const answer = await (budgetMs > 0 ? request.ask(member, budgetMs, mayApply) : NOT_SENT)
    const [next] = this.#waiting
    if (next === undefined) this.#freeSlots++
    else next()
    return answer
  }

  /** Waits until a forwarded request has ended. False if the deadline comes first. */
  #slot(deadlineAt: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasSlot: boolean): void => {
        timer.cancel()
        this.#waiting.delete(wake)
        resolve(hasSlot)
      }
      const wake = (): void => end(true)
      const timer = this.#clock.after(deadlineAt - this.#clock.monotonic(), () => end(false))
      this.#waiting.add(wake)
    })
  }
}

function isLoss(answer: { readonly type: string }): answer is Loss {
  return answer.type === 'failed' || answer.type === 'unreachable' || answer.type === 'refused'
}

/** How a loss appears among the replicas' answers in an error. */
export function labelOf(loss: Loss): string {
  return loss.type === 'refused' ? `refused:${loss.reason}` : loss.type
}
