// The results of a key's latest idempotent writes. They are part of the register, so a retry through any node finds the
// result of its first attempt if and only if that attempt took effect.
//
// Wall clocks may step, so the window has a clock of its own. It advances only between two consecutive writes of one
// proposer, by that proposer's monotonic time. Invariant: a result is at least as old as this clock says.

import type { IdempotencyToken } from '../causality/version.ts'
import { STATUSES, type StepResult } from './steps.ts'

/** A result is remembered for this long, unless `RESULTS_MAX` later ones push it out. */
export const RESULT_WINDOW_MS: number = 5 * 60_000
export const RESULTS_MAX = 4096

export interface ResultWindow {
  /** The window's own clock. */
  readonly clockMs: number
  /** The last writer's monotonic time at `clockMs`. */
  readonly monotonicMs: number
  /** Entries of `RESULT_BYTES`, oldest first. They stay encoded, because a round copies thousands and reads few. */
  readonly entries: Buffer
}

// An entry: id 8 B | fingerprint 3 B | 2 × status + existed | tick 2 B | revision mod 2^32 | integer or version 8 B
const ID_BYTES = 8
const FINGERPRINT_BYTES = 3
const STATUS_AT = 11
const TICK_AT = 12
const REVISION_AT = 14
const NUMBER_AT = 18
export const RESULT_BYTES = 26

/** An entry's 16-bit tick wraps around after 17 minutes. That is unambiguous, because no entry gets older than two windows. */
const TICK_MS = 16
const TICKS = 2 ** 16
const REVISIONS = 2 ** 32

/** A remembered result. `number` is an increment's sum, and otherwise the version. */
export interface Remembered extends Pick<StepResult, 'status' | 'existed' | 'revision'> {
  readonly number: bigint
}

/** A result window that is being read and extended while one proposal is computed. */
export class OpenWindow {
  readonly #clockMs: number
  readonly #monotonicMs: number
  readonly #kept: Buffer
  readonly #added: Buffer[] = []

  constructor(window: ResultWindow | null, isSameWriter: boolean, monotonicMs: number) {
    this.#monotonicMs = Math.floor(monotonicMs)
    const elapsedMs = window && isSameWriter ? Math.max(0, this.#monotonicMs - window.monotonicMs) : 0
    this.#clockMs = (window?.clockMs ?? 0) + Math.min(elapsedMs, RESULT_WINDOW_MS + 2 * TICK_MS)
    const entries = window?.entries ?? NO_ENTRIES
    let from = 0
    while (from < entries.length && this.#ageMsAt(entries, from) >= RESULT_WINDOW_MS) from += RESULT_BYTES
    this.#kept = from === 0 ? entries : entries.subarray(from)
  }

  #ageMsAt(entries: Buffer, at: number): number {
    return (((this.#tick - entries.readUInt16LE(at + TICK_AT) + TICKS) % TICKS) - 1) * TICK_MS
  }

  get #tick(): number {
    return Math.floor(this.#clockMs / TICK_MS) % TICKS
  }

  /** Whether a write whose first attempt began `ageMs` ago is certain to be in the window if it took effect. */
  covers(ageMs: number): boolean {
    if (ageMs === 0) return true
    if (ageMs >= RESULT_WINDOW_MS) return false
    return this.#kept.length < RESULTS_MAX * RESULT_BYTES || this.#ageMsAt(this.#kept, 0) > ageMs
  }

  /** `revision` is the register's. Returns `mismatch` if the id was used for a different write. */
  find(token: IdempotencyToken, revision: number): Remembered | 'mismatch' | null {
    const head = headOf(token)
    const entry = this.#entryOf(head.subarray(0, ID_BYTES))
    if (entry === undefined) return null
    const code = entry[STATUS_AT] as number
    const status = STATUSES[code >> 1]
    if (status === undefined || head.compare(entry, 0, head.length) !== 0) return 'mismatch'
    return {
      status,
      existed: (code & 1) === 1,
      revision: revision - ((revision - entry.readUInt32LE(REVISION_AT)) % REVISIONS),
      number: entry.readBigInt64LE(NUMBER_AT),
    }
  }

  #entryOf(id: Buffer): Buffer | undefined {
    const kept = this.#kept
    for (let at = kept.indexOf(id); at >= 0; at = kept.indexOf(id, at + 1))
      if (at % RESULT_BYTES === 0) return kept.subarray(at, at + RESULT_BYTES)
    const low = id.readInt32LE(0)
    return this.#added.find((entry) => entry.readInt32LE(0) === low && id.compare(entry, 0, ID_BYTES) === 0)
  }

  add(token: IdempotencyToken, { status, existed, revision, number }: Remembered): void {
    const entry = Buffer.allocUnsafe(RESULT_BYTES)
    headOf(token).copy(entry)
    entry[STATUS_AT] = 2 * STATUSES.indexOf(status) + Number(existed)
    entry.writeUInt16LE(this.#tick, TICK_AT)
    entry.writeUInt32LE(revision % REVISIONS, REVISION_AT)
    entry.writeBigInt64LE(number, NUMBER_AT)
    this.#added.push(entry)
  }

  get hasAdded(): boolean {
    return this.#added.length > 0
  }

  /** Null if nothing is left to remember. */
  close(): ResultWindow | null {
    const all = this.#added.length === 0 ? this.#kept : Buffer.concat([this.#kept, ...this.#added])
    if (all.length === 0) return null
    const entries = all.subarray(Math.max(0, all.length - RESULTS_MAX * RESULT_BYTES))
    return { clockMs: this.#clockMs, monotonicMs: this.#monotonicMs, entries }
  }
}

const NO_ENTRIES: Buffer = Buffer.alloc(0)

function headOf({ id, fingerprint }: IdempotencyToken): Buffer {
  const head = Buffer.allocUnsafe(ID_BYTES + FINGERPRINT_BYTES).fill(0)
  head.write(id + fingerprint, 'hex')
  return head
}
