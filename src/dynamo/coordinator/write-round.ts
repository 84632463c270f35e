// One round of a quorum write. It sends the write to all primary replicas, asks a fallback for each one that is
// unreachable or slow, and returns as soon as the tally reaches a verdict. Outstanding requests continue in the
// background.
//
// Invariant: if any replica may hold the write, every primary that did not acknowledge it gets a hint, kept by a
// fallback or by this node. A touch is the exception: it is left to read repair and anti-entropy.

import { EMPTY_KEY_STATE } from '../../core/causality/key-state.ts'
import { VOLATILE_QUORUM_MS_MAX } from '../../core/quorum/guarantee.ts'
import {
  beginWrite,
  mayProveNotApplied,
  type PendingPrimaries,
  tallyWrite,
  writeCounts,
  type WriteEvent,
  type WriteParams,
  type WriteTally,
  type WriteVerdict,
  writeVerdict,
} from '../../core/quorum/write-tally.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { Explanation } from './explanation.ts'
import { QuorumRound } from './fan-out.ts'
import type { RequestsInFlight } from './fast-path.ts'
import type { KeyPlan } from './plan.ts'
import { bringsValue } from '../replica/write-limits.ts'
import type { PriorState, Written } from '../replica/written.ts'
import type { OutgoingWrite, WriteAnswer } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'
import { WriteFallbacks } from './write-fallbacks.ts'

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

export interface Acknowledgement extends Written {
  readonly member: string
}

export interface WriteRoundResult {
  readonly verdict: Exclude<WriteVerdict<RefusalReason>, { state: 'pending' }>
  /** The acknowledgements received before the verdict, at most one per primary. */
  readonly written: readonly Acknowledgement[]
  /** What each acknowledging fallback already held in its hint for the key. */
  readonly hinted: readonly PriorState[]
  readonly tally: WriteTally<RefusalReason>
  /**
   * The primaries whose acknowledgements count towards W but not towards a strict receipt: those that are resyncing or
   * may lack the write, or all of them if a write to a memory-only bucket took too long.
   */
  readonly doubted?: readonly string[]
  /**
   * Reachable replicas that were skipped because of `nothingToSend`. Errors list them separately, since they are not
   * the cause.
   */
  readonly notAsked: ReadonlySet<string>
}

export interface RoundDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  /** Stores a hint on this node for a primary that did not acknowledge. */
  readonly keepHint: (write: OutgoingWrite, target: string) => void
}

const NONE: ReadonlySet<string> = new Set()
const NO_MEMBERS: readonly string[] = []
/** How often a write tries again to enter the full send queue of a primary. */
const RESEND_MS = 50

