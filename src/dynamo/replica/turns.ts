// The turns of keys, by which a replica serves one conditional write of a key at a time (G27).
//
// A conditional write takes the turn with its read, and ends it with its write. A replica stores that write only if the
// writer still has the turn. So no other conditional write comes between the two at this replica. A write that has done
// so at a majority has *passed* (`coordinator/at-most-once/turn.ts`). Plain reads and writes ignore turns.
//
// Turns are kept only in memory. One *lapses* when the link to its writer closes, or when it is overdue and another
// writer wants it. That is safe, because the writer then has no turn here. It may still have stored its write elsewhere,
// though, and that write must lose. So the next turns of the key need a greater timestamp, which settles it in an `lww`
// bucket. In a `siblings` bucket, their writers are told of the lapse (`coordinator/at-most-once/cancellations.ts`).

import { formatDot } from '../../core/causality/dot.ts'
import { hybridFromMs, type HybridTime } from '../../core/causality/hybrid-clock.ts'
import { greatestTimestamp, type Version } from '../../core/causality/version.ts'
import { idOf, type KeyName } from '../../core/ring/partition.ts'
import type { Clock } from '../../support/ports/clock.ts'
import {
  type LapsedClaim,
  NO_HOLD,
  PASSED,
  type TurnClaim,
  type TurnNotes,
  type TurnRequest,
} from '../../support/protocol/turn-messages.ts'
import { StoredAttempts } from './stored-attempts.ts'

type Name = Pick<KeyName, 'bucket' | 'key'>

interface Held {
  readonly member: string
  readonly timestamp: HybridTime
  readonly claim: TurnClaim | undefined
  /** In monotonic time. */
  readonly lapsesAt: number
  /** The timestamp of the key's last lapsed turn, or 0. */
  readonly floor: HybridTime
}

/** A request that waits for a key's turn. */
interface Waiter {
  readonly member: string
  /** Ends the wait. The request then tries once more, unless its link has closed. */
  readonly wake: (isLinked: boolean) => void
}

/** What remains of a key's lapsed turns. */
interface Lapses {
  /** The timestamp of the last one. */
  readonly timestamp: HybridTime
  /** Their claims, oldest first, until a writer that was told of them has stored its write here. */
  claims: readonly LapsedClaim[]
}

/** For how many keys a replica remembers lapsed turns, and how many claims for each. */
const LAPSED_KEYS_MAX = 50_000
const CLAIMS_MAX = 8
/** A turn that no other writer wants lapses this much later. */
const UNWANTED_MS = 60_000
const SWEEP_INTERVAL_MS = 1000
const NO_CLAIMS: readonly LapsedClaim[] = []

export class Turns {
  readonly attempts: StoredAttempts
  readonly #clock: Clock
  readonly #clockBoundMs: number
  /** By key, oldest first. */
  readonly #held = new Map<string, Held>()
  /** For each key, the requests that wait for its turn, in their order. Each coordinator has one at most. */
  readonly #waiting = new Map<string, Set<Waiter>>()
  /** By key, oldest first. */
  readonly #lapsed = new Map<string, Lapses>()
  /** When to look for unwanted turns again, in monotonic time. */
  #sweepAt = 0

  constructor(clock: Clock, clockBoundMs: number) {
    this.attempts = new StoredAttempts(clock)
    this.#clock = clock
    this.#clockBoundMs = clockBoundMs
  }

