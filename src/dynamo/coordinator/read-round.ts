// One round of a quorum read. It chooses which replicas to ask, merges the key states of primaries and the hints of
// fallbacks, and ends when the tally reaches a verdict. It never writes.
//
// `fan-out.ts` drives the round: `start` runs first, then `take` for each answer, `hedge` when replicas are slow and
// `expire` at the deadline, with `judge` after each of them.
//
// Invariants: the key state of a bootstrapping replica is never merged. An answer that arrives after the round has
// ended does not change the result; it is passed to `onLate`. A version is never returned if a primary may have evicted
// a later one.

import type { DotSet } from '../../core/causality/dot-set.ts'
import type { HybridTime } from '../../core/causality/hybrid-clock.ts'
import { type Conflict, EMPTY_KEY_STATE, mergeKeyStates, type KeyState } from '../../core/causality/key-state.ts'
import { greatestTimestamp } from '../../core/causality/version.ts'
import {
  beginRead,
  type ReadEvent,
  type ReadParams,
  type ReadTally,
  type ReadVerdict,
  readVerdict,
  repliesMissing,
  tallyRead,
} from '../../core/quorum/read-tally.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { Explanation } from './explanation.ts'
import { QuorumRound } from './fan-out.ts'
import { type Expectation, NOTHING_MISSING, type ReadAnswer } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'
import type { SilentMembers } from './silent-members.ts'

export interface ReadRoundParams extends ReadParams {
  readonly self: string
  readonly name: KeyName
  readonly conflict: Conflict
  /** How many primaries that are not resyncing should answer. The round waits for them until it hedges. */
  readonly overlap?: number
  /** Ask all primaries at once instead of only as many as R needs. */
  readonly askAll: boolean
  readonly mustInclude: DotSet | null
  /** See `KeyPlan`. */
  readonly silent?: SilentMembers
  readonly skipsSilent?: boolean
  /** The client's `traceparent`, forwarded with every request. */
  readonly trace: string | null
  /** Whether a key state has a live version. */
  readonly isLive: (keyState: KeyState) => boolean
}

export type ReadableReplicas = Pick<Replicas, 'reachable' | 'read'>

export type Answered = Extract<ReadAnswer, { type: 'answered' }>

/** The answer of a primary replica that is not bootstrapping. */
export interface PrimaryAnswer {
  readonly member: string
  readonly answer: Answered
}

/** Receives a primary's answer that arrived after the round ended, and the round's final key state. */
export type OnLate = (member: string, answer: Answered, keyState: KeyState) => void

export interface ReadRoundResult {
  readonly verdict: Exclude<ReadVerdict<RefusalReason>, { state: 'pending' }>
  readonly keyState: KeyState
  /** The greatest eviction mark among the primaries that lack the key, or 0. */
  readonly evictedUpTo: HybridTime
  /** Whether the replies together cover `mustInclude`. */
  readonly contextReached: boolean
  /** The primaries whose answers were merged. */
  readonly primaries: readonly PrimaryAnswer[]
  /** Some of these primaries are resyncing, and fewer than `overlap` are not. */
  readonly mayMissWrites: boolean
  /** The earliest hybrid time among these primaries. All of them have reached it. */
  readonly knownTime: HybridTime
  /** The latest hybrid time among them. It is ahead of this node's clock only if it was too far ahead to be adopted. */
  readonly latestTime: HybridTime
  readonly tally: ReadTally<RefusalReason>
}

const DEADLINE = { type: 'deadline' } as const

/** A primary answers from its record of the key, and a fallback from its hints. */
type ReadRole = 'primary' | 'fallback'

