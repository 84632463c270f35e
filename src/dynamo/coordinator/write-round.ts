// One round of a quorum write (Dynamo, sections 4.5 and 4.6). It sends the write to all primary replicas, asks a
// fallback to keep a hint for each one that is unreachable or slow, and reports its result as soon as the tally reaches
// a verdict. Outstanding requests continue in the background.
//
// This is the full round of write paths 3 and 4 (`key-coordinator.ts`). A write on path 1 or 2 comes here only when the
// fast path hands it over. `fan-out.ts` drives the round: `start` runs first, then `take` for each answer, `hedge` when
// replicas are slow and `expire` at the deadline, with `judge` after each of them.
//
// Invariant: if any replica may hold the write, every primary that did not acknowledge it gets a hint, kept by a
// fallback or by this node. A touch is the exception: it is left to read repair and anti-entropy.

import { EMPTY_KEY_STATE } from '../../core/causality/key-state.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import {
  beginWrite,
  mayProveNotApplied,
  primariesWithoutCopy,
  type PendingPrimaries,
  tallyWrite,
  writeCounts,
  type WriteEvent,
  type WriteParams,
  type WriteTally,
  writeVerdict,
} from '../../core/quorum/write-tally.ts'
import { invariant } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { Explanation } from './explanation.ts'
import { QuorumRound } from './fan-out.ts'
import type { RequestsInFlight } from './fast-path.ts'
import { bringsValue } from '../replica/write-limits.ts'
import type { Hinted } from '../replica/replica-service.ts'
import type { PriorState, Written } from '../replica/written.ts'
import { writeWithPredecessor } from './predecessor.ts'
import { isAccepted, type OutgoingWrite, type WriteAnswer } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'
import { WriteFallbacks } from './write-fallbacks.ts'
import {
  type Acknowledgement,
  acknowledgementOf,
  type FinalWriteVerdict,
  NO_MEMBERS,
  NOBODY_SKIPPED,
  type WriteRoundResult,
} from './write-result.ts'

export interface WriteRoundParams extends Omit<WriteParams, 'moving' | 'durable'> {
  /** Null unless a membership change is moving this partition. */
  readonly moving: PendingPrimaries | null
  /** Too few replicas are reachable. Nothing is sent, so that the write is certainly not applied. */
  readonly nothingToSend: boolean
  /** The requests that the fast path has already sent to all primaries. */
  readonly inFlight?: RequestsInFlight<WriteAnswer> | null
  /** See `KeyPlan.silent`. They are still asked, but are replaced at once. */
  readonly silent?: Set<string>
}

export interface RoundDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  /** Stores a hint on this node for a primary that did not acknowledge. */
  readonly keepHint: (write: OutgoingWrite, target: string) => void
}

/** How often a write tries again to enter the full send queue of a primary. */
const RESEND_MS = 50

/**
 * Each request carries `hintFor`: the primary that a fallback stands in for, or null in a request to a primary. `ask`,
 * `after` and `open` come from `QuorumRound`, and `ask` calls `send`. The round ends with its last request.
 */
export class WriteRound extends QuorumRound<WriteAnswer, string | null> {
  readonly #deps: RoundDeps
  readonly #write: OutgoingWrite
  readonly #params: WriteRoundParams
  readonly #explanation: Explanation | null
  readonly #onComplete: (fullyReplicatedMs: number | null) => void
  readonly #written: Acknowledgement[] = []
  readonly #hinted: PriorState[] = []
  /** Null until a primary is slow or absent. */
  #fallbacksInUse: WriteFallbacks | null = null
  #notAsked: Set<string> | null = null
  /** The primaries whose send queue had no room for the write. */
  #backedUp: Set<string> | null = null
  /** Whether a full replica would refuse the write. */
  readonly #needsRoom: boolean
  /** The requests that wait until a replica that was full has accepted the write; see `full-replicas.ts`. */
  #waiting: (() => void)[] | null = null
  #tally: WriteTally<RefusalReason>
  readonly #onVerdict: (result: WriteRoundResult) => void
  /**
   * The caller waits while the round is `deciding`. While it is `finishing`, it only collects answers and keeps hints.
   */
  #phase: 'deciding' | 'finishing' = 'deciding'
  readonly #startedAt: number
  #decidedAt = 0
  #hasReportedMet = false
  /** The primaries whose acknowledgement counts towards W but not towards `strict`. Null while there are none. */
  #doubted: string[] | null = null
  /** The state of the wait for another primary's acknowledgement, if W was met only with a doubted replica. */
  #strictWait: 'not-begun' | 'running' | 'elapsed' = 'not-begun'

