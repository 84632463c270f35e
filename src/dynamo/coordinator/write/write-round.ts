// One round of a quorum write (Dynamo, sections 4.5 and 4.6). It sends the write to all primary replicas, asks a
// fallback to keep a hint for each one that is unreachable or slow, and reports its result when W is met or cannot
// be met. A hint counts only if the primaries cannot make W, or have not made it within the hedge delay. Outstanding
// requests continue in the background, and the round ends with the last of them.
//
// `replicas/fan-out.ts` drives the round: `start` runs first, then `onReply` for each answer, `hedge` when replicas are
// slow and `expire` at the deadline, with `evaluate` after each of them.
//
// Invariant: if any replica may hold the write, every primary that did not acknowledge it gets a hint, kept by a
// fallback or by this node. A touch is the exception: it is left to read repair and anti-entropy.

import { EMPTY_KEY_STATE } from '../../../core/causality/key-state.ts'
import { mayProveNotApplied, primariesWithoutCopy } from '../../../core/quorum/write-tally.ts'
import { invariant } from '../../../errors.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { RefusalReason } from '../../../support/protocol/messages.ts'
import { bringsValue } from '../../replica/write-limits.ts'
import type { Written } from '../../replica/write-reply.ts'
import type { Explanation } from '../explanation.ts'
import { QuorumRound } from '../replicas/fan-out.ts'
import type { KeyPlan } from '../plan.ts'
import { writeWithPredecessor } from './predecessor.ts'
import { isAccepted, type OutgoingWrite, type WriteAnswer } from '../replicas/replica-answers.ts'
import type { PendingWrite, Replicas } from '../replicas/replicas.ts'
import { Acknowledgements, type WriteQuorum } from './acknowledgements.ts'
import { WriteFallbacks } from './write-fallbacks.ts'
import type { WriteRoundResult } from '../write-result.ts'

export interface RoundDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  /** For waits that add up, because each timer of `clock` may be a few milliseconds late (`link/coarse-clock.ts`). */
  readonly exactClock: Clock
  /** Stores a hint on this node for a primary that did not acknowledge. */
  readonly keepHint: (write: OutgoingWrite, target: string) => void
  /** Called when the last primary acknowledges a write, with the time since the write's verdict. */
  readonly onFullyReplicated: (elapsedMs: number) => void
}

type WritePlan = WriteQuorum & Pick<KeyPlan, 'deadlineAt' | 'overdue'>

/** A round's request to one member. */
export interface Delivery {
  readonly member: string
  readonly isHint: boolean
  readonly request: PendingWrite
  readonly send: (request: PendingWrite) => void
}

/** Decides when each request of a conditional write is sent (`at-most-once/turn-write.ts`). */
export interface DeliveryOrder {
  deliver(delivery: Delivery): void
  /** Called after each event of a round. `isLate` says that its hedge delay has passed. */
  evaluate(isLate: boolean): void
}

/** The write that a round belongs to. */
export interface RoundOwner {
  readonly explanation: Explanation | null
  readonly inTurn?: DeliveryOrder | undefined
  onVerdict(result: WriteRoundResult): void
  /** Called when all of the round's requests have ended and the hints are stored. */
  onRoundEnd(): void
}

/**
 * - `awaiting-primaries`: the hedge delay has not passed. Even if W is met, the caller waits for primaries that can
 *   take the place of a hint or of a doubted replica. A replica is doubted if it cannot count towards a strict receipt,
 *   as when it is resyncing.
 * - `awaiting-w`: the remaining primaries are late. The caller waits until W is met, or cannot be met any more.
 * - `met`, `failed`: the caller has the verdict. The round collects the remaining answers, to know who needs a hint.
 *   After `failed`, some replicas may still hold the write.
 */
type WriteState = 'awaiting-primaries' | 'awaiting-w' | 'met' | 'failed'

/** The primary that a fallback stands in for, or null in a request to a primary. */
type HintFor = string | null

/** The interval at which a write is retried while the send queue to a primary is full. */
const RESEND_MS = 50

/** Refusals of the write itself, for which no fallback is asked. `storage-full` is not one: a fallback may have room. */
const FINAL_REFUSALS: ReadonlySet<RefusalReason> = new Set([
  'too-many-siblings',
  'idempotency-mismatch',
  'clock-ahead',
  'not-live',
  'lease-lost',
  'no-turn',
])

