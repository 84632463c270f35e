// One write on its way to W of N replicas. Where concurrent acknowledgements meet: each goes to the tally, the tally's verdict ends the
// wait, and whatever is still on its way goes on behind it. Decides whom to ask and when a fallback stands in; never what a verdict is.
// Invariant: a home that did not acknowledge a write that somebody may hold gets it as a hint, from a fallback or from here.

import {
  beginWrite,
  type PendingPrimaries,
  mayProveNotApplied,
  tallyWrite,
  writeCounts,
  type WriteEvent,
  type WriteTally,
  type WriteVerdict,
  writeVerdict,
} from '../core/quorum/write-tally.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { RefusalReason } from '../protocol/messages.ts'
import type { Explanation } from './explanation.ts'
import type { PriorState, Written } from '../replica/written.ts'
import type { OutgoingWrite, WriteAnswer } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'

export interface WriteRoundParams {
  readonly primaries: readonly string[]
  /** Null: homes do not move. */
  readonly moving: PendingPrimaries | null
  readonly fallbacks: readonly string[]
  readonly required: number
  readonly sloppy: boolean
  /** Monotonic. */
  readonly deadlineAt: number
  /** After this long without an answer from a home, or from who stands in for it, a fallback is asked as well. Milliseconds. */
  readonly hedgeMs: number
  /** Too few replicas are in reach: send nothing, so that the failure is a certain one. */
  readonly nothingToSend: boolean
}

export interface Acknowledgement extends Written {
  readonly member: string
}

export interface WriteRoundResult {
  readonly verdict: Exclude<WriteVerdict<RefusalReason>, { state: 'pending' }>
  /** Up to the verdict, each home once. */
  readonly written: readonly Acknowledgement[]
  /** What those who stood in held already for the home. */
  readonly hinted: readonly PriorState[]
  readonly tally: WriteTally<RefusalReason>
  /** In reach, but left alone since too few others are: whoever looks for the cause must not look there. */
  readonly notAsked: ReadonlySet<string>
}

export interface RoundDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  /** Keeps a hint on this node for a home that did not acknowledge. */
  readonly keepHint: (write: OutgoingWrite, target: string) => void
}

/** `onComplete` runs once, when nothing more is under way and hints for stragglers are kept; true: every home has acknowledged. */
export function writeRound(
  deps: RoundDeps,
  write: OutgoingWrite,
  params: WriteRoundParams,
  explanation: Explanation | null,
  onComplete: (everywhere: boolean) => void,
): Promise<WriteRoundResult> {
  return new Promise((resolve) => new WriteRound(deps, write, params, explanation, resolve, onComplete).run())
}

const NONE: ReadonlySet<string> = new Set()

class WriteRound {
  readonly #deps: RoundDeps
  readonly #write: OutgoingWrite
  readonly #params: WriteRoundParams
  readonly #explanation: Explanation | null
  readonly #onComplete: (everywhere: boolean) => void
  readonly #written: Acknowledgement[] = []
  readonly #hinted: PriorState[] = []
  /** How many fallbacks have had their turn. */
  #fallbacksAsked = 0
  /** By home, the fallback that holds a hint for it, or was the last to be asked to; made when there is one. */
  #fallbackByPrimary: Map<string, string> | null = null
  #notAsked: Set<string> | null = null
  #tally: WriteTally<RefusalReason>
  #inProgress = 0
  #begun = false
  #timer: Timer | null = null
  /** Null: the verdict is told. */
  #verdict: ((result: WriteRoundResult) => void) | null
  #isComplete = false

  constructor(
    deps: RoundDeps,
    write: OutgoingWrite,
    params: WriteRoundParams,
    explanation: Explanation | null,
    verdict: (result: WriteRoundResult) => void,
    onComplete: (everywhere: boolean) => void,
  ) {
    this.#deps = deps
    this.#write = write
    this.#params = params
    this.#explanation = explanation
    this.#verdict = verdict
    this.#onComplete = onComplete
    const { primaries, fallbacks, required, sloppy, moving } = params
    this.#tally = beginWrite({ primaries, fallbacks, required, sloppy, durable: false, ...(moving && { moving }) })
  }