  /**
   * `onComplete` runs after all requests have ended and hints are stored. It gets the time from the verdict until every
   * primary had acknowledged, or null if one has not.
   */
  constructor(
    deps: RoundDeps,
    write: OutgoingWrite,
    params: WriteRoundParams,
    explanation: Explanation | null,
    onVerdict: (result: WriteRoundResult) => void,
    onComplete: (fullyReplicatedMs: number | null) => void,
  ) {
    super()
    this.#deps = deps
    this.#write = write
    this.#params = params
    this.#explanation = explanation
    this.#onVerdict = onVerdict
    this.#onComplete = onComplete
    this.#needsRoom = write.intent === 'client' && bringsValue(write.keyState)
    const { primaries, fallbacks, required, sloppy, moving } = params
    // A replica answers only once the write is as durable as its bucket requires, so every acknowledgement counts.
    const quorum = { primaries, fallbacks, required, sloppy, durable: false }
    this.#tally = beginWrite(moving ? { ...quorum, moving } : quorum)
    this.#startedAt = write.durable ? 0 : (params.inFlight?.batch.startedAt ?? deps.clock.monotonic())
  }

  protected start(): void {
    const { primaries, inFlight, silent } = this.#params
    if (inFlight) {
      for (const primary of primaries) this.ask(primary, null)
      return
    }
    if (this.#needsRoom && this.#needsFullReplica()) this.#waiting = []
    for (const primary of primaries) this.#askIfReachable(primary, null)
    for (const primary of primaries) if (silent?.has(primary)) this.#fallbacks.cover(primary)
  }

  /** Whether W can be met, but only with a replica that was full. */
  #needsFullReplica(): boolean {
    const { primaries, fallbacks, sloppy, required } = this.#params
    const { replicas } = this.#deps
    if (replicas.full.isEmpty) return false
    const candidates = sloppy ? [...primaries, ...fallbacks] : primaries
    const reachable = candidates.filter((member) => replicas.reachable(member))
    const withRoom = reachable.filter((member) => !replicas.full.has(member))
    return reachable.length >= required && withRoom.length < required
  }

  protected expire(): void {
    this.#note({ type: 'deadline' })
  }

  #askIfReachable(member: string, hintFor: string | null): void {
    const { replicas, clock } = this.#deps
    if (this.#skips(member)) {
      const why = this.#notAsked?.has(member) ? 'not-asked' : 'unreachable'
      this.#explanation?.note(member, hintFor, why, clock.monotonic())
      return this.#replace(member, hintFor)
    }
    if (this.#waiting && !replicas.full.has(member)) this.#waiting.push(() => this.#askIfReachable(member, hintFor))
    else this.ask(member, hintFor)
  }

  protected send(member: string, hintFor: string | null, done: (answer: WriteAnswer) => void): void {
    const { inFlight } = this.#params
    const isPrimary = hintFor === null
    invariant(!this.#params.nothingToSend, 'a write without a reachable quorum is sent to nobody')
    invariant(isPrimary || this.#params.sloppy, 'only a sloppy write goes to a fallback')
    this.#note({ type: 'sent', replica: member })
    if (isPrimary && inFlight && !this.#backedUp?.has(member)) inFlight.adopt(member, done)
    else if (isPrimary && this.#explanation === null) this.#send(member, hintFor, done)
    else this.#sendTimed(member, hintFor, done)
  }

  /** Times the request, in order to replace a slow fallback and to explain the answer. */
  #sendTimed(member: string, hintFor: string | null, done: (answer: WriteAnswer) => void): void {
    const startedAt = this.#deps.clock.monotonic()
    const delayMs = this.#params.silent?.has(member) ? 0 : this.fanOut.hedgeDelayMs()
    const timeout = hintFor === null ? null : this.after(delayMs, () => this.#replaceSlowFallback(member, hintFor))
    this.#send(member, hintFor, (answer) => {
      timeout?.cancel()
      const held = isAccepted(answer) ? this.#write.keyState : null
      this.#explanation?.note(member, hintFor, explain(answer), startedAt, held)
      done(answer)
    })
  }

  #send(member: string, hintFor: string | null, done: (answer: WriteAnswer) => void): void {
    const { replicas } = this.#deps
    const { deadlineAt } = this.fanOut
    const write = this.#write
    if (write.predecessor === undefined) replicas.write(member, write, hintFor, deadlineAt, done)
    else writeWithPredecessor(replicas, member, write, write.predecessor, hintFor, deadlineAt, done)
  }

  #askWaiting(waiting: readonly (() => void)[]): void {
    this.#waiting = null
    for (const ask of waiting) ask()
  }

