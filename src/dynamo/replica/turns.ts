// The turns of keys, by which a replica serves one conditional write of a key at a time (G27).
//
// A conditional write takes the turn with its read, and ends it with its write. A replica stores that write only if the
// writer still has the turn. So no other conditional write comes between the two at this replica. A write that has done
// so at a majority has *passed* (`coordinator/write/turn.ts`). Plain reads and writes ignore turns.
//
// Turns are kept only in memory, and one that is held for too long *lapses* if another writer wants it. Both are safe,
// because the writer then has no turn here. It may still have stored its write elsewhere, though, and in an `lww` bucket
// that write must lose. So the next turns of the key need a greater timestamp than the one that has lapsed.

import { hybridFromMs, type HybridTime } from '../../core/causality/hybrid-clock.ts'
import { greatestTimestamp, type Version } from '../../core/causality/version.ts'
import { idOf, type KeyName } from '../../core/ring/partition.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { TurnRequest } from '../../support/protocol/turn-messages.ts'

type Name = Pick<KeyName, 'bucket' | 'key'>

interface Held {
  readonly member: string
  readonly timestamp: HybridTime
  /** In monotonic time. */
  readonly lapsesAt: number
  /** The timestamp of the key's last lapsed turn, or 0. */
  readonly floor: HybridTime
}

/** How many lapsed turns, and how many idempotent writes, a replica remembers. */
const REMEMBERED_MAX = 50_000
/** A turn that no other writer wants lapses this much later. */
const UNWANTED_MS = 60_000

export class Turns {
  readonly #clock: Clock
  readonly #clockBoundMs: number
  /** By key, oldest first. */
  readonly #held = new Map<string, Held>()
  /** For each key, the requests that wait for its turn, in their order. Each coordinator has one at most. */
  readonly #waiting = new Map<string, Set<() => void>>()
  readonly #lapsed = new Map<string, HybridTime>()
  /** The idempotency tokens of the writes that were stored in their turn. */
  readonly #stored = new Set<string>()

  constructor(clock: Clock, clockBoundMs: number) {
    this.#clock = clock
    this.#clockBoundMs = clockBoundMs
  }

  /** Whether the member has the turn now. */
  tryTake(name: Name, member: string, { timestamp, holdMs }: TurnRequest): boolean {
    const id = idOf(name)
    const now = this.#clock.monotonic()
    this.#lapseUnwanted(now)
    if (this.#heldBy(id, member, timestamp)) return true
    this.#lapseIfOverdue(id, now)
    if (this.#held.has(id)) return false
    const lapsed = this.#lapsed.get(id) ?? 0
    // A timestamp from a clock that was far ahead must not make the key unwritable.
    const floor = lapsed > timestamp + hybridFromMs(this.#clockBoundMs) ? 0 : lapsed
    if (timestamp <= floor) return false
    this.#held.set(id, { member, timestamp, lapsesAt: now + holdMs, floor })
    return true
  }

  /** Like `tryTake`, but waits for the turn as long as the request allows. */
  take(name: Name, member: string, request: TurnRequest): boolean | Promise<boolean> {
    const id = idOf(name)
    const isTaken = this.tryTake(name, member, request)
    if (isTaken || request.waitMs === 0 || !this.#held.has(id)) return isTaken
    const waiting = this.#waiting.get(id) ?? new Set()
    this.#waiting.set(id, waiting)
    return new Promise((resolve) => {
      const tryAgain = (): void => {
        timer.cancel()
        waiting.delete(tryAgain)
        if (waiting.size === 0) this.#waiting.delete(id)
        resolve(this.tryTake(name, member, request))
      }
      const timer = this.#clock.after(request.waitMs, tryAgain)
      waiting.add(tryAgain)
    })
  }

  /** Whether the member may store these versions. The write of a retry may be older than its turn. */
  admits(name: Name, member: string, timestamp: HybridTime, versions: readonly Version[]): boolean {
    const held = this.#heldBy(idOf(name), member, timestamp)
    return held !== undefined && greatestTimestamp(versions) >= held.floor
  }

  /** Ends the turn if the member has it, and gives it to the next request that waits. */
  end(name: Name, member: string, timestamp: HybridTime): void {
    const id = idOf(name)
    if (!this.#heldBy(id, member, timestamp)) return
    this.#held.delete(id)
    for (const tryAgain of this.#waiting.get(id) ?? []) if (!this.#held.has(id)) tryAgain()
  }

  /**
   * Call when a write was stored in its turn, or after it had passed elsewhere. A turn that is overdue has then been
   * overtaken. The write is remembered for its retries.
   */
  noteStored(name: Name, member: string, timestamp: HybridTime, versions: readonly Version[]): void {
    this.end(name, member, timestamp)
    this.#lapseIfOverdue(idOf(name), this.#clock.monotonic())
    for (const { token } of versions) if (token !== null) this.#stored.add(token.id)
    forgetOldest(this.#stored)
  }

  wasStored(token: string): boolean {
    return this.#stored.has(token)
  }

  #heldBy(id: string, member: string, timestamp: HybridTime): Held | undefined {
    const held = this.#held.get(id)
    return held?.member === member && held.timestamp === timestamp ? held : undefined
  }

  #lapseIfOverdue(id: string, now: number): void {
    const held = this.#held.get(id)
    if (held === undefined || now < held.lapsesAt) return
    this.#held.delete(id)
    this.#lapsed.delete(id)
    this.#lapsed.set(id, held.timestamp)
    forgetOldest(this.#lapsed)
  }

  #lapseUnwanted(now: number): void {
    for (const [id, held] of this.#held) {
      if (now < held.lapsesAt + UNWANTED_MS) return
      this.#lapseIfOverdue(id, now)
    }
  }
}

/** Forgets a tenth at once, because finding the first entry of a table with many deleted ones is slow. */
function forgetOldest(remembered: Set<string> | Map<string, unknown>): void {
  if (remembered.size <= REMEMBERED_MAX) return
  for (const key of remembered.keys().take(REMEMBERED_MAX / 10)) remembered.delete(key)
}