  run(): void {
    const { primaries, fallbacks, sloppy } = this.#params
    const { clock } = this.#deps
    this.#timer =
      sloppy && fallbacks.length > 0
        ? clock.after(this.#hedgeDelayMs(), () => this.#hedge())
        : clock.after(this.#leftMs(), () => this.#giveUp())
    this.#inProgress++
    for (const primary of primaries) this.#ask(primary, null)
    this.#inProgress--
    this.#begun = true
    this.#conclude()
  }

  #leftMs(): number {
    return Math.max(0, this.#params.deadlineAt - this.#deps.clock.monotonic())
  }

  /** However little time there is, whoever hangs leaves half of it to the others. */
  #hedgeDelayMs(): number {
    return Math.min(this.#params.hedgeMs, this.#leftMs() / 2)
  }

  #giveUp(): void {
    this.#note({ type: 'deadline' })
    this.#conclude()
  }

  #ask(member: string, hintFor: string | null): void {
    const { replicas, clock } = this.#deps
    const explanation = this.#explanation
    const inReach = replicas.reachable(member)
    if (this.#params.nothingToSend || !inReach) {
      if (inReach) this.#skip(member)
      explanation?.note(member, hintFor, inReach ? 'not-asked' : 'unreachable', clock.monotonic())
      this.#note({ type: 'unreachable', replica: member })
      this.#replace(member, hintFor)
      return
    }
    this.#inProgress++
    this.#note({ type: 'sent', replica: member })
    const startedAt = explanation === null ? 0 : clock.monotonic()
    const timeout = hintFor === null ? null : clock.after(this.#hedgeDelayMs(), () => this.#hurry(member, hintFor))
    replicas.write(member, this.#write, hintFor, this.#params.deadlineAt, (answer) => {
      timeout?.cancel()
      // Of a write the version that it is, where it was taken.
      const isTaken = answer.type === 'written' || answer.type === 'hinted'
      explanation?.note(member, hintFor, explain(answer), startedAt, isTaken ? this.#write.keyState : null)
      this.#inProgress--
      this.#take(member, hintFor, answer)
      this.#conclude()
    })
  }

  #skip(member: string): void {
    this.#notAsked ??= new Set()
    this.#notAsked.add(member)
  }

