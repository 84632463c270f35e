// What a client knows about one touch. It is not a `WriteRecord`, because it has no value and supersedes no write.

import type { Version } from '../../core/causality/version.ts'

export class TouchRecord {
  readonly id: string
  readonly startedAt: number
  /** Null if the touch removes the expiry. */
  readonly ttlMs: number | null
  /** The versions that its coordinator sent, one for each round. */
  readonly sent: Version[] = []
  /** Infinity until a response has arrived. */
  endedAt: number = Infinity
  strict = false
  /** Whether it was reported as not applied. */
  isVoid = false

  constructor(id: string, startedAt: number, ttlMs: number | null) {
    this.id = id
    this.startedAt = startedAt
    this.ttlMs = ttlMs
  }

  get earliestExpiry(): number {
    return this.startedAt + (this.ttlMs ?? Infinity)
  }

  get latestExpiry(): number {
    return this.endedAt + (this.ttlMs ?? Infinity)
  }
}
