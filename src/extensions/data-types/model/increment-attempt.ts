// What a counter remembers of an idempotent increment, so that it counts once.

import type { Dot } from '../../../core/causality/dot.ts'
import type { WriteNumber } from '../../../core/at-most-once/write-number.ts'

/** One attempt of an idempotent increment. */
export interface IncrementAttempt {
  /** The hash of the idempotency key: 16 hex digits. */
  readonly token: string
  /** The id of the share that the amount was added to (`tally.ts`). */
  readonly share: Dot
  /** The share's revision after this attempt. */
  readonly revision: number
  readonly amount: bigint
  readonly atMs: number
  /** Whether its sender said that an earlier attempt is in doubt. */
  readonly isRetry: boolean
  /**
   * Whether an earlier attempt of the same increment has been seen. The flag keeps this attempt from counting after the
   * earlier one is forgotten.
   */
  readonly isDuplicate: boolean
  /**
   * The client's write number and floor. Null for a user's own idempotency key, and wherever the number is not worth
   * its bytes.
   */
  readonly write: WriteNumber | null
  /** Whether the tally has merged every attempt below this write's floor, and no further one can be made. */
  readonly isFloorSettled: boolean
}