  /** Whether the member may read now: it has the turn, or wants none. */
  tryTake(name: Name, member: string, { timestamp, holdMs, claim }: TurnRequest): boolean {
    if (holdMs === NO_HOLD) return true
    const id = idOf(name)
    const now = this.#clock.monotonic()
    if (now >= this.#sweepAt) this.#lapseUnwanted(now)
    if (this.#heldBy(id, member, timestamp)) return true
    this.#lapseIfOverdue(id, now)
    if (this.#held.has(id)) return false
    const lapsed = this.#lapsed.get(id)?.timestamp ?? 0
    // A timestamp from a clock that was far ahead must not make the key unwritable.
    const floor = lapsed > timestamp + hybridFromMs(this.#clockBoundMs) ? 0 : lapsed
    if (timestamp <= floor) return false
    this.#held.set(id, { member, timestamp, claim, lapsesAt: now + holdMs, floor })
    return true
  }

  /** Like `tryTake`, but waits for the turn as long as the request allows. */
  take(name: Name, member: string, request: TurnRequest): boolean | Promise<boolean> {
    const isTaken = this.tryTake(name, member, request)
    if (isTaken || request.waitMs === 0) return isTaken
    const id = idOf(name)
    if (!this.#held.has(id)) return false
    const waiting = this.#waiting.getOrInsertComputed(id, () => new Set())
    return new Promise((resolve) => {
      const wake = (isLinked: boolean): void => {
        timer.cancel()
        waiting.delete(waiter)
        if (waiting.size === 0) this.#waiting.delete(id)
        resolve(isLinked && this.tryTake(name, member, request))
      }
      const waiter = { member, wake }
      const timer = this.#clock.after(request.waitMs, () => wake(true))
      waiting.add(waiter)
    })
  }

  /** What the writer with this claim must know besides the key's record, if anything. */
  notesFor(name: Name, claim: TurnClaim | undefined): TurnNotes | undefined {
    if (claim === undefined) return undefined
    const stored = this.attempts.find(claim.token)
    const mayHaveForgotten = claim.retryAgeMs > 0 && this.attempts.mayHaveForgotten(claim.retryAgeMs)
    const lapsed = this.#lapsesOf(name)?.claims ?? NO_CLAIMS
    if (stored === undefined && !mayHaveForgotten && lapsed.length === 0) return undefined
    const attempt = stored ? { dot: formatDot(stored.dot), timestamp: stored.timestamp } : null
    return { attempt, mayHaveForgotten, lapsed }
  }

  /**
   * Whether the member may store these versions. The write of a retry may be older than its turn, and must not be older
   * than a lapsed one. A new version is older only if it is backdated, and so has asked to lose to later writes.
   */
  admits(name: Name, member: string, timestamp: HybridTime, versions: readonly Version[], isNew: boolean): boolean {
    const held = this.#heldBy(idOf(name), member, timestamp)
    return held !== undefined && (isNew || greatestTimestamp(versions) >= held.floor)
  }

  /** Ends the turn if the member has it, and gives it to the next request that waits. */
  end(name: Name, member: string, timestamp: HybridTime): void {
    const id = idOf(name)
    if (!this.#heldBy(id, member, timestamp)) return
    this.#held.delete(id)
    this.#offer(id)
  }

  /** Call when the link to the member has closed. Its turns lapse, and its requests wait no longer. */
  onUnlinked(member: string): void {
    for (const waiting of this.#waiting.values())
      for (const waiter of waiting) if (waiter.member === member) waiter.wake(false)
    for (const [id, held] of this.#held) {
      if (held.member !== member) continue
      this.#lapse(id, held)
      this.#offer(id)
    }
  }

  /**
   * Call when a write was stored in its turn, or after it had passed elsewhere. A turn that is overdue has then been
   * overtaken. The write is remembered for its retries.
   */
  noteStored(name: Name, member: string, timestamp: HybridTime, versions: readonly Version[]): void {
    for (const version of versions) this.attempts.note(version, true)
    const lapses = this.#lapsesOf(name)
    if (lapses !== undefined && timestamp !== PASSED) lapses.claims = NO_CLAIMS
    this.end(name, member, timestamp)
    this.#lapseIfOverdue(idOf(name), this.#clock.monotonic())
  }

  #lapsesOf(name: Name): Lapses | undefined {
    return this.#lapsed.size === 0 ? undefined : this.#lapsed.get(idOf(name))
  }

  #heldBy(id: string, member: string, timestamp: HybridTime): Held | undefined {
    const held = this.#held.get(id)
    return held?.member === member && held.timestamp === timestamp ? held : undefined
  }

  /** Gives a free turn to the first waiting request that can take it. */
  #offer(id: string): void {
    for (const waiter of this.#waiting.get(id) ?? []) if (!this.#held.has(id)) waiter.wake(true)
  }

  #lapseIfOverdue(id: string, now: number): void {
    const held = this.#held.get(id)
    if (held !== undefined && now >= held.lapsesAt) this.#lapse(id, held)
  }

  #lapse(id: string, { timestamp, claim }: Held): void {
    let claims = this.#lapsed.get(id)?.claims ?? NO_CLAIMS
    if (claim !== undefined && claim.replaces !== null)
      claims = [...claims, { token: claim.token, timestamp, replaces: claim.replaces }].slice(-CLAIMS_MAX)
    this.#held.delete(id)
    this.#lapsed.delete(id)
    this.#lapsed.set(id, { timestamp, claims })
    if (this.#lapsed.size <= LAPSED_KEYS_MAX) return
    // A tenth goes at once, because finding the first entry of a table with many deleted ones is slow.
    for (const oldest of this.#lapsed.keys().take(LAPSED_KEYS_MAX / 10)) this.#lapsed.delete(oldest)
  }

  #lapseUnwanted(now: number): void {
    this.#sweepAt = now + SWEEP_INTERVAL_MS
    for (const [id, held] of this.#held) {
      if (now < held.lapsesAt + UNWANTED_MS) return
      this.#lapse(id, held)
    }
  }
}