  /** Returns true, after telling the tally, if nothing can be sent to the member. */
  #skips(member: string): boolean {
    const inReach = this.#deps.replicas.reachable(member)
    if (inReach && !this.#params.nothingToSend) return false
    if (inReach) {
      this.#notAsked ??= new Set()
      this.#notAsked.add(member)
    }
    this.#note({ type: 'unreachable', replica: member })
    return true
  }

  protected take(member: string, hintFor: string | null, answer: WriteAnswer): void {
    if (answer.type === 'unreachable' && hintFor === null && this.#mayResend(member)) return this.#resendLater(member)
    if (this.#needsRoom) this.#deps.replicas.full.note(member, answer)
    if (isAccepted(answer)) this.#params.silent?.delete(member)
    if (this.#waiting && isAccepted(answer)) this.#askWaiting(this.#waiting)
    switch (answer.type) {
      case 'written':
        return this.#takeAcknowledgement(member, answer)
      case 'hinted':
        return this.#takeHint(member, hintFor as string, answer)
      case 'refused':
        return this.#takeRefusal(member, hintFor, answer.reason)
      case 'failed':
      case 'unreachable':
        this.#note({ type: answer.type, replica: member })
        return this.#replace(member, hintFor)
    }
  }

  #takeAcknowledgement(primary: string, answer: Written): void {
    // An empty state stands for a retired actor's write (`writing.ts`), which only complete replicas surely have.
    const mayLackWrite = answer.bootstrapping && this.#write.keyState === EMPTY_KEY_STATE
    this.#written.push(acknowledgementOf(primary, answer))
    if (answer.resyncing || mayLackWrite) this.#doubted = [...(this.#doubted ?? []), primary]
    this.#note({ type: 'acknowledged', replica: primary, durable: answer.durable && !mayLackWrite })
  }

  #takeHint(fallback: string, primary: string, answer: Hinted): void {
    this.#hinted.push(answer)
    this.#fallbacks.noteHinted(fallback, primary)
    this.#note({ type: 'hinted', replica: fallback, hintFor: primary, durable: answer.durable })
  }

  #takeRefusal(member: string, hintFor: string | null, reason: RefusalReason): void {
    const isFinal = FINAL_REFUSALS.has(reason)
    this.#note({ type: 'refused', replica: member, reason, absent: !isFinal })
    // A refused touch is followed by another read, so wait only a quarter of the remaining time for other replicas.
    if (reason === 'not-live') this.after(this.fanOut.leftMs / 4, () => this.expire())
    // The primary rejected this particular write. Storing it on a fallback would bypass that rejection.
    if (hintFor === null && isFinal) return
    this.#replace(member, hintFor)
  }