export class ReadRound extends QuorumRound<ReadAnswer, ReadRole> {
  readonly #replicas: ReadableReplicas
  readonly #params: ReadRoundParams
  readonly #explanation: Explanation | null
  readonly #onLate: OnLate
  readonly #primaryAnswers: PrimaryAnswer[] = []
  /** Whether this node is a primary. If so, it is asked first, regardless of preference order. */
  readonly #isPrimary: boolean
  /** The next positions in the lists of primaries and fallbacks. */
  #primariesAsked = 0
  #fallbacksAsked = 0
  #tally: ReadTally<RefusalReason>
  #keyState: KeyState = EMPTY_KEY_STATE
  #evictedUpTo: HybridTime = 0
  /** The part of `mustInclude` that no answer has covered yet. */
  #mustIncludeLeft: DotSet
  /**
   * The first complete primary's answer. Later requests carry its digest, so that replicas in the same state omit the
   * value.
   */
  #expect: Expectation | null = null
  #fallbackAnswered = false
  #resyncing = 0
  #hasHedged = false
  /** The local copy is read first: it is cheap, and its digest saves the others from sending the same value. */
  #awaitsOwn: boolean
  readonly #resolve: (result: ReadRoundResult) => void

  constructor(
    replicas: ReadableReplicas,
    params: ReadRoundParams,
    explanation: Explanation | null,
    onLate: OnLate,
    resolve: (result: ReadRoundResult) => void,
  ) {
    super()
    this.#replicas = replicas
    this.#params = params
    this.#explanation = explanation
    this.#onLate = onLate
    this.#resolve = resolve
    this.#mustIncludeLeft = params.mustInclude ?? NOTHING_MISSING
    this.#isPrimary = params.primaries.includes(params.self)
    this.#awaitsOwn = this.#isPrimary
    this.#tally = beginRead(params)
  }

