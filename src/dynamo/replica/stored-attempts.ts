// A replica's memory of the conditional writes that it has stored lately. It tells a retry what the key's record cannot:
// that an earlier attempt was stored in its turn, or that there was one whose brief token has left no trace.
//
// Invariant: unless `mayHaveForgotten` says so, the memory has every attempt that was noted in the time in question.

import { BRIEF_WINDOW_MS } from '../../core/at-most-once/tokens.ts'
import type { Dot } from '../../core/causality/dot.ts'
import type { HybridTime } from '../../core/causality/hybrid-clock.ts'
import type { Version } from '../../core/causality/version.ts'
import type { Clock } from '../../support/ports/clock.ts'

export interface StoredAttempt {
  readonly dot: Dot
  readonly timestamp: HybridTime
  /** Whether it was stored in its turn or after it had passed, and not just by a repair. */
  readonly isInTurn: boolean
  /** In monotonic time. */
  readonly notedAt: number
}

const ATTEMPTS_MAX = 50_000

export class StoredAttempts {
  readonly #clock: Clock
  /** By token id, oldest first. */
  readonly #attempts = new Map<string, StoredAttempt>()
  /** The monotonic time since which the memory is complete. */
  #completeSince: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#completeSince = clock.monotonic()
  }

  note({ token, dot, timestamp }: Version, isInTurn: boolean): void {
    if (token === null || (!isInTurn && this.#attempts.has(token.id))) return
    this.#attempts.set(token.id, { dot, timestamp, isInTurn, notedAt: this.#clock.monotonic() })
    if (this.#attempts.size <= ATTEMPTS_MAX) return
    // A tenth goes at once, because finding the first entry of a table with many deleted ones is slow.
    for (const [id, { notedAt }] of this.#attempts.entries().take(ATTEMPTS_MAX / 10)) {
      this.#attempts.delete(id)
      this.#completeSince = Math.max(this.#completeSince, notedAt)
    }
  }

  find(token: string): StoredAttempt | undefined {
    return this.#attempts.get(token)
  }

  wasStoredInTurn(token: string): boolean {
    return this.find(token)?.isInTurn === true
  }

  /** Call when this node may become a replica of further keys, whose earlier attempts went to other nodes. */
  noteNewPartitions(): void {
    this.#completeSince = this.#clock.monotonic()
  }

  /** Whether an attempt of the last `ageMs` may be missing. */
  mayHaveForgotten(ageMs: number): boolean {
    return ageMs >= BRIEF_WINDOW_MS || this.#clock.monotonic() - ageMs < this.#completeSince
  }
}
