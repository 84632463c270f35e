// One try of a conditional write at the key's turn (G27).
//
// A conditional write reads the key, checks its condition and writes. Two writers could both read before either writes.
// So the read also asks each primary replica for the key's turn, which a replica gives to one writer at a time
// (`replica/turns.ts`). The write *passes* if a majority of the primaries store it while it still has their turn, and it
// has checked its condition against what each of them held. Two majorities share a replica, at which one write was
// stored before the other read. So of two writes that pass, one has seen the other. No clock takes part in that.
//
// This file takes the turns and gives them up. `turn-write.ts` sends the write, and `conditional-writes.ts` tries again
// if another writer is in the way.
//
// Invariant: a replica is asked for a turn once, so its answer shows the key as it was while it gave that turn.

import { isCancelled } from '../../../core/at-most-once/cancellation.ts'
import { type Dot, parseDot } from '../../../core/causality/dot.ts'
import { type HybridTime, timestampAfter } from '../../../core/causality/hybrid-clock.ts'
import type { ProvisionalToken } from '../../../core/at-most-once/tokens.ts'
import type { Version } from '../../../core/causality/version.ts'
import { hasMajorityOf } from '../../../core/quorum/level.ts'
import { race } from '../../../errors.ts'
import { type LapsedClaim, NO_HOLD, type TurnClaim, type TurnNotes } from '../../../support/protocol/turn-messages.ts'
import type { LocalRead } from '../../replica/replica.ts'
import { type KeyPlan, planAgain } from '../plan.ts'
import { type ReadResult, setUpRound, type SetUpRound } from '../read/quorum-read.ts'
import type { ReadableReplicas } from '../read/read-round.ts'
import { lastResorts, movedLast } from '../read/read-targets.ts'
import type { Answered, ReadAnswer, ReplicaRead, RequestFailure, WriteAnswer } from '../replicas/replica-answers.ts'
import type { Queued } from '../replicas/single-requests.ts'
import type { Pauses } from './pauses.ts'
import type { BaseTurn } from './put-base.ts'
import { latestKnown, type TimestampDeps } from '../write/timestamps.ts'

export interface TurnDeps extends TimestampDeps {
  readonly pauses: Pauses
}

export interface TurnTerms {
  /** How long the writer keeps a turn that another one wants, or `NO_HOLD` if it only checks its condition. */
  readonly holdMs: number
  readonly claim: TurnClaim | undefined
  /** The write's token if it is brief, so that only the replicas' memory may know of an earlier attempt. */
  readonly briefToken: ProvisionalToken | null
}

export const NO_TURN: RequestFailure = { type: 'refused', reason: 'no-turn' }

/** A write is sent only if this many times the duration of the last request to a replica is left. */
const ROUND_TRIPS_LEFT_MIN = 1.5
/** How long a writer has a turn at most, unless it is delayed. */
const ROUND_TRIPS_PER_TURN = 3
/** A writer waits for one turn while it has another, which lapses after a second. */
const HELD_WAIT_MS_MAX = 500
const NO_CLAIMS: readonly LapsedClaim[] = []

/** The request to one replica. */
interface Request {
  readonly member: string
  answer: ReadAnswer | null
  /** The replica's storage identity when it answered. Its turn no longer counts once the member has another. */
  storage: string | undefined
  readonly listeners: ((answer: ReadAnswer) => void)[]
}

export class Turn implements BaseTurn {
  readonly timestamp: HybridTime
  /** Whether a replica has refused this turn, so that another try may succeed. */
  #wasRefused = false
  /** How many replicas were sent the write in this turn, and may hold it. */
  #possibleCopies = 0
  /** The dot of the write, once it has been sent. */
  #sent: Dot | undefined
  /** The replicas that have stored the write in this turn. */
  readonly #storedAt: string[] = []
  readonly #deps: TurnDeps
  readonly #terms: TurnTerms
  readonly #startedAt: number
  readonly #requests: Request[] = []
  /** The callbacks of the read's rounds, which the first refusal ends. */
  #readers: ((answer: ReadAnswer) => void)[] = []
  #notes: TurnNotes[] | null = null
  #lastRequestMs = 0
  #plan: KeyPlan
  /** The read that the condition was checked against. */
  #read: ReadResult | null = null