export class WriteRound extends QuorumRound<WriteAnswer, HintFor> {
  readonly #deps: RoundDeps
  readonly #plan: WritePlan
  readonly #write: OutgoingWrite
  readonly #owner: RoundOwner
  /** The request that is sent to every primary. */
  readonly #request: PendingWrite
  readonly #answers: Acknowledgements
  /** Whether a full replica would refuse the write. */
  readonly #needsRoom: boolean
  #state: WriteState = 'awaiting-primaries'
  /** When the caller got the verdict, in monotonic time. */
  #reportedAt = 0
  /** The primaries that had no link when they were to be asked. */
  #unlinked: Set<string> | null = null
  /** Null until a primary is slow or absent. */
  #fallbacksInUse: WriteFallbacks | null = null
  /** The requests that wait until a replica that was full has accepted the write. Null if requests need not wait. */
  #deferred: { readonly member: string; readonly hintFor: HintFor }[] | null = null

  constructor(deps: RoundDeps, plan: WritePlan, write: OutgoingWrite, owner: RoundOwner) {
    super()
    this.#deps = deps
    this.#plan = plan
    this.#write = write
    this.#owner = owner
    this.#answers = new Acknowledgements(plan)
    this.#needsRoom = write.intent === 'client' && bringsValue(write.keyState)
    this.#request = {
      payload: write,
      deadlineAt: plan.deadlineAt,
      done: (answer, primary) => this.receive(primary, null, answer),
    }
  }

  // ── asking and counting ──────────────────────────────────────────────────────────────────────────────────────────

  protected start(): void {
    const plan = this.#plan
    this.#deferIfRoomIsShort()
    for (const primary of plan.writeTargets) this.#tryAsk(primary, null)
    // A primary that was overdue in an earlier round of this request gets a fallback without another wait.
    for (const primary of plan.writeTargets) if (plan.overdue.has(primary)) this.#fallbacks.replacePrimary(primary)
  }

  /** Asks the member, unless it is unreachable or the request is deferred because another member is full. */
  #tryAsk(member: string, hintFor: HintFor): void {
    const { replicas, clock } = this.#deps
    if (!replicas.reachable(member)) {
      this.#owner.explanation?.note(member, hintFor, 'unreachable', clock.monotonic())
      if (hintFor === null) (this.#unlinked ??= new Set()).add(member)
      this.#giveUpOn(member, hintFor, 'unreachable')
    } else if (this.#deferred !== null && !replicas.full.has(member)) {
      this.#deferred.push({ member, hintFor })
    } else {
      this.ask(member, hintFor)
    }
  }

  protected send(member: string, hintFor: HintFor): void {
    const { explanation, inTurn } = this.#owner
    this.#answers.noteSent(member)
    let request = hintFor === null ? this.#request : this.#requestToFallback(member, hintFor)
    if (explanation !== null) request = explanation.withRecording(request, hintFor)
    if (inTurn === undefined) this.#transmit(member, hintFor, request)
    else inTurn.deliver({ member, isHint: hintFor !== null, request, send: this.#transmit.bind(this, member, hintFor) })
  }

  #transmit(member: string, hintFor: HintFor, request: PendingWrite): void {
    const { replicas } = this.#deps
    const { predecessor } = this.#write
    if (predecessor === undefined) replicas.write(member, hintFor, request)
    else writeWithPredecessor(replicas, member, hintFor, request, predecessor)
  }

  protected onReply(member: string, hintFor: HintFor, answer: WriteAnswer): void {
    // A member that was replaced is no longer overdue once it accepts the write.
    if (this.#fallbacksInUse !== null && isAccepted(answer)) this.#plan.overdue.delete(member)
    this.#noteRoom(member, answer)
    switch (answer.type) {
      case 'written':
        return this.#answers.noteWritten(member, answer, this.#mayLackWrite(answer))
      case 'hinted':
        // From a primary, this answer is malformed.
        if (hintFor === null) return this.#giveUpOn(member, hintFor, 'failed')
        this.#fallbacks.noteHinted(member, hintFor)
        return this.#answers.noteHinted(member, hintFor, answer)
      case 'refused':
        return this.#onRefusal(member, hintFor, answer.reason)
      case 'failed':
        return this.#giveUpOn(member, hintFor, 'failed')
      case 'unreachable':
        if (hintFor === null && this.#mayResend(member)) return this.#resendLater(member)
        return this.#giveUpOn(member, hintFor, 'unreachable')
    }
  }

  protected evaluate(): void {
    this.#askRelinked()
    this.#owner.inTurn?.evaluate(this.#state !== 'awaiting-primaries')
    if (this.#isCallerWaiting) {
      this.#fallbacksInUse?.assignForMovingQuorums()
      this.#decide()
    }
    if (!this.#isCallerWaiting && this.open === 0) this.#finish()
  }

  get #isCallerWaiting(): boolean {
    return this.#state === 'awaiting-primaries' || this.#state === 'awaiting-w'
  }

  #decide(): void {
    const answers = this.#answers
    switch (answers.state) {
      case 'met':
        if (this.#state === 'awaiting-primaries' && answers.mayImprove(this.#plan.overdue)) return
        return this.#report()
      case 'failed':
        // The first refusals may already rule out W, but a 4xx promises "not applied", which only the last answer can
        // prove.
        if (this.open > 0 && mayProveNotApplied(answers.tally)) return
        return this.#report()
      case 'pending':
        if (this.open > 0) return
        // No further answer will come, so the round is judged as at its deadline.
        answers.close()
        return this.#report()
    }
  }

  #report(): void {
    const verdict = this.#answers.verdict()
    invariant(verdict.state !== 'pending', 'a write is reported only when it is decided')
    this.#state = verdict.state
    this.#reportedAt = this.#deps.clock.monotonic()
    this.#owner.onVerdict(this.#answers.result(verdict))
    if (verdict.state === 'met') this.#fallbacksInUse?.assignRestIfMoving()
  }

  #finish(): void {
    const { clock, onFullyReplicated } = this.#deps
    this.end()
    if (this.#answers.isOnAllPrimaries) onFullyReplicated(clock.monotonic() - this.#reportedAt)
    else this.#keepHints()
    this.#owner.onRoundEnd()
  }

  // ── a replica is slow, absent or refuses ─────────────────────────────────────────────────────────────────────────

  protected hedge(): void {
    if (this.#state === 'awaiting-primaries') this.#state = 'awaiting-w'
    const { sloppy, fallbacks, overdue } = this.#plan
    if (!sloppy || fallbacks.length === 0) return
    for (const primary of this.#answers.unanswered()) {
      overdue.add(primary)
      this.#fallbacks.replacePrimary(primary)
    }
  }

  protected expire(): void {
    this.#answers.close()
  }

  /** Asks the primaries whose links have come back, unless the write is decided without them. */
  #askRelinked(): void {
    if (this.#unlinked === null || !this.#isCallerWaiting || this.#answers.state !== 'pending') return
    for (const primary of this.#unlinked)
      if (this.#deps.replicas.reachable(primary) && this.#unlinked.delete(primary)) this.#tryAsk(primary, null)
  }

  #giveUpOn(member: string, hintFor: HintFor, why: 'failed' | 'unreachable'): void {
    this.#answers.note({ type: why, replica: member })
    this.#replace(member, hintFor)
  }

  #onRefusal(member: string, hintFor: HintFor, reason: RefusalReason): void {
    const isFinal = FINAL_REFUSALS.has(reason)
    this.#answers.note({ type: 'refused', replica: member, reason, absent: !isFinal })
    // A refused touch is followed by another read, so wait only a quarter of the remaining time for other replicas.
    if (reason === 'not-live') this.after(this.fanOut.leftMs / 4, () => this.expire())
    // The primary rejected this particular write. Storing it on a fallback would bypass that rejection.
    if (hintFor === null && isFinal) return
    this.#replace(member, hintFor)
  }

  /** Asks the next fallback in place of a primary or of another fallback. */
  #replace(member: string, hintFor: HintFor): void {
    if (hintFor === null) this.#fallbacks.replacePrimary(member)
    else this.#fallbacks.replaceFallback(member, hintFor)
  }

  get #fallbacks(): WriteFallbacks {
    this.#fallbacksInUse ??= new WriteFallbacks({
      answers: this.#answers,
      isCallerWaiting: () => this.#isCallerWaiting,
      isReachable: (fallback) => this.#deps.replicas.reachable(fallback),
      ask: (fallback, primary) => this.#tryAsk(fallback, primary),
    })
    return this.#fallbacksInUse
  }

  /**
   * Builds the request for a fallback. While the caller waits, a fallback that does not answer within one hedge delay
   * is replaced. If no fallback accepts the hint, this node stores it.
   */
  #requestToFallback(fallback: string, primary: string): PendingWrite {
    const { sloppy, overdue, fallbacks } = this.#plan
    invariant(sloppy, 'only a sloppy write goes to a fallback')
    // The remaining fallbacks share the remaining time, because only the last one may be reachable.
    const shareMs = this.fanOut.leftMs / (fallbacks.length - fallbacks.indexOf(fallback))
    const waitMs = overdue.has(fallback) ? 0 : Math.min(shareMs, this.fanOut.hedgeDelayMs())
    const passOver = (): void => {
      overdue.add(fallback)
      if (this.#isCallerWaiting) this.#replace(fallback, primary)
    }
    const timeout = this.after(waitMs, passOver, this.#deps.exactClock)
    const done = (answer: WriteAnswer): void => {
      timeout.cancel()
      this.receive(fallback, primary, answer)
    }
    return { ...this.#request, done }
  }

  /** Stores a hint on this node for each primary that has neither the write nor a hint on a fallback. */
  #keepHints(): void {
    const write = this.#write
    const isTouch = write.keyState.versions.some(({ touch }) => touch !== undefined)
    if (isTouch) return
    this.#answers.close()
    const verdict = this.#answers.verdict()
    invariant(this.#state === 'failed' || verdict.state === 'met', 'no later answer takes back a write that has met W')
    if (verdict.state === 'failed' && verdict.outcome === 'not-applied') return
    for (const primary of primariesWithoutCopy(this.#answers.tally)) this.#deps.keepHint(write, primary)
  }

  // ── beyond the paper: doubted replicas, full send queues and full disks ──────────────────────────────────────────

  /**
   * Whether the replica may have acknowledged a write that it does not hold. The retry of a retired actor's write may
   * carry no versions, so a bootstrapping replica acknowledges it without one.
   */
  #mayLackWrite({ bootstrapping }: Written): boolean {
    return bootstrapping && this.#write.keyState === EMPTY_KEY_STATE
  }

  #mayResend(primary: string): boolean {
    return this.#isCallerWaiting && this.fanOut.leftMs > RESEND_MS && this.#deps.replicas.reachable(primary)
  }

  /**
   * Retries a write that did not fit into the primary's send queue. Writes that have met their quorum elsewhere can
   * fill the send queue of a stalled primary. That primary is only slow, so its request stays open while the caller
   * waits. Admission control bounds the memory of such writes.
   */
  #resendLater(primary: string): void {
    this.open++
    this.after(RESEND_MS, () => {
      this.open--
      if (this.#mayResend(primary)) this.ask(primary, null)
      else this.#giveUpOn(primary, null, 'unreachable')
    })
    this.#fallbacks.replacePrimary(primary)
  }

  /**
   * If W can be met only with a replica that had no room, the others wait for its answer (`replicas/full-replicas.ts`).
   */
  #deferIfRoomIsShort(): void {
    const { replicas } = this.#deps
    const plan = this.#plan
    if (!this.#needsRoom || replicas.full.isEmpty) return
    const candidates = plan.sloppy ? [...plan.writeTargets, ...plan.fallbacks] : plan.writeTargets
    const reachable = candidates.filter((member) => replicas.reachable(member))
    const withRoom = reachable.filter((member) => !replicas.full.has(member))
    if (reachable.length >= plan.w && withRoom.length < plan.w) this.#deferred = []
  }

  /** Learns from the answer whether the member is full. If it is not, the deferred requests go out. */
  #noteRoom(member: string, answer: WriteAnswer): void {
    if (this.#needsRoom) this.#deps.replicas.full.note(member, answer)
    const deferred = this.#deferred
    if (deferred === null || !isAccepted(answer)) return
    this.#deferred = null
    for (const request of deferred) this.#tryAsk(request.member, request.hintFor)
  }
}
