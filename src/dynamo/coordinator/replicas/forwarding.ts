// Forwards an atomic command, an increment or a lease request to one of its key's primary replicas. The primaries are
// asked one at a time, because two of them could otherwise execute the request.
//
// A plain GET, PUT or DELETE is never forwarded: the node that receives it coordinates it.
//
// Invariant: a request goes to a second primary only if the first certainly applied nothing, or if it is repeatable.

import { invariant } from '../../../errors.ts'
import { type Clock, sleep } from '../../../support/ports/clock.ts'
import { type EarlyHedges, NOT_WAITING, type Waiter } from './early-hedges.ts'
import { FAILED, type RequestFailure, NOT_SENT } from './replica-answers.ts'

/** A request and its retry rules. It is tried in passes, each of which asks every primary at most once. */
export interface Forwardable<Reply> {
  readonly self: string
  /** In monotonic time. */
  readonly deadlineAt: number
  /** `none`: the request stores nothing. `idempotent`: a second primary can tell whether the first applied it. */
  readonly effect: 'none' | 'idempotent' | 'not-idempotent'
  /**
   * The hedge budget, if the request may fail over to the next primary when one stops responding. Only a repeatable
   * request may do so.
   */
  readonly hedges?: EarlyHedges | undefined
  /** Starts a pass, and returns the primaries in the order in which to ask them. */
  startPass(): readonly string[]
  /** Tries to answer without a primary, at the start of each pass. A reply that is not null is final. */
  withoutPrimary?(): Promise<Reply | null> | null
  canAsk(member: string): boolean
  /** Sends the request, or serves it if `member` is this node. `mayApply`: an earlier attempt may take effect. */
  ask(member: string, budgetMs: number, mayApply: boolean): Promise<Reply | RequestFailure> | Reply | RequestFailure
  /** Whether a reply is final, and if not, whether the primary may have applied the request. */
  verdictOf(reply: Reply): 'final' | 'not-applied' | 'unknown'
  /** The monotonic time until which another pass may start, given the last reply of the failed pass. */
  retriesUntil(reply: Reply | null): number
}

export interface Forwarded<Reply> {
  /** The final reply, or else the last one of the last pass. */
  readonly reply: Reply | null
  /** The primaries that were asked in the last pass and gave no reply, in that order. */
  readonly failures: ReadonlyMap<string, RequestFailure>
  /** Whether an attempt without a final reply may take effect. */
  readonly mayApply: boolean
  /** The answers that are still to come from silent primaries which may apply the request. */
  readonly pending: readonly Promise<Reply | RequestFailure>[]
}

const PAUSE_MS = 25
/**
 * The default limit on forwarded requests in flight. The limits of all of a node's forwarders together stay below a
 * link's `inboundMax`, because a paused link would also delay the votes and writes of these requests.
 */
const FORWARDED_MAX = 1024
const REPLY_MS_MAX = 100

/**
 * The primary's time budget: a little less than its caller's, so that the caller learns whether anything was applied.
 */
export function primaryBudgetMs(budgetMs: number): number {
  return budgetMs - Math.min(REPLY_MS_MAX, budgetMs / 10)
}

export class Forwarder {
  readonly #clock: Clock
  #freeSlots: number
  /** The requests that wait for a slot, oldest first. */
  readonly #waiting = new Set<() => void>()

  /** At most `forwardedMax` requests to other members are in flight at once. */
  constructor(clock: Clock, forwardedMax: number = FORWARDED_MAX) {
    this.#clock = clock
    this.#freeSlots = forwardedMax
  }

  get hasFreeSlot(): boolean {
    return this.#freeSlots > 0
  }

