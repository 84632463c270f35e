// The messages that prepare the removal of members that are gone, or withdraw it. Feature level 3.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { REPLICAS_MAX } from '../../core/ring/partition.ts'
import type { Removal } from '../schemas/status.ts'
import { LABEL_BYTES_MAX, NAME_BYTES_MAX } from './fields.ts'
import { AMOUNT, BOOLEAN, INTEGER, type Layouts, listOf, nullable, oneOf, textOf, tuple } from './layout.ts'
import { REASON_CHARS_MAX } from './vitals-messages.ts'

/** Asks a member whether it could do without `members`. */
export interface AbsenceRequest {
  readonly type: 'absence'
  readonly members: readonly string[]
  /** Whether to start an anti-entropy round now. */
  readonly sync: boolean
}

export interface Room {
  readonly dataBytes: number
  readonly freeBytes: number
}

export interface AbsenceReply {
  readonly type: 'absence'
  /** For how long the member has listened for all of them in vain. */
  readonly silentMs: number
  /** The member has all that the other reachable replicas held this long ago. */
  readonly syncedMs: number
  readonly unreachable: readonly string[]
  readonly memory: Room
  /** Null without a disk, or if its size is unknown. */
  readonly disk: Room | null
}

/** The member that carries out `--remove-after` tells the others what it intends. */
export interface RemovalsRequest {
  readonly type: 'removals'
  readonly removals: readonly Removal[]
}

export interface RemovalsReply {
  readonly type: 'removals'
}

/** Asks the receiver to cancel a pending replacement, because the sender may not. Feature level 4. */
export interface CancelRequest {
  readonly type: 'cancel'
  readonly member: string
  /** Names the request for the replacement (core/membership/changes.ts). */
  readonly round: number
}

/** The member table shows the outcome. */
export interface CancelReply {
  readonly type: 'cancel'
}

/** Asks for the receiver's notes on the removals in progress (cluster/removed-members.ts). Feature level 4. */
export interface RemovalNotesRequest {
  readonly type: 'removal-notes'
}

export interface RemovalNotesReply {
  readonly type: 'removal-notes'
  readonly notes: readonly string[]
}

/** Asks for the lower values of `w` that a removal must still count (cluster/raised-quorums.ts). Feature level 5. */
export interface LowerQuorumsRequest {
  readonly type: 'lower-quorums'
}

export interface WriteQuorum {
  readonly n: number
  readonly w: Level
}

export interface LowerQuorumsReply {
  readonly type: 'lower-quorums'
  readonly quorums: readonly WriteQuorum[]
}

const NAME = textOf(NAME_BYTES_MAX, 1)
const ROOM = tuple<Room>({ dataBytes: AMOUNT, freeBytes: AMOUNT })
const REMOVAL = tuple<Removal>({
  host: NAME,
  members: listOf(NAME),
  state: oneOf(['waiting', 'blocked', 'removing']),
  remainingMs: AMOUNT,
  obstacle: nullable(textOf(3 * REASON_CHARS_MAX)),
})

export const ABSENCE: Layouts<AbsenceRequest, AbsenceReply> = {
  request: { members: listOf(NAME), sync: BOOLEAN },
  reply: { silentMs: AMOUNT, syncedMs: AMOUNT, unreachable: listOf(NAME), memory: ROOM, disk: nullable(ROOM) },
}

export const REMOVALS: Layouts<RemovalsRequest, RemovalsReply> = { request: { removals: listOf(REMOVAL) }, reply: {} }

export const CANCEL: Layouts<CancelRequest, CancelReply> = { request: { member: NAME, round: INTEGER }, reply: {} }

export const REMOVAL_NOTES: Layouts<RemovalNotesRequest, RemovalNotesReply> = {
  request: {},
  reply: { notes: listOf(textOf(LABEL_BYTES_MAX, 1)) },
}

const COUNTS = Array.from({ length: REPLICAS_MAX }, (_, i) => i + 1)

export const LOWER_QUORUMS: Layouts<LowerQuorumsRequest, LowerQuorumsReply> = {
  request: {},
  reply: {
    quorums: listOf(tuple<WriteQuorum>({ n: oneOf(COUNTS), w: oneOf<Level>(['one', 'quorum', 'all', ...COUNTS]) })),
  },
}
