// The messages and fields with which a conditional write takes a key's turn (replica/turns.ts).

import { AMOUNT, BOOLEAN, BUCKET, type Field, INTEGER, KEY, LABEL, listOf, tuple, tupleFor } from './layout.ts'

/** Part of a read that takes the key's turn. */
export interface TurnRequest {
  /** Names the turn among those of its coordinator. The write's timestamp is at least this. */
  readonly timestamp: number
  /** How long other writers must leave the turn to this one. */
  readonly holdMs: number
  /** How long to wait if another writer has the turn. */
  readonly waitMs: number
}

export const TURN_REQUEST: Field<TurnRequest> = tupleFor<TurnRequest>({
  timestamp: AMOUNT,
  holdMs: INTEGER,
  waitMs: INTEGER,
})

/** A write names its turn by the timestamp, or by this if a majority has stored it already and it needs no turn. */
export const PASSED = 0

/** Gives up turns under which the receiver has stored nothing. */
export const END_TURNS = {
  request: { turns: listOf(tuple({ bucket: BUCKET, key: KEY, timestamp: AMOUNT })) },
  reply: {},
}

/** Asks whether the receiver remembers that it has stored a write with this idempotency token in its turn. */
export const TURN_OUTCOME = {
  request: { token: LABEL },
  reply: { wasStored: BOOLEAN },
}