  #take(member: string, hintFor: string | null, answer: WriteAnswer): void {
    switch (answer.type) {
      case 'written':
        this.#written.push({ ...answer, member })
        this.#note({ type: 'acknowledged', replica: member, durable: answer.durable })
        return
      case 'hinted':
        this.#hinted.push(answer)
        this.#fallbackByPrimary?.set(hintFor as string, member)
        this.#note({ type: 'hinted', replica: member, hintFor: hintFor as string, durable: answer.durable })
        return
      case 'refused':
        this.#note({
          type: 'refused',
          replica: member,
          reason: answer.reason,
          absent: !FINAL_REFUSALS.has(answer.reason),
        })
        // The home is there and said no to this write: a copy beside it would only go around its answer.
        if (hintFor === null && FINAL_REFUSALS.has(answer.reason)) return
        break
      default:
        this.#note({ type: answer.type, replica: member })
    }
    this.#replace(member, hintFor)
  }

  /** Once the client has its answer nobody is in a hurry: what the stand-in does not keep is kept here in the end. */
  #hurry(fallback: string, primary: string): void {
    if (this.#verdict) this.#replace(fallback, primary)
  }

  /** Somebody else is to hold what `member` does not, unless another was found for it since. */
  #replace(member: string, hintFor: string | null): void {
    if (hintFor !== null) {
      if (this.#fallbackByPrimary?.get(hintFor) !== member) return
      this.#fallbackByPrimary.delete(hintFor)
    }
    this.#askFallbackFor(hintFor ?? member)
  }

  /** Asks the next reachable fallback to hold the write for `primary`. */
  #askFallbackFor(primary: string): void {
    const { sloppy, fallbacks, nothingToSend } = this.#params
    if (!sloppy || this.#fallbackByPrimary?.has(primary) || this.#tally.closed || this.#hasAnswered(primary)) return
    for (;;) {
      const fallback = fallbacks[this.#fallbacksAsked++]
      if (fallback === undefined) return
      const inReach = this.#deps.replicas.reachable(fallback)
      if (nothingToSend || !inReach) {
        if (inReach) this.#skip(fallback)
        this.#note({ type: 'unreachable', replica: fallback })
        continue
      }
      this.#fallbackByPrimary ??= new Map()
      this.#fallbackByPrimary.set(primary, fallback)
      this.#ask(fallback, primary)
      return
    }
  }

  /** It has the write, or said no to it. */
  #hasAnswered(primary: string): boolean {
    const entry = this.#tally.replicas.find(({ replica }) => replica === primary)
    return entry?.state === 'acknowledged' || (entry?.state === 'refused' && !entry.absent)
  }

  #hedge(): void {
    this.#timer = this.#deps.clock.after(this.#leftMs(), () => this.#giveUp())
    for (const { replica, state } of this.#tally.replicas) {
      if (state === 'in-flight' && this.#params.primaries.includes(replica)) this.#askFallbackFor(replica)
    }
    this.#conclude()
  }

  #note(event: WriteEvent<RefusalReason>): void {
    this.#tally = tallyWrite(this.#tally, event)
  }

  #conclude(): void {
    // Before everybody was asked an answer that came at once proves nothing about the others.
    if (!this.#begun) return
    if (this.#verdict) this.#deliver(this.#verdict)
    if (this.#inProgress === 0 && !this.#verdict && !this.#isComplete) {
      this.#isComplete = true
      this.#timer?.cancel()
      const everywhere = writeCounts(this.#tally).primaries === this.#params.primaries.length
      if (!everywhere) this.#keepHints()
      this.#onComplete(everywhere)
    }
  }

  #deliver(callback: (result: WriteRoundResult) => void): void {
    const verdict = writeVerdict(this.#tally)
    // A 4xx says "not applied": with the first refusals the quorum is lost, but only the last one tells that.
    const isOpen = verdict.state === 'pending' || (verdict.state === 'lost' && mayProveNotApplied(this.#tally))
    if (isOpen && this.#inProgress > 0) return
    const tally = verdict.state === 'pending' ? tallyWrite(this.#tally, { type: 'deadline' }) : this.#tally
    const final = verdict.state === 'pending' ? writeVerdict(tally) : verdict
    if (final.state === 'pending') return
    this.#verdict = null
    const notAsked = this.#notAsked ?? NONE
    callback({ verdict: final, written: this.#written.slice(), hinted: this.#hinted.slice(), tally, notAsked })
  }

  /** The dot stays open until every home has it: what no fallback keeps for an absent home is kept here. */
  #keepHints(): void {
    const verdict = writeVerdict(tallyWrite(this.#tally, { type: 'deadline' }))
    if (verdict.state === 'lost' && verdict.outcome === 'not-applied') return
    const hinted = new Set(this.#tally.replicas.map((entry) => (entry.state === 'hinted' ? entry.hintFor : null)))
    for (const primary of this.#params.primaries) {
      const entry = this.#tally.replicas.find(({ replica }) => replica === primary)
      if (entry?.state !== 'acknowledged' && !hinted.has(primary)) this.#deps.keepHint(this.#write, primary)
    }
  }
}

/** A home without room is none of these: its word is not about this write, and somebody else may have room. */
const FINAL_REFUSALS: ReadonlySet<RefusalReason> = new Set(['too-many-siblings', 'idempotency-mismatch', 'clock-ahead'])

function explain(answer: WriteAnswer): string {
  if (answer.type === 'written') return answer.stored ? 'stored' : 'already'
  return answer.type === 'refused' ? `refused:${answer.reason}` : answer.type
}
