// The results of a key's latest idempotent writes. They are part of the register, so a retry through any node finds the
// result of its first attempt if and only if that attempt took effect.
//
// Every write sends and logs the whole window, so it keeps only what a client can still ask for. A numbered write
// (`core/at-most-once/write-number.ts`) stores its client's floor beside its result, and drops that client's results below the
// floor. A delayed duplicate of a write below the floor no longer finds its result, and is refused because of the
// floor. The floor is newer than the results that it replaces, so it stays at least as long as they would have.
//
// Wall clocks may step, so the window has a clock of its own. It advances only between two consecutive writes of one
// proposer, by that proposer's monotonic time.
//
// Invariants:
// - A result is at least as old as this clock says.
// - A window that has pushed out a result before its time has at least `RESULTS_MAX` entries. Nodes of every feature
//   level recognize that case by the length. A window that reaches this length only because of its numberings
//   (`result-entries.ts`) begins with an `unabridged` entry, which is the first entry that any node pushes out.

import type { IdempotencyToken } from '../../../core/at-most-once/tokens.ts'
import type { WriteNumber } from '../../../core/at-most-once/write-number.ts'
import {
  ENTRY_BYTES,
  floorAt,
  kindAt,
  numberAt,
  numberingEntry,
  offsetsOf,
  type Remembered,
  resultEntry,
  resultIn,
  tickAt,
  unabridgedEntry,
} from './result-entries.ts'

/** A result is remembered for this long, unless `RESULTS_MAX` later ones push it out. */
export const RESULT_WINDOW_MS: number = 5 * 60_000
export const RESULTS_MAX = 4096
const FULL_BYTES = RESULTS_MAX * ENTRY_BYTES

export interface ResultWindow {
  /** The window's own clock. */
  readonly clockMs: number
  /** The last writer's monotonic time at `clockMs`. */
  readonly monotonicMs: number
  /** See `result-entries.ts`. */
  readonly entries: Buffer
}

export interface CommandToken extends IdempotencyToken {
  /** Present if the client numbers its writes. */
  readonly write?: WriteNumber | undefined
}

/**
 * An entry's 16-bit tick wraps around after 17 minutes. That is unambiguous, because no entry gets older than two
 * windows.
 */
const TICK_MS = 16
const TICKS = 2 ** 16
const NO_ENTRIES: Buffer = Buffer.alloc(0)

/** A result window that is being read and extended while one proposal is computed. */
export class OpenWindow {
  readonly #clockMs: number
  readonly #monotonicMs: number
  readonly #kept: Buffer
  /** Whether the size limit has pushed out no result that would still be younger than `RESULT_WINDOW_MS`. */
  readonly #isUnabridged: boolean
  readonly #added: Buffer[] = []
  /** The added results, by id. */
  readonly #addedResults = new Map<string, Buffer>()
  /** The floors of the clients that have added a result. */
  readonly #floors = new Map<string, number>()