  protected start(): void {
    if (this.#isPrimary) this.ask(this.#params.self, 'primary')
  }

  protected hedge(): void {
    this.#hasHedged = true
    this.#noteSilent()
    this.#awaitsOwn = false
    this.#askEveryPrimary()
    if (this.open === 0) return
    // A primary is slow or down, so ask one fallback for each primary that has not answered.
    for (let missing = this.#params.primaries.length - this.#primaryAnswers.length; missing > 0; missing--) {
      const fallback = this.#nextFallback()
      if (fallback === undefined) break
      this.#offer(fallback, 'fallback')
    }
  }

  protected expire(): void {
    this.#noteSilent()
    this.#note(DEADLINE)
  }

  #noteSilent(): void {
    for (const { replica, state } of this.#tally.replicas) if (state === 'in-flight') this.#params.silent?.add(replica)
  }

  protected judge(): void {
    if (this.#awaitsOwn) return
    if (!this.#tally.closed) {
      if (this.#params.askAll) this.#askEveryPrimary()
      this.#askMore()
      this.#passOverSilent()
    }
    this.#endIfDecided()
  }

  /** Keeps as many requests in flight as the quorum still needs. */
  #askMore(): void {
    while (this.open < this.#requestsNeeded()) {
      const primary = this.#nextPrimary()
      if (primary !== undefined) {
        this.#offer(primary, 'primary')
        continue
      }
      // A fallback counts towards R, but cannot replace a resyncing primary.
      const fallback = this.#neededForQuorumOrContext() > this.open ? this.#nextFallback() : undefined
      if (fallback === undefined) return
      this.#offer(fallback, 'fallback')
    }
  }

  /** Asks the remaining primaries if the round could not end without a silent member. */
  #passOverSilent(): void {
    const { hedges } = this.fanOut
    if (hedges === undefined || hedges.silent.size === 0) return
    const stuck = this.#tally.replicas.filter(
      ({ replica, state }) => state === 'in-flight' && hedges.silent.has(replica),
    )
    if (this.open - stuck.length >= this.#requestsNeeded()) return
    const unasked = this.#params.primaries.slice(this.#primariesAsked)
    if (unasked.some((primary) => hedges.isHeard(primary)) && hedges.tryHedge()) this.#askEveryPrimary()
  }

  #requestsNeeded(): number {
    return Math.max(this.#neededForQuorumOrContext(), this.#neededForResyncing())
  }

  /**
   * How many more answers the read needs. Once R is met, it asks one replica at a time until the context is covered.
   */
  #neededForQuorumOrContext(): number {
    const missing = repliesMissing(this.#tally, this.#isLive())
    return missing === 0 && !this.#mustIncludeLeft.isEmpty ? 1 : missing
  }

  /** How many more primaries must answer in place of resyncing ones. */
  #neededForResyncing(): number {
    if (this.#resyncing === 0) return 0
    const upToDate = this.#primaryAnswers.length - this.#resyncing
    return (this.#params.overlap ?? 0) - upToDate
  }

  #nextPrimary(): string | undefined {
    const { primaries, self } = this.#params
    while (this.#primariesAsked < primaries.length) {
      const primary = primaries[this.#primariesAsked++]
      if (!this.#isPrimary || primary !== self) return primary
    }
    return undefined
  }

  #nextFallback(): string | undefined {
    const { sloppy, fallbacks } = this.#params
    return sloppy ? fallbacks[this.#fallbacksAsked++] : undefined
  }

  #askEveryPrimary(): void {
    for (let primary = this.#nextPrimary(); primary !== undefined; primary = this.#nextPrimary())
      this.#offer(primary, 'primary')
  }

  #offer(member: string, role: ReadRole): void {
    const { silent, skipsSilent } = this.#params
    const isSkipped = !this.#replicas.reachable(member) || (skipsSilent && silent?.has(member))
    if (!isSkipped) return this.ask(member, role)
    this.#explanation?.note(member, standsInFor(role), 'unreachable', this.fanOut.clock.monotonic())
    this.#note({ type: 'unreachable', replica: member })
  }

  protected send(member: string, role: ReadRole): void {
    const done = (answer: ReadAnswer): void => this.receive(member, role, answer)
    const explanation = this.#explanation
    this.#note({ type: 'sent', replica: member })
    const { name, mustInclude, trace } = this.#params
    const { clock, deadlineAt } = this.fanOut
    const fallback = role === 'fallback'
    const question = { name, fallback, expect: fallback ? null : this.#expect, mustInclude, trace }
    if (explanation === null) return this.#replicas.read(member, question, deadlineAt, done)
    const startedAt = clock.monotonic()
    this.#replicas.read(member, question, deadlineAt, (answer) => {
      const keyState = answer.type === 'answered' ? answer.keyState : null
      explanation.note(member, standsInFor(role), explain(answer), startedAt, keyState)
      done(answer)
    })
  }

  protected take(member: string, role: ReadRole, answer: ReadAnswer): void {
    this.#awaitsOwn = false
    if (answer.type !== 'answered') {
      this.#note(answer.type === 'refused' ? { ...answer, replica: member } : { type: answer.type, replica: member })
      return
    }
    this.#params.silent?.delete(member)
    if (this.#tally.closed) {
      if (role === 'primary' && !answer.bootstrapping) this.#onLate(member, answer, this.#keyState)
      return
    }
    if (role === 'primary') this.#note({ type: 'answered', replica: member, bootstrapping: answer.bootstrapping })
    else {
      this.#fallbackAnswered = true
      this.#note({ type: 'stood-in', replica: member })
    }
    if (answer.bootstrapping) return
    if (role === 'primary') this.#notePrimary(member, answer)
    this.#merge(answer)
  }

  #notePrimary(member: string, answer: Answered): void {
    this.#primaryAnswers.push({ member, answer })
    this.#expect ??= { keyState: answer.keyState, digest: null }
    if (answer.evictedUpTo) this.#evictedUpTo = Math.max(this.#evictedUpTo, answer.evictedUpTo)
  }

  #merge(answer: Answered): void {
    if (answer.keyState && !answer.same) this.#keyState = union(this.#keyState, answer.keyState, this.#params.conflict)
    this.#keyState = unlessOutdated(this.#keyState, this.#evictedUpTo)
    if (!this.#mustIncludeLeft.isEmpty) this.#mustIncludeLeft = this.#mustIncludeLeft.intersect(answer.missing)
    if (answer.resyncing) this.#resyncing++
  }

