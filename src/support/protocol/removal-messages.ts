// The messages that prepare the removal of members that are gone, or withdraw it.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { REPLICAS_MAX } from '../../core/ring/partition.ts'
import type { Removal } from '../schemas/status.ts'
import { LABEL_BYTES_MAX } from './fields.ts'
import {
  AMOUNT,
  BOOLEAN,
  BUCKET,
  INTEGER,
  listOf,
  type Message,
  NAME,
  nullable,
  oneOf,
  optional,
  textOf,
  tuple,
  tupleFor,
  type ValueOf,
} from './layout.ts'
import { REASON } from './vitals-messages.ts'

const ROOM = tuple({ dataBytes: AMOUNT, freeBytes: AMOUNT })

/** Asks a member whether it could do without `members`. */
export const ABSENCE = {
  request: {
    members: listOf(NAME),
    /** Whether to start an anti-entropy round now. */
    sync: BOOLEAN,
    /** Whether to reply with `sizes`. */
    withSizes: optional(BOOLEAN),
  },
  reply: {
    /** For how long the member has listened for all of them in vain. */
    silentMs: AMOUNT,
    /** The member has all that the other reachable replicas held this long ago. */
    syncedMs: AMOUNT,
    unreachable: listOf(NAME),
    memory: ROOM,
    /** Null without a disk, or if its size is unknown. */
    disk: nullable(ROOM),
    /** The `dataBytes` of `memory` and `disk`, for each replication factor that has records. */
    sizes: optional(listOf(tuple({ n: INTEGER, memory: AMOUNT, disk: AMOUNT }))),
  },
}
export type AbsenceRequest = Message<'absence', typeof ABSENCE.request>
export type AbsenceReply = Message<'absence', typeof ABSENCE.reply>

const REMOVAL = tupleFor<Removal>({
  host: NAME,
  members: listOf(NAME),
  state: oneOf(['waiting', 'blocked', 'removing']),
  remainingMs: AMOUNT,
  obstacle: nullable(REASON),
})

/** The member that carries out `--remove-after` tells the others what it intends. */
export const REMOVALS = {
  request: { removals: listOf(REMOVAL) },
  reply: {},
}

/** Asks the receiver to cancel a pending replacement, because the sender may not. */
export const CANCEL = {
  request: {
    member: NAME,
    /** Names the request for the replacement (core/membership/changes.ts). */
    serial: INTEGER,
  },
  /** The member table shows the outcome. */
  reply: {},
}

/** Asks for the receiver's notes on the removals in progress (cluster/removed-members.ts). */
export const REMOVAL_NOTES = {
  request: {},
  reply: { notes: listOf(textOf(LABEL_BYTES_MAX, 1)) },
}

const COUNTS = Array.from({ length: REPLICAS_MAX }, (_, i) => i + 1)
const W = oneOf<Level>(['one', 'quorum', 'all', ...COUNTS])

const W_OF_BUCKET = tuple({ bucket: BUCKET, w: W })
export type LowestW = ValueOf<typeof W_OF_BUCKET>

/** Asks for the lower values of `w` that a removal must still count (cluster/buckets/raised-quorums.ts), by stored name. */
export const LOWEST_W = {
  request: {},
  reply: { buckets: listOf(W_OF_BUCKET) },
}