  constructor(window: ResultWindow | null, isSameWriter: boolean, monotonicMs: number) {
    this.#monotonicMs = Math.floor(monotonicMs)
    const elapsedMs = window && isSameWriter ? Math.max(0, this.#monotonicMs - window.monotonicMs) : 0
    this.#clockMs = (window?.clockMs ?? 0) + Math.min(elapsedMs, RESULT_WINDOW_MS + 2 * TICK_MS)
    const entries = window?.entries ?? NO_ENTRIES
    let from = kindAt(entries, 0) === 'unabridged' ? ENTRY_BYTES : 0
    while (from < entries.length && this.#ageMsAt(entries, from) >= RESULT_WINDOW_MS) from += ENTRY_BYTES
    this.#kept = from === 0 ? entries : entries.subarray(from)
    // Whatever was pushed out is older than an entry that has aged out.
    this.#isUnabridged = from > 0 || entries.length < FULL_BYTES
  }

  #ageMsAt(entries: Buffer, at: number): number {
    return (((this.#tick - tickAt(entries, at) + TICKS) % TICKS) - 1) * TICK_MS
  }

  get #tick(): number {
    return Math.floor(this.#clockMs / TICK_MS) % TICKS
  }

  /** Whether this write, whose first attempt began `ageMs` ago, is certain to be in the window if it took effect. */
  covers({ write }: CommandToken, ageMs: number): boolean {
    if (write !== undefined && write.number < this.#floorOf(write.client)) return false
    if (ageMs === 0) return true
    if (ageMs >= RESULT_WINDOW_MS) return false
    return this.#isUnabridged || this.#ageMsAt(this.#kept, 0) > ageMs
  }

  /** The client's highest floor, which is in its newest numbering. 0 if it has none. */
  #floorOf(client: string): number {
    const raised = this.#floors.get(client)
    if (raised !== undefined) return raised
    const at = offsetsOf(this.#kept, 'numbering', client).at(-1)
    return at === undefined ? 0 : floorAt(this.#kept, at)
  }

  /**
   * Looks up the result of an earlier attempt. `revision` is the register's current revision. Returns `mismatch` if the
   * id was used for a different write.
   */
  find(token: IdempotencyToken, revision: number): Remembered | 'mismatch' | null {
    const [at] = offsetsOf(this.#kept, 'result', token.id)
    const entry = at === undefined ? this.#addedResults.get(token.id) : this.#kept.subarray(at, at + ENTRY_BYTES)
    return entry === undefined ? null : resultIn(entry, token, revision)
  }

  /** Remembers a result, and the floor of a numbered write. */
  add(token: CommandToken, result: Remembered): void {
    const entry = resultEntry(token, this.#tick, result)
    this.#added.push(entry)
    this.#addedResults.set(token.id, entry)
    const { write } = token
    if (write === undefined) return
    const floor = Math.max(write.floor, this.#floorOf(write.client))
    this.#floors.set(write.client, floor)
    this.#added.push(numberingEntry({ ...write, floor }, this.#tick))
  }

  get hasAdded(): boolean {
    return this.#added.length > 0
  }

  /** Null if nothing is left to remember. */
  close(): ResultWindow | null {
    const all = this.#added.length === 0 ? this.#kept : Buffer.concat([this.#kept, ...this.#added])
    if (all.length === 0) return null
    const entries = this.#withinLimit(this.#withoutAnswered(all))
    return { clockMs: this.#clockMs, monotonicMs: this.#monotonicMs, entries }
  }

  /** Drops the results below their client's floor, together with their numberings. */
  #withoutAnswered(entries: Buffer): Buffer {
    const answered: number[] = []
    for (const [client, floor] of this.#floors) {
      // The newest numbering stays, because it holds the floor.
      const earlier = offsetsOf(entries, 'numbering', client).slice(0, -1)
      for (const at of earlier) if (numberAt(entries, at) < floor) answered.push(at)
    }
    // A window that has pushed out a result must stay full. It then keeps its oldest entries, so that they age out.
    const droppedMax = this.#isUnabridged ? Infinity : Math.floor((entries.length - FULL_BYTES) / (2 * ENTRY_BYTES))
    const dropped = answered.sort((a, b) => a - b).slice(Math.max(0, answered.length - droppedMax))
    if (dropped.length === 0) return entries
    const parts: Buffer[] = []
    let from = 0
    for (const at of dropped) {
      // A stored window may begin with a numbering whose result was pushed out.
      parts.push(entries.subarray(from, Math.max(0, at - ENTRY_BYTES)))
      from = at + ENTRY_BYTES
    }
    return Buffer.concat([...parts, entries.subarray(from)])
  }

  /** Keeps the latest `RESULTS_MAX` results. Numberings do not count towards the limit, so they push out no result. */
  #withinLimit(entries: Buffer): Buffer {
    if (entries.length < FULL_BYTES) return entries
    let results = 0
    for (let at = entries.length - ENTRY_BYTES; at >= 0; at -= ENTRY_BYTES)
      if (kindAt(entries, at) === 'result' && ++results === RESULTS_MAX) return entries.subarray(at)
    return this.#isUnabridged ? Buffer.concat([unabridgedEntry(tickAt(entries, 0)), entries]) : entries
  }
}