/** The `Role` of a request is the primary that it stores a hint for, or null. The round ends with its last request. */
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
  /** Null once the verdict has been delivered. */
  #verdict: ((result: WriteRoundResult) => void) | null
  readonly #startedAt: number
  #decidedAt = 0
  /** Null unless a doubted replica has acknowledged; see `WriteRoundResult.doubted`. */
  #doubted: string[] | null = null
  /** The state of the wait for another primary's acknowledgement, if W was met only with a doubted replica. */
  #strictWait: 'running' | 'elapsed' | null = null

  /**
   * `onComplete` runs after all requests have ended and hints are stored. It gets the time from the verdict until every
   * primary had acknowledged, or null if one has not.
   */
  constructor(
    deps: RoundDeps,
    write: OutgoingWrite,
    params: WriteRoundParams,
    explanation: Explanation | null,
    verdict: (result: WriteRoundResult) => void,
    onComplete: (fullyReplicatedMs: number | null) => void,
  ) {
    super()
    this.#deps = deps
    this.#write = write
    this.#params = params
    this.#explanation = explanation
    this.#verdict = verdict
    this.#onComplete = onComplete
    this.#needsRoom = write.intent === 'client' && bringsValue(write.keyState)
    const { primaries, fallbacks, required, sloppy, moving } = params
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
    for (const primary of primaries) this.#ask(primary, null)
    for (const primary of primaries) if (silent?.has(primary)) this.#fallbacks.cover(primary)
  }

  #needsFullReplica(): boolean {
    const { primaries, fallbacks, sloppy, required } = this.#params
    const { replicas } = this.#deps
    if (replicas.full.isEmpty) return false
    const inReach = (sloppy ? [...primaries, ...fallbacks] : primaries).filter((member) => replicas.reachable(member))
    return inReach.length >= required && inReach.filter((member) => !replicas.full.has(member)).length < required
  }

  protected expire(): void {
    this.#note({ type: 'deadline' })
  }

  #ask(member: string, hintFor: string | null): void {
    const { replicas, clock } = this.#deps
    if (this.#skips(member)) {
      const why = this.#notAsked?.has(member) ? 'not-asked' : 'unreachable'
      this.#explanation?.note(member, hintFor, why, clock.monotonic())
      return this.#replace(member, hintFor)
    }
    if (this.#waiting && !replicas.full.has(member)) return void this.#waiting.push(() => this.#ask(member, hintFor))
    this.ask(member, hintFor)
  }

  protected send(member: string, hintFor: string | null, done: (answer: WriteAnswer) => void): void {
    const explanation = this.#explanation
    this.#note({ type: 'sent', replica: member })
    if (hintFor === null && this.#params.inFlight && !this.#backedUp?.has(member))
      return this.#params.inFlight.adopt(member, done)
    if (explanation === null && hintFor === null) return this.#send(member, hintFor, done)
    const startedAt = this.#deps.clock.monotonic()
    const delayMs = this.#params.silent?.has(member) ? 0 : this.fanOut.hedgeDelayMs()
    const timeout = hintFor === null ? null : this.after(delayMs, () => this.#replaceSlowFallback(member, hintFor))
    this.#send(member, hintFor, (answer) => {
      timeout?.cancel()
      // List the write's versions only for replicas that accepted it.
      explanation?.note(member, hintFor, explain(answer), startedAt, isTaken(answer) ? this.#write.keyState : null)
      done(answer)
    })
  }

  /** A member that refuses the write's timestamp is sent the write's predecessor, and is then asked again. */
  #send(member: string, hintFor: string | null, done: (answer: WriteAnswer) => void): void {
    const { replicas } = this.#deps
    const { deadlineAt } = this.fanOut
    const write = this.#write
    const { predecessor } = write
    if (predecessor === undefined) return replicas.write(member, write, hintFor, deadlineAt, done)
    replicas.write(member, write, hintFor, deadlineAt, (first) => {
      if (!isClockAhead(first)) return done(first)
      // Both are sent at once, because a fallback could otherwise deliver and drop the first hint between them.
      const copy = Promise.withResolvers<WriteAnswer>()
      replicas.write(member, { ...write, keyState: predecessor, intent: 'repair' }, hintFor, deadlineAt, copy.resolve)
      replicas.write(member, write, hintFor, deadlineAt, (second) => {
        if (!isClockAhead(second)) return done(second)
        void copy.promise.then((copied) => {
          // The write may have overtaken its predecessor.
          if (isTaken(copied)) replicas.write(member, write, hintFor, deadlineAt, done)
          else done(copied.type === 'refused' ? copied : second)
        })
      })
    })
  }

  #askWaiting(waiting: readonly (() => void)[]): void {
    this.#waiting = null
    for (const ask of waiting) ask()
  }

  /** Returns true, after telling the tally, if nothing can be sent to the member. */
  #skips(member: string): boolean {
    const inReach = this.#deps.replicas.reachable(member)
    if (inReach && !this.#params.nothingToSend) return false
    if (inReach) this.#notAsked = (this.#notAsked ?? new Set<string>()).add(member)
    this.#note({ type: 'unreachable', replica: member })
    return true
  }

  protected take(member: string, hintFor: string | null, answer: WriteAnswer): void {
    if (answer.type === 'unreachable' && hintFor === null && this.#mayResend(member)) return this.#resendLater(member)
    if (this.#needsRoom) this.#deps.replicas.full.note(member, answer)
    if (isTaken(answer)) this.#params.silent?.delete(member)
    if (this.#waiting && isTaken(answer)) this.#askWaiting(this.#waiting)
    switch (answer.type) {
      case 'written': {
        // An empty state stands for a retired actor's write (`writing.ts`), which only complete replicas surely have.
        const mayLackWrite = answer.bootstrapping && this.#write.keyState === EMPTY_KEY_STATE
        this.#written.push(acknowledgementOf(member, answer))
        if (answer.resyncing || mayLackWrite) this.#doubted = [...(this.#doubted ?? []), member]
        this.#note({ type: 'acknowledged', replica: member, durable: answer.durable && !mayLackWrite })
        return
      }
      case 'hinted':
        this.#hinted.push(answer)
        this.#fallbacks.noteHinted(member, hintFor as string)
        this.#note({ type: 'hinted', replica: member, hintFor: hintFor as string, durable: answer.durable })
        return
      case 'refused':
        this.#note({
          type: 'refused',
          replica: member,
          reason: answer.reason,
          absent: !FINAL_REFUSALS.has(answer.reason),
        })
        // A refused touch is followed by another read, so wait only a quarter of the remaining time for other replicas.
        if (answer.reason === 'not-live') this.after(this.fanOut.leftMs / 4, () => this.expire())
        // The primary rejected this particular write. Storing it on a fallback would bypass that rejection.
        if (hintFor === null && FINAL_REFUSALS.has(answer.reason)) return
        break
      default:
        this.#note({ type: answer.type, replica: member })
    }
    this.#replace(member, hintFor)
  }

  #mayResend(primary: string): boolean {
    return this.#verdict !== null && this.fanOut.leftMs > RESEND_MS && this.#deps.replicas.reachable(primary)
  }

  /**
   * Writes that have met their quorum elsewhere can fill the send queue of a stalled primary. That primary is only
   * slow, so its request stays open while the client waits. Admission control bounds the memory of such writes.
   */
  #resendLater(primary: string): void {
    ;(this.#backedUp ??= new Set()).add(primary)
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
    if (this.#verdict) this.#replace(fallback, primary)
  }

  #replace(member: string, hintFor: string | null): void {
    if (hintFor === null) this.#fallbacks.cover(member)
    else this.#fallbacks.replace(member, hintFor)
  }

  get #fallbacks(): WriteFallbacks {
    this.#fallbacksInUse ??= new WriteFallbacks({
      tally: () => this.#tally,
      isUndecided: () => this.#verdict !== null,
      skips: (fallback) => this.#skips(fallback),
      ask: (fallback, primary) => this.#ask(fallback, primary),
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
    if (this.#verdict) this.#fallbacksInUse?.coverQuorums()
    if (this.#verdict) this.#deliver(this.#verdict)
    if (this.open > 0 || this.#verdict) return
    this.end()
    const everywhere = writeCounts(this.#tally).primaries === this.#params.primaries.length
    if (!everywhere) this.#keepHints()
    this.#onComplete(everywhere ? this.#deps.clock.monotonic() - this.#decidedAt : null)
  }

  #deliver(callback: (result: WriteRoundResult) => void): void {
    const verdict = writeVerdict(this.#tally)
    // The first refusals may already lose the quorum, but a 4xx promises "not applied", which only the last answer can
    // prove.
    const isOpen = verdict.state === 'pending' || (verdict.state === 'lost' && mayProveNotApplied(this.#tally))
    if (isOpen && this.open > 0) return
    if (verdict.state === 'met' && this.#awaitsStrictQuorum()) return
    const tally = verdict.state === 'pending' ? tallyWrite(this.#tally, { type: 'deadline' }) : this.#tally
    const final = verdict.state === 'pending' ? writeVerdict(tally) : verdict
    if (final.state === 'pending') return
    this.#verdict = null
    const notAsked = this.#notAsked ?? NONE
    const written = this.#written.slice()
    this.#decidedAt = this.#deps.clock.monotonic()
    const isSlow = !this.#write.durable && this.#decidedAt - this.#startedAt > VOLATILE_QUORUM_MS_MAX
    const doubted = isSlow ? written.map(({ member }) => member) : (this.#doubted ?? NO_MEMBERS)
    callback({ verdict: final, written, hinted: this.#hinted.slice(), tally, doubted, notAsked })
    if (final.state === 'met') this.#fallbacksInUse?.coverRest()
  }

  /** If W was met only with a doubted replica, the primaries that have not answered yet get one hedge delay. */
  #awaitsStrictQuorum(): boolean {
    const { required, primaries } = this.#params
    if (this.#doubted === null || this.#strictWait === 'elapsed' || this.#tally.closed) return false
    const missing = required - (this.#written.length - this.#doubted.length)
    const open = this.#tally.replicas.filter(
      ({ replica, state }) => state === 'in-flight' && primaries.includes(replica),
    )
    if (missing <= 0 || missing > open.length) return false
    if (this.#strictWait === null) this.after(this.fanOut.hedgeDelayMs(), () => void (this.#strictWait = 'elapsed'))
    this.#strictWait = 'running'
    return true
  }

  /**
   * Stores a local hint for each primary that has neither the write nor a fallback. Until delivery, its clock has a gap
   * at this dot.
   */
  #keepHints(): void {
    if (this.#write.keyState.versions.some(({ touch }) => touch !== undefined)) return
    const verdict = writeVerdict(tallyWrite(this.#tally, { type: 'deadline' }))
    if (verdict.state === 'lost' && verdict.outcome === 'not-applied') return
    const hinted = new Set(this.#tally.replicas.map((entry) => (entry.state === 'hinted' ? entry.hintFor : null)))
    for (const primary of this.#params.primaries) {
      const entry = this.#tally.replicas.find(({ replica }) => replica === primary)
      if (entry?.state !== 'acknowledged' && !hinted.has(primary)) this.#deps.keepHint(this.#write, primary)
    }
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

function isTaken({ type }: WriteAnswer): boolean {
  return type === 'written' || type === 'hinted'
}

function isClockAhead(answer: WriteAnswer): boolean {
  return answer.type === 'refused' && answer.reason === 'clock-ahead'
}

/** The result of a write that met W on up-to-date primaries alone. Its tally lists no replicas. */
export function metBy(
  { primaries, w: required }: Pick<KeyPlan, 'primaries' | 'w'>,
  written: readonly Acknowledgement[],
): WriteRoundResult {
  const { length } = written
  const durable = written.reduce((count, one) => count + Number(one.durable), 0)
  const counts = {
    acknowledged: length,
    primaries: length,
    fallbackCount: 0,
    replied: length,
    hinted: 0,
    durable,
    durablePrimaries: durable,
  }
  const tally = beginWrite<RefusalReason>({ primaries, fallbacks: NO_MEMBERS, required, sloppy: false, durable: false })
  return { verdict: { state: 'met', counts }, written, hinted: [], tally, doubted: NO_MEMBERS, notAsked: NONE }
}

/** Copies field by field, because an object spread that adds a property is several times slower. */
export function acknowledgementOf(member: string, written: Written): Acknowledgement {
  const { type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing } = written
  return { member, type, stored, durable, hadLiveValue, siblings, context, refused, bootstrapping, resyncing }
}

function explain(answer: WriteAnswer): string {
  if (answer.type === 'written') return answer.stored ? 'stored' : 'already'
  return answer.type === 'refused' ? `refused:${answer.reason}` : answer.type
}