  async run<Reply extends { readonly type: string }>(request: Forwardable<Reply>): Promise<Forwarded<Reply>> {
    const clock = this.#clock
    const { self, deadlineAt, effect } = request
    let mayApply = false
    // Primaries that did not reply are not asked again: they may still have the first copy queued, and would run both.
    const failed: string[] = []
    const pending: Promise<Reply | RequestFailure>[] = []
    for (;;) {
      const primaries = request.startPass()
      const failures = new Map<string, RequestFailure>()
      const direct = request.withoutPrimary?.()
      let reply: Reply | null = direct ? await direct : null
      if (reply !== null) return { reply, failures, mayApply, pending }
      for (const member of primaries) {
        if (deadlineAt <= clock.monotonic() || !request.canAsk(member) || failed.includes(member)) continue
        invariant(!mayApply || effect === 'idempotent', 'a request that may have run is sent again only if repeatable')
        const isForwarded = member !== self
        let answer: Reply | RequestFailure = NOT_SENT
        const maySend = !isForwarded || this.#takeSlot() || (await this.#waitForSlot(deadlineAt))
        if (maySend) {
          const leftMs = deadlineAt - clock.monotonic()
          const asked = leftMs > 0 ? request.ask(member, leftMs, mayApply) : NOT_SENT
          const heard: Reply | RequestFailure | null = await (isForwarded
            ? unlessSilent(request, member, primaries, asked)
            : asked)
          answer = heard ?? FAILED
          if (heard === null && effect !== 'none') pending.push(Promise.resolve(asked).finally(() => this.#freeSlot()))
          else if (isForwarded) this.#freeSlot()
        }
        if (isRequestFailure(answer)) failures.set(member, answer)
        else reply = answer
        const verdict = isRequestFailure(answer) ? answer.type : request.verdictOf(answer)
        if (verdict === 'final') return { reply, failures, mayApply, pending }
        const mayHaveRun = verdict === 'failed' || verdict === 'unknown'
        if (effect === 'none' || !mayHaveRun) continue
        mayApply = true
        if (effect !== 'idempotent') return { reply, failures, mayApply, pending }
        if (verdict === 'failed') failed.push(member)
      }
      if (clock.monotonic() + PAUSE_MS >= Math.min(deadlineAt, request.retriesUntil(reply)))
        return { reply, failures, mayApply, pending }
      await sleep(clock, PAUSE_MS)
    }
  }

  #takeSlot(): boolean {
    if (this.#freeSlots === 0) return false
    invariant(this.#waiting.size === 0, 'no request waits while a slot is free')
    this.#freeSlots--
    return true
  }

  /** Passes the slot to the oldest request that waits for one. */
  #freeSlot(): void {
    if (this.#waiting.size === 0) {
      this.#freeSlots++
      return
    }
    const [wakeOldest] = this.#waiting.values()
    wakeOldest?.()
  }

  /** Waits until a forwarded request has ended. False if the deadline comes first. */
  #waitForSlot(deadlineAt: number): Promise<boolean> {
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

/** Returns the member's answer, or null as soon as the request should go on to a later one of `primaries`. */
function unlessSilent<Reply>(
  request: Forwardable<Reply>,
  member: string,
  primaries: readonly string[],
  answer: Promise<Reply | RequestFailure> | Reply | RequestFailure,
): Promise<Reply | RequestFailure | null> | Reply | RequestFailure {
  const { hedges } = request
  if (hedges === undefined) return answer
  invariant(request.effect !== 'not-idempotent', 'only a repeatable request leaves a silent primary')
  hedges.countRequest()
  const { promise: failedOver, resolve } = Promise.withResolvers<null>()
  const onSilence = (): void => {
    const later = primaries.slice(primaries.indexOf(member) + 1)
    const hasOther = later.some((other) => request.canAsk(other) && !hedges.silent.has(other))
    if (hedges.silent.has(member) && hasOther && hedges.tryHedge()) resolve(null)
  }
  const waiter: Waiter = { waiterIndex: NOT_WAITING, onSilence }
  hedges.add(waiter)
  return Promise.race([answer, failedOver]).finally(() => hedges.remove(waiter))
}

function isRequestFailure(answer: { readonly type: string }): answer is RequestFailure {
  return answer.type === 'failed' || answer.type === 'unreachable' || answer.type === 'refused'
}

/** The label of a failed request in an error's list of replica answers. */
export function labelOf(failure: RequestFailure): string {
  return failure.type === 'refused' ? `refused:${failure.reason}` : failure.type
}