  #mayResend(primary: string): boolean {
    return this.#phase === 'deciding' && this.fanOut.leftMs > RESEND_MS && this.#deps.replicas.reachable(primary)
  }

  /**
   * Writes that have met their quorum elsewhere can fill the send queue of a stalled primary. That primary is only
   * slow, so its request stays open while the client waits. Admission control bounds the memory of such writes.
   */
  #resendLater(primary: string): void {
    this.#backedUp ??= new Set()
    this.#backedUp.add(primary)
    this.open++
    this.after(RESEND_MS, () => {
      this.open--
      if (this.#mayResend(primary)) this.ask(primary, null)
      else this.take(primary, null, { type: 'unreachable' })
    })
    this.#fallbacks.cover(primary)
  }

  /**
   * Replaces a slow fallback, but only while the client is waiting. Afterwards this node stores the hint if the
   * fallback fails.
   */
  #replaceSlowFallback(fallback: string, primary: string): void {
    this.#params.silent?.add(fallback)
    if (this.#phase === 'deciding') this.#replace(fallback, primary)
  }

  /** Asks the next fallback in place of a primary or of another fallback. */
  #replace(member: string, hintFor: string | null): void {
    if (hintFor === null) this.#fallbacks.cover(member)
    else this.#fallbacks.replace(member, hintFor)
  }

  get #fallbacks(): WriteFallbacks {
    this.#fallbacksInUse ??= new WriteFallbacks({
      tally: () => this.#tally,
      isUndecided: () => this.#phase === 'deciding',
      skips: (fallback) => this.#skips(fallback),
      ask: (fallback, primary) => this.#askIfReachable(fallback, primary),
    })
    return this.#fallbacksInUse
  }

  protected hedge(): void {
    for (const { replica, state } of this.#tally.replicas) {
      if (state !== 'in-flight' || !this.#params.primaries.includes(replica)) continue
      this.#params.silent?.add(replica)
      this.#fallbacks.cover(replica)
    }
  }

  #note(event: WriteEvent<RefusalReason>): void {
    this.#tally = tallyWrite(this.#tally, event)
  }

  protected judge(): void {
    if (this.#phase === 'deciding') {
      this.#fallbacksInUse?.coverQuorums()
      this.#reportIfDecided()
    }
    if (this.#phase === 'finishing' && this.open === 0) this.#complete()
  }

  #reportIfDecided(): void {
    const verdict = writeVerdict(this.#tally)
    switch (verdict.state) {
      case 'met':
        if (!this.#awaitsStrictQuorum()) this.#report(verdict, this.#tally)
        return
      case 'lost': {
        // The first refusals may already lose the quorum, but a 4xx promises "not applied", which only the last answer
        // can prove.
        const awaitsProof = this.open > 0 && mayProveNotApplied(this.#tally)
        if (!awaitsProof) this.#report(verdict, this.#tally)
        return
      }
      case 'pending': {
        if (this.open > 0) return
        // No further answer will come, so the round is judged as at its deadline.
        const closed = tallyWrite(this.#tally, { type: 'deadline' })
        const final = writeVerdict(closed)
        invariant(final.state !== 'pending', 'a closed tally has a verdict')
        this.#report(final, closed)
      }
    }
  }

  #report(verdict: FinalWriteVerdict, tally: WriteTally<RefusalReason>): void {
    this.#phase = 'finishing'
    this.#hasReportedMet = verdict.state === 'met'
    this.#decidedAt = this.#deps.clock.monotonic()
    const notAsked = this.#notAsked ?? NOBODY_SKIPPED
    const written = this.#written.slice()
    const isSlow = !this.#write.durable && this.#decidedAt - this.#startedAt > VOLATILE_QUORUM_MS_MAX
    const doubted = isSlow ? written.map(({ member }) => member) : (this.#doubted ?? NO_MEMBERS)
    this.#onVerdict({ verdict, written, hinted: this.#hinted.slice(), tally, doubted, notAsked })
    if (verdict.state === 'met') this.#fallbacksInUse?.coverRest()
  }

  /** If W was met only with a doubted replica, the primaries that have not answered yet get one hedge delay. */
  #awaitsStrictQuorum(): boolean {
    const { required, primaries } = this.#params
    if (this.#doubted === null || this.#strictWait === 'elapsed' || this.#tally.closed) return false
    const undoubted = this.#written.length - this.#doubted.length
    const missing = required - undoubted
    const unanswered = this.#tally.replicas.filter(
      ({ replica, state }) => state === 'in-flight' && primaries.includes(replica),
    )
    if (missing <= 0 || missing > unanswered.length) return false
    if (this.#strictWait === 'not-begun') {
      this.#strictWait = 'running'
      this.after(this.fanOut.hedgeDelayMs(), () => {
        this.#strictWait = 'elapsed'
      })
    }
    return true
  }

  #complete(): void {
    this.end()
    const isOnAllPrimaries = writeCounts(this.#tally).primaries === this.#params.primaries.length
    if (isOnAllPrimaries) return this.#onComplete(this.#deps.clock.monotonic() - this.#decidedAt)
    this.#keepHints()
    this.#onComplete(null)
  }

  /**
   * Stores a local hint for each primary that has neither the write nor a fallback. Until delivery, its clock has a gap
   * at this dot.
   */
  #keepHints(): void {
    const isTouch = this.#write.keyState.versions.some(({ touch }) => touch !== undefined)
    if (isTouch) return
    const verdict = writeVerdict(tallyWrite(this.#tally, { type: 'deadline' }))
    invariant(!this.#hasReportedMet || verdict.state === 'met', 'no later answer takes back a write that has met W')
    if (verdict.state === 'lost' && verdict.outcome === 'not-applied') return
    for (const primary of primariesWithoutCopy(this.#tally)) this.#deps.keepHint(this.#write, primary)
  }
}

/**
 * Refusals of the write itself, for which no fallback is asked. `storage-full` is not one: a fallback may have space.
 */
const FINAL_REFUSALS: ReadonlySet<RefusalReason> = new Set([
  'too-many-siblings',
  'idempotency-mismatch',
  'clock-ahead',
  'not-live',
  'lease-lost',
])

function explain(answer: WriteAnswer): string {
  if (answer.type === 'written') return answer.stored ? 'stored' : 'already'
  return answer.type === 'refused' ? `refused:${answer.reason}` : answer.type
}