  constructor(deps: TurnDeps, plan: KeyPlan, terms: TurnTerms) {
    this.#deps = deps
    this.#plan = plan
    this.#terms = terms
    this.#startedAt = deps.clock.monotonic()
    this.timestamp = deps.hybrid.tick(deps.clock.now(), 0, deps.clockBoundMs)
  }

  get wasRefused(): boolean {
    return this.#wasRefused
  }

  // ── the read ───────────────────────────────────────────────────────────────────────────────────────────────────────

  get hasAsked(): boolean {
    return this.#requests.length > 0
  }

  readOwnCopy(): LocalRead | 'needs-full-read' {
    const { answer } = this.#ask(this.#plan.self, null, 0)
    return answer?.type === 'answered' && !answer.bootstrapping && !answer.resyncing ? answer : 'needs-full-read'
  }

  queueRead(member: string, read: Queued<ReplicaRead, ReadAnswer>): boolean {
    if (!this.#deps.replicas.reachable(member)) return false
    whenAnswered(this.#ask(member, read.payload.expect, 0), (answer) => read.done(answer, member))
    return true
  }

  /** The replicas for a round that takes the turns, and that fails as soon as one is refused. */
  get replicas(): ReadableReplicas {
    return {
      reachable: (member) => this.#deps.replicas.reachable(member),
      read: (member, { expect }, _deadlineAt, done) => this.#readInRound(member, expect, done),
    }
  }

  /** The round begins with the replicas that have given their turns, and takes no more turns than it needs. */
  get setUpRound(): SetUpRound {
    return (deps, plan, round) => {
      const rankOf = (member: string): number => Number(!this.#grantOf(member)) + Number(plan.overdue.has(member))
      return { ...setUpRound(deps, plan, round, { rankOf }), replicas: this.replicas, askAll: false }
    }
  }

  #readInRound(member: string, expect: ReplicaRead['expect'], done: (answer: ReadAnswer) => void): void {
    if (this.#wasRefused) return done(NO_TURN)
    const { promise, resolve } = Promise.withResolvers<ReadAnswer>()
    this.#readers.push(resolve)
    whenAnswered(this.#ask(member, expect, 0), resolve)
    void promise.then(done)
  }

  /**
   * Waits for the turns that the read will need, one after another. All writers go by the order of the names, so none
   * waits for another that waits for it. A replica that is late is left to the read, which then asks others too.
   * `roundTripMs` is how long a read of the key has just taken.
   */
  async queue(roundTripMs: number): Promise<void> {
    const { replicas, clock } = this.#deps
    const plan = this.#plan
    const { fastestFirst } = setUpRound(this.#deps, plan, 1).order
    const reachable = fastestFirst.filter((member) => replicas.reachable(member))
    const selfFirst = reachable.toSorted((a, b) => Number(b === plan.self) - Number(a === plan.self))
    const unwritable = lastResorts(replicas, plan.self, selfFirst, plan.r)
    const late = selfFirst.filter((member) => replicas.hedges.silent.has(member) || plan.overdue.has(member))
    const chosen = movedLast(selfFirst, new Set([...unwritable, ...late])).slice(0, plan.r)
    for (const member of chosen.toSorted()) {
      const { promise, resolve } = Promise.withResolvers<ReadAnswer | null>()
      const waitMs = this.#waitMs(roundTripMs)
      const timer = clock.after(waitMs + Math.max(waitMs, ROUND_TRIPS_LEFT_MIN * roundTripMs), () => resolve(null))
      whenAnswered(this.#ask(member, null, waitMs), resolve)
      const answer = await promise
      timer.cancel()
      if (answer === null) plan.overdue.add(member)
      if (answer?.type !== 'answered') return
    }
  }

  get rememberedAttempt(): Version | null {
    const token = this.#terms.briefToken
    const attempt = token && this.#notes?.find((notes) => notes.attempt !== null)?.attempt
    const dot = attempt && parseDot(attempt.dot)
    return dot ? { dot, timestamp: attempt.timestamp, expiresAtMs: null, token, content: null } : null
  }

  /** The turns that had lapsed at the replicas when they gave this one, if passing proves that those have failed. */
  get lapsedClaims(): readonly LapsedClaim[] {
    if (this.#notes === null) return NO_CLAIMS
    // A resyncing replica may have lost a write that has passed.
    const mayMissWrites = this.#requests.some(({ answer }) => answer?.type === 'answered' && answer.resyncing)
    return mayMissWrites ? NO_CLAIMS : this.#notes.flatMap(({ lapsed }) => lapsed)
  }

  // ── the write ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Call before the write with this dot is sent to a replica in this turn. */
  noteSent(dot: Dot | undefined): void {
    this.#possibleCopies++
    this.#sent = dot
  }

  /** Call with the answer to each write that was sent in this turn. */
  noteAnswer(member: string, answer: WriteAnswer): void {
    if (answer.type === 'written') this.#storedAt.push(member)
    if (answer.type === 'refused' || answer.type === 'unreachable') this.#possibleCopies--
    if (answer.type === 'refused' && answer.reason === 'no-turn') this.#wasRefused = true
  }

  /** Whether the replica has stored the write in this turn, and counts. */
  isStoredBy(member: string): boolean {
    return this.#storedAt.includes(member) && this.counts(member)
  }

  /** Whether another writer was in the way and no replica can hold the write, so that it may take another turn. */
  get mayTryAgain(): boolean {
    return this.#wasRefused && this.#possibleCopies === 0
  }

  /** Makes this try fail. */
  #refuse(): void {
    this.#wasRefused = true
    for (const reader of this.#readers) reader(NO_TURN)
    this.#readers = []
  }

  /**
   * Call once the condition holds for `read`. Returns whether enough turns are held to send the write. Those that are
   * missing, such as the turns of new replicas during a membership change, are taken first.
   */
  confirm(read: ReadResult): boolean | Promise<boolean> {
    this.#read = read
    const counts = (member: string): boolean => this.counts(member)
    return this.isMajority(counts)
      ? this.#maySend(read)
      : this.#takeMajority(counts).then((has) => has && this.#maySend(read))
  }

  /** Call after `confirm`. Whether a majority would remember an earlier attempt, and none of them does. */
  rulesOutEarlierAttempt(): Promise<boolean> {
    return this.#takeMajority((member) => {
      const notes = this.#grantOf(member)?.turnNotes
      return this.counts(member) && !notes?.mayHaveForgotten && !notes?.attempt
    })
  }

  /** Asks further replicas for their turns, until those that fit are a majority or all have answered. */
  async #takeMajority(fits: (member: string) => boolean): Promise<boolean> {
    if (this.isMajority(fits)) return true
    const missing = this.#plan.writeTargets.filter((member) => !fits(member) && this.#deps.replicas.reachable(member))
    const enough = Promise.withResolvers<void>()
    const asked = missing.map((member) => this.take(member).then(() => this.isMajority(fits) && enough.resolve()))
    await race([enough.promise, Promise.all(asked)])
    return this.isMajority(fits)
  }

  #maySend(read: ReadResult): boolean {
    const { clock, pauses, hedgeMs } = this.#deps
    // After a pause, this node's own replica is probably the only one whose turn has not lapsed.
    const hasLapsed = pauses.endedSince(this.#startedAt)
    // A write that is sent just before its deadline would have an unknown outcome.
    const neededMs = Math.min(2 * hedgeMs, ROUND_TRIPS_LEFT_MIN * this.#lastRequestMs)
    const hasTime = clock.monotonic() + neededMs <= this.#plan.deadlineAt
    if (!hasLapsed && hasTime && !this.#needsLaterTimestamp(read)) return true
    this.#refuse()
    return false
  }

  /**
   * A cancellation names a version by the timestamp of its turn. So a write that could be cancelled tries again if that
   * has happened already, or if it must follow a version with a later timestamp, which this node's clock has reached by now.
   */
  #needsLaterTimestamp(read: ReadResult): boolean {
    const { claim } = this.#terms
    if (claim === undefined || claim.replaces === null) return false
    if (isCancelled(claim.token, this.timestamp, read.keyState.tokenTombstones)) return true
    const { hybrid, clock } = this.#deps
    const latest = latestKnown(read)
    return timestampAfter(latest) > this.timestamp && hybrid.read(clock.now()) >= latest
  }

  /** Asks one more replica for its turn, after the read. Resolves with whether the replica then counts. */
  async take(member: string): Promise<boolean> {
    const answer = await new Promise<ReadAnswer>((resolve) =>
      whenAnswered(this.#ask(member, null, this.#waitMs(0)), resolve),
    )
    const counts = this.counts(member)
    // The replica may have a write that the read has missed, and that another try will find.
    if (answer.type === 'answered' && !counts) this.#wasRefused = true
    return counts
  }

  /** Whether the replica has given its turn, and held nothing then that the condition was not checked against. */
  counts(member: string): boolean {
    const grant = this.#grantOf(member)
    const read = this.#read
    if (grant === undefined || read === null) return false
    const { keyState, evictedUpTo = 0, bootstrapping } = grant
    // A new replica lacks only what the replicas that serve reads have. One that is rebuilding has forgotten writes.
    if (bootstrapping && this.#plan.primaries.includes(member)) return false
    if (keyState === null) return evictedUpTo <= latestKnown(read)
    if (keyState === read.keyState) return true
    // Repair may have brought the write itself. In `lww` only the context then shows a rival that it has displaced.
    if (this.#sent && keyState.seen.isSubsetWith(read.keyState.seen, this.#sent)) return true
    return keyState.versions.every(({ dot, timestamp }) => read.keyState.seen.has(dot) || timestamp <= read.evictedUpTo)
  }

  /** Whether these are a majority of the present primaries, and during a membership change of the other ones too. */
  isMajority(isIncluded: (member: string) => boolean): boolean {
    this.#plan = planAgain(this.#plan, this.#deps.clusterView())
    const { primaries, others } = this.#plan
    return hasMajorityOf(primaries, isIncluded) && (others === null || hasMajorityOf(others.primaries, isIncluded))
  }

  get hasPassed(): boolean {
    return this.#storedAt.length > 0 && this.isMajority((member) => this.isStoredBy(member))
  }

  /** Gives up the turns that are left. If the write may be stored but has not passed, they must lapse instead. */
  end(): void {
    const left = this.#requests.filter(({ member }) => !this.#storedAt.includes(member))
    if (left.length === 0 || (this.#possibleCopies > 0 && !this.hasPassed)) return
    const { replicas } = this.#deps
    for (const request of left)
      whenAnswered(request, () => replicas.endTurn(request.member, this.#plan.name, this.timestamp))
  }

  // ── requests ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** How long a replica may let a request wait for a turn. On a fast network it answers before the request counts as late. */
  #waitMs(roundTripMs: number): number {
    const { clock, hedgeMs } = this.#deps
    const wantedMs = Math.max(hedgeMs / 2, ROUND_TRIPS_PER_TURN * roundTripMs)
    return Math.max(0, Math.min(wantedMs, HELD_WAIT_MS_MAX, (this.#plan.deadlineAt - clock.monotonic()) / 4))
  }

  #requestTo(member: string): Request | undefined {
    return this.#requests.find((request) => request.member === member)
  }

  /** The answer with which the member's present storage has given its turn. */
  #grantOf(member: string): Answered | undefined {
    const request = this.#requestTo(member)
    if (request?.answer?.type !== 'answered') return undefined
    return request.storage === this.#deps.clusterView()?.storageOf(member) ? request.answer : undefined
  }

  #ask(member: string, expect: ReplicaRead['expect'], waitMs: number): Request {
    const known = this.#requestTo(member)
    if (known !== undefined) return known
    const { replicas, clusterView, clock } = this.#deps
    const { name, options, deadlineAt } = this.#plan
    const { holdMs, claim } = this.#terms
    const turn =
      holdMs !== NO_HOLD || claim ? { timestamp: this.timestamp, holdMs, waitMs: Math.ceil(waitMs), claim } : undefined
    const request: Request = { member, answer: null, storage: undefined, listeners: [] }
    this.#requests.push(request)
    const askedAt = clock.monotonic()
    replicas.read(member, { name, expect, trace: options.trace ?? null, turn }, deadlineAt, (answer) => {
      request.answer = answer
      request.storage = clusterView()?.storageOf(member)
      if (answer.type === 'answered') {
        if (member !== this.#plan.self) this.#lastRequestMs = clock.monotonic() - askedAt
        if (answer.turnNotes) (this.#notes ??= []).push(answer.turnNotes)
      } else if (answer.type === 'refused' && answer.reason === 'no-turn') this.#refuse()
      for (const listener of request.listeners) listener(answer)
    })
    return request
  }
}

function whenAnswered({ answer, listeners }: Request, listener: (answer: ReadAnswer) => void): void {
  if (answer === null) listeners.push(listener)
  else listener(answer)
}
