// The messages and fields with which a conditional write takes a key's turn (replica/turns.ts).

import {
  AMOUNT,
  BOOLEAN,
  BUCKET,
  type Field,
  INTEGER,
  KEY,
  LABEL,
  listOf,
  nullable,
  optional,
  tuple,
  tupleFor,
  type ValueOf,
} from './layout.ts'

/** What a writer tells the replicas about its write. */
const TURN_CLAIM = tuple({
  /** The id of the write's token. */
  token: LABEL,
  /** The ETag that the write replaces, or '' if it needs an absent key. Null if the write is never to be cancelled. */
  replaces: nullable(LABEL),
  /** How long ago an earlier attempt was sent that the replica has to rule out, or 0. */
  retryAgeMs: AMOUNT,
})
export type TurnClaim = ValueOf<typeof TURN_CLAIM>

/** The `holdMs` of a read that takes no turn, and only wants the notes for its claim. */
export const NO_HOLD = 0

/** Part of a read that takes the key's turn. */
export interface TurnRequest {
  /** Names the turn among those of its coordinator. The write's timestamp is at least this. */
  readonly timestamp: number
  /** How long other writers must leave the turn to this one, or `NO_HOLD`. */
  readonly holdMs: number
  /** How long to wait if another writer has the turn. */
  readonly waitMs: number
  /** Asks for `TurnNotes`. */
  readonly claim?: TurnClaim | undefined
}

export const TURN_REQUEST: Field<TurnRequest> = tupleFor<TurnRequest>({
  timestamp: AMOUNT,
  holdMs: INTEGER,
  waitMs: INTEGER,
  claim: optional(TURN_CLAIM),
})

/** The claim of a turn that has lapsed, so that its write may be stored on a minority. */
const LAPSED_CLAIM = tuple({ token: LABEL, timestamp: AMOUNT, replaces: LABEL })
export type LapsedClaim = ValueOf<typeof LAPSED_CLAIM>

/** What a replica knows beyond the key's record. Nearly always that is nothing, and its reply has no notes. */
export const TURN_NOTES = tuple({
  /** A version with the claim's token that the replica has stored, although it may no longer hold it. */
  attempt: nullable(tuple({ dot: LABEL, timestamp: AMOUNT })),
  /** Whether the replica's memory of such versions is shorter than `retryAgeMs`. */
  mayHaveForgotten: BOOLEAN,
  lapsed: listOf(LAPSED_CLAIM),
})
export type TurnNotes = ValueOf<typeof TURN_NOTES>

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