  /**
   * A fallback counts towards R only if the merged state has a live version, because hints cannot prove that a key is
   * absent. Until a fallback has answered, the state need not be looked at.
   */
  #isLive(): boolean {
    return this.#fallbackAnswered && this.#params.isLive(this.#keyState)
  }

  #note(event: ReadEvent<RefusalReason>): void {
    this.#tally = tallyRead(this.#tally, event)
  }

  #endIfDecided(): void {
    const live = this.#isLive()
    // The verdict is pending while the primaries in flight can complete the quorum, and need not be computed.
    const missing = repliesMissing(this.#tally, live)
    const primariesMaySuffice = missing > 0 && missing <= this.open && this.#fallbacksAsked === 0
    if (primariesMaySuffice && !this.#tally.closed) return
    let verdict = readVerdict(this.#tally, live)
    if (verdict.state === 'pending' && this.open === 0) {
      // No further answer will come, so the round is judged as at its deadline.
      this.#note(DEADLINE)
      verdict = readVerdict(this.#tally, live)
    }
    if (verdict.state === 'pending') return
    if (verdict.state === 'met' && this.#awaitsBetterResult()) return
    this.#finish(verdict)
  }

  /** Whether a request in flight may still cover the client's context, or make up for a resyncing replica. */
  #awaitsBetterResult(): boolean {
    if (this.open === 0 || this.#tally.closed) return false
    return !this.#mustIncludeLeft.isEmpty || (this.#neededForResyncing() > 0 && !this.#hasHedged)
  }

  #finish(verdict: ReadRoundResult['verdict']): void {
    invariant(
      verdict.counts.primaries <= this.#primaryAnswers.length,
      'every primary that counts towards R has been merged',
    )
    // Close the tally, so that further answers are treated as late.
    this.#note(DEADLINE)
    this.end()
    let knownTime = this.#primaryAnswers[0]?.answer.time ?? 0
    let latestTime = 0
    for (const { answer } of this.#primaryAnswers) {
      knownTime = Math.min(knownTime, answer.time)
      latestTime = Math.max(latestTime, answer.time)
    }
    this.#resolve({
      verdict,
      keyState: this.#keyState,
      evictedUpTo: this.#evictedUpTo,
      contextReached: this.#mustIncludeLeft.isEmpty,
      primaries: this.#primaryAnswers,
      mayMissWrites: this.#neededForResyncing() > 0,
      knownTime,
      latestTime,
      tally: this.#tally,
    })
  }
}

/** What a round would have found if no fallback had held a hint. */
export function mergeOfPrimaries(
  { primaries, evictedUpTo }: ReadRoundResult,
  conflict: Conflict,
  mustInclude: DotSet | null,
): Pick<ReadRoundResult, 'keyState' | 'contextReached'> {
  let keyState = EMPTY_KEY_STATE
  let uncovered = mustInclude ?? NOTHING_MISSING
  for (const { answer } of primaries) {
    if (answer.keyState) keyState = union(keyState, answer.keyState, conflict)
    uncovered = uncovered.intersect(answer.missing)
  }
  return { keyState: unlessOutdated(keyState, evictedUpTo), contextReached: uncovered.isEmpty }
}

/** The empty key state if a primary may have evicted a later version. */
function unlessOutdated(keyState: KeyState, evictedUpTo: HybridTime): KeyState {
  return evictedUpTo > 0 && greatestTimestamp(keyState.versions) <= evictedUpTo ? EMPTY_KEY_STATE : keyState
}

/** Skips the merge for the first key state, unless it has token tombstones, which may make the merge drop a version. */
function union(a: KeyState, b: KeyState, conflict: Conflict): KeyState {
  return a === EMPTY_KEY_STATE && b.tokenTombstones.length === 0 ? b : mergeKeyStates(a, b, conflict)
}

/** For an explanation. A fallback of a read stands in for no particular primary. */
function standsInFor(role: ReadRole): string | null {
  return role === 'fallback' ? 'home' : null
}

function explain(answer: ReadAnswer): string {
  if (answer.type === 'refused') return `refused:${answer.reason}`
  if (answer.type !== 'answered') return answer.type
  if (answer.bootstrapping) return 'filling'
  if (answer.keyState === null) return 'empty'
  return answer.same ? 'same' : 'answered'
}
