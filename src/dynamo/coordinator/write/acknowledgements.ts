// What the replicas have answered in one round of a write, and whether that meets W.
//
// Nearly always every primary is asked and acknowledges, and it is enough to count. The first other event, such as a
// refusal or a request to a fallback, creates the tally (`core/quorum/write-tally.ts`) from what has been counted.
//
// Invariant: counting gives the verdict that a tally of the same events would give.

import {
  beginWrite,
  tallyWrite,
  verdictOfAcknowledgements,
  writeCounts,
  type WriteEvent,
  type WriteTally,
  type WriteVerdict,
  writeVerdict,
} from '../../../core/quorum/write-tally.ts'
import type { RefusalReason } from '../../../support/protocol/messages.ts'
import type { Hinted } from '../../replica/replica-service.ts'
import type { PriorState, Written } from '../../replica/write-reply.ts'
import type { OverdueMembers } from '../overdue-members.ts'
import type { KeyPlan } from '../plan.ts'
import {
  type Acknowledgement,
  acknowledgementOf,
  type FinalWriteVerdict,
  type WriteRoundResult,
} from '../write-result.ts'

export type WriteQuorum = Pick<KeyPlan, 'primaries' | 'writeTargets' | 'fallbacks' | 'others' | 'w' | 'sloppy'>

const NONE: readonly never[] = []

export class Acknowledgements {
  readonly #quorum: WriteQuorum
  readonly #required: number
  readonly #written: Acknowledgement[] = []
  #hinted: readonly PriorState[] = NONE
  /** See `WriteRoundResult.doubted`. */
  #doubted: readonly string[] = NONE
  /** While there is no tally, the first `#asked` primaries have been asked. */
  #asked = 0
  #tally: WriteTally<RefusalReason> | null

  constructor(quorum: WriteQuorum) {
    this.#quorum = quorum
    this.#required = quorum.w
    // A partition that is moving has two quorums, which one count cannot judge.
    this.#tally = quorum.others === null ? null : tallyOf(quorum, 0, NONE)
  }

  get tally(): WriteTally<RefusalReason> {
    this.#tally ??= tallyOf(this.#quorum, this.#asked, this.#written)
    return this.#tally
  }

  note(event: WriteEvent<RefusalReason>): void {
    this.#tally = tallyWrite(this.tally, event)
  }

  noteSent(member: string): void {
    if (this.#tally === null && member === this.#quorum.writeTargets[this.#asked]) this.#asked++
    else this.note({ type: 'sent', replica: member })
  }

  /**
   * Records a primary's acknowledgement. `mayLackWrite` says that the acknowledgement does not prove that the primary
   * has the write.
   */
  noteWritten(primary: string, answer: Written, mayLackWrite: boolean): void {
    if (this.#tally !== null || mayLackWrite)
      this.note({ type: 'acknowledged', replica: primary, durable: answer.durable && !mayLackWrite })
    this.#written.push(acknowledgementOf(primary, answer))
    if (answer.resyncing || mayLackWrite) this.#doubted = [...this.#doubted, primary]
  }

  noteHinted(fallback: string, primary: string, answer: Hinted): void {
    this.note({ type: 'hinted', replica: fallback, hintFor: primary, durable: answer.durable })
    this.#hinted = [...this.#hinted, answer]
  }

  /** Closes the tally, so that the verdict no longer waits for outstanding answers. */
  close(): void {
    this.note({ type: 'deadline' })
  }

  /** The state of `verdict`, without its counts. */
  get state(): WriteVerdict['state'] {
    return this.#tally === null && this.#written.length < this.#required ? 'pending' : this.verdict().state
  }

  verdict(): WriteVerdict<RefusalReason> {
    return this.#tally === null ? verdictOfAcknowledgements(this.#written, this.#required) : writeVerdict(this.#tally)
  }

  get isOnAllPrimaries(): boolean {
    const acknowledged = this.#tally === null ? this.#written.length : writeCounts(this.#tally).primaries
    return acknowledged === this.#quorum.writeTargets.length
  }

  /** The primaries that have been asked and have not answered yet. */
  unanswered(): string[] {
    const inFlight = this.tally.replicas.filter(({ state }) => state === 'in-flight')
    return inFlight.map(({ replica }) => replica).filter((member) => this.#quorum.writeTargets.includes(member))
  }

  /**
   * Whether W is met only with hints or doubted replicas, and outstanding answers could meet it without the hints, or
   * without both. No answer is expected from the `overdue` primaries.
   */
  mayImprove(overdue: OverdueMembers): boolean {
    if ((this.#hinted.length === 0 && this.#doubted.length === 0) || this.tally.closed) return false
    const expected = this.unanswered().filter((primary) => !overdue.has(primary))
    const written = this.#written.map(({ member }) => member)
    const undoubted = written.filter((primary) => !this.#doubted.includes(primary))
    const { others } = this.#quorum
    const layouts = others === null ? [this.#quorum] : [this.#quorum, others]
    return layouts.some((layout) => mayComplete(layout, written, expected) || mayComplete(layout, undoubted, expected))
  }

  /** The answers so far. Later ones do not change the result. */
  result(verdict: FinalWriteVerdict): WriteRoundResult {
    const tally = this.#tally
    const asked = this.#asked
    const written = this.#written.slice()
    return {
      verdict,
      written,
      hinted: this.#hinted,
      doubted: this.#doubted,
      notAsked: NONE,
      tally: () => tally ?? tallyOf(this.#quorum, asked, written),
    }
  }
}

/** Whether the `counted` primaries fall short of a ring layout's W, and reach it together with the `expected` ones. */
function mayComplete(
  { primaries, w }: Pick<WriteQuorum, 'primaries' | 'w'>,
  counted: readonly string[],
  expected: readonly string[],
): boolean {
  const missing = w - primaries.filter((primary) => counted.includes(primary)).length
  return missing > 0 && missing <= primaries.filter((primary) => expected.includes(primary)).length
}

/** The tally of a round that has asked the first `asked` primaries, and has got only these acknowledgements. */
function tallyOf(quorum: WriteQuorum, asked: number, written: readonly Acknowledgement[]): WriteTally<RefusalReason> {
  const { writeTargets: primaries, fallbacks, others, w: required, sloppy } = quorum
  const moving = others ? { readers: quorum.primaries, others: others.primaries, othersRequired: others.w } : undefined
  let tally = beginWrite<RefusalReason>({ primaries, moving, fallbacks, required, sloppy })
  for (const replica of primaries.slice(0, asked)) tally = tallyWrite(tally, { type: 'sent', replica })
  for (const { member, durable } of written)
    tally = tallyWrite(tally, { type: 'acknowledged', replica: member, durable })
  return tally
}
