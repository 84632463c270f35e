// The requests and replies of atomic buckets.

import { type Ballot, BALLOT_MAX } from './paxos.ts'
import { inPlace } from '../../../core/bytes.ts'
import { TRACED } from '../../../support/protocol/batch-messages.ts'
import { arrayOf } from '../../../support/protocol/fields.ts'
import { LOCKING, MILLISECONDS, STEP, STEP_RESULT, TOKEN } from './command-fields.ts'
import { CONFIG_VERSION, KEY_NAME } from '../../../support/protocol/key-messages.ts'
import {
  allComputed,
  BINARY,
  BOOLEAN,
  BUCKET,
  computed,
  type Field,
  HASH,
  INTEGER,
  integerUpTo,
  interned,
  LABEL,
  listOf,
  type Message,
  nullable,
  type ObjectOf,
  oneOf,
  optional,
  optionalKeepingZero,
  SAFE_INTEGER,
  type Shape,
  tuple,
  union,
  WHOLE,
} from '../../../support/protocol/layout.ts'
import { type Direction, messageCodecOf, type MessageTable } from '../../../support/protocol/message-table.ts'

const BALLOT: Field<Ballot> = integerUpTo(BALLOT_MAX)
const REGISTER = nullable<Uint8Array>({ ...BINARY, pack: inPlace })

const ADDRESS = { ...KEY_NAME, ...CONFIG_VERSION, settingsVersion: SAFE_INTEGER }
export type AtomicAddress = ObjectOf<typeof ADDRESS>

/** Asks an acceptor for the proposal that it holds and, unless it is a read, for a promise. */
const PREPARE = {
  request: {
    ...ADDRESS,
    /** A `sweep` is not granted while the receiver itself is proposing for the key. */
    purpose: oneOf(['read', 'propose', 'sweep', 'stamped-read']),
    ballot: computed(BALLOT),
    /** The ballot of the register that the sender already has. The reply leaves that register out. */
    known: computed(BALLOT),
  },
  reply: allComputed({
    isGranted: BOOLEAN,
    /** The highest ballot that the acceptor knows, for any key. */
    highest: BALLOT,
    /** The proposal that the acceptor holds. */
    ballot: BALLOT,
    isVote: BOOLEAN,
    /** Null if the sender already has it, if the acceptor holds a tombstone or nothing, or if it grants no promise. */
    register: REGISTER,
    /**
     * For a `stamped-read`: a number that changes when the acceptor restarts, or grants a `sweep` in the key's
     * partition.
     */
    sweepStamp: optionalKeepingZero(WHOLE),
  }),
}
export type PrepareRequest = Message<'prepare', typeof PREPARE.request>
export type PrepareReply = Message<'prepare', typeof PREPARE.reply>

export function isReadOnlyPrepare({ purpose }: PrepareRequest): boolean {
  return purpose === 'read' || purpose === 'stamped-read'
}

/** Asks an acceptor to vote for a proposal. */
const ACCEPT = {
  request: {
    ...ADDRESS,
    ballot: computed(BALLOT),
    /** See `mayVote`. */
    after: computed(nullable(BALLOT)),
    /** The dot under which the proposal is stored. */
    actor: computed(interned(HASH)),
    counter: computed(WHOLE),
    /** A full acceptor refuses a proposal that adds data. */
    addsData: BOOLEAN,
    /** Null for a tombstone. */
    register: REGISTER,
  },
  reply: allComputed({
    isGranted: BOOLEAN,
    highest: BALLOT,
    /** Whether the vote is on a disk. */
    durable: BOOLEAN,
  }),
}
export type AcceptRequest = Message<'accept', typeof ACCEPT.request>
export type AcceptReply = Message<'accept', typeof ACCEPT.reply>

/** Forwards a `Command` to a primary replica, which proposes it together with its other commands for the key. */
const COMMAND = {
  request: {
    ...ADDRESS,
    steps: listOf(STEP),
    token: nullable(TOKEN),
    ageMs: MILLISECONDS,
    locking: optional(LOCKING),
    isBucketFull: optional(BOOLEAN),
    growthBytesMax: optionalKeepingZero(INTEGER),
  },
  reply: allComputed({
    /** See `CommandResult` for `mismatch`, `too-old`, `locked` and `bucket-full`. */
    verdict: oneOf(['done', 'mismatch', 'too-old', 'no-quorum', 'storage-full', 'locked', 'bucket-full']),
    /** After `no-quorum` or `storage-full`: an acceptor may hold a proposal with the command. */
    mayApply: BOOLEAN,
    /** One for each step, if the verdict is `done`. */
    results: listOf(STEP_RESULT),
    /** How the acceptors answered in the last phase. */
    answers: listOf(tuple(allComputed({ node: LABEL, answer: LABEL }))),
    /** The number of acceptors that granted the request. `durable` counts those whose vote is on disk. */
    granted: INTEGER,
    durable: INTEGER,
  }),
}
export type CommandRequest = Message<'command', typeof COMMAND.request>
export type CommandReply = Message<'command', typeof COMMAND.reply>

/** Asks a transaction's coordinator whether it will still remove the locks of this attempt. */
const ATTEMPT = {
  request: { attempt: LABEL },
  reply: { isRunning: BOOLEAN },
}

/**
 * Asks for the receiver's highest ballot. The receiver refuses until it knows the bucket's generation
 * (atomic/revision-floors.ts).
 */
const FLOOR = {
  request: {
    /** The stored name. Null for a backup or a restore, which concern no generation. */
    bucket: nullable(BUCKET),
    /**
     * A floor for the receiver to adopt: that of the generation, once the sender has collected it, or that of a
     * restored backup.
     */
    floor: nullable(BALLOT),
  },
  reply: {
    highest: BALLOT,
    /** Whether `highest` includes the generation's floor. */
    isKnown: BOOLEAN,
    /** Whether the replying node may have lost higher ballots with a disk. */
    isRebuilding: optional(BOOLEAN),
  },
}
export type FloorRequest = Message<'floor', typeof FLOOR.request>
export type FloorReply = Message<'floor', typeof FLOOR.reply>

export type AtomicRequest = PrepareRequest | AcceptRequest | CommandRequest
export type AtomicReply = PrepareReply | AcceptReply | CommandReply

/** The messages that may travel in a batch. */
const BATCHED = {
  prepare: { code: 70, ...PREPARE },
  accept: { code: 71, ...ACCEPT },
  command: { code: 72, ...COMMAND },
} satisfies MessageTable

/** One of them as a nested array, with its code. */
function batched<T extends AtomicRequest | AtomicReply>(direction: Direction): Field<T> {
  const codec = messageCodecOf<T>(BATCHED, direction)
  const shapes = Object.entries(BATCHED).map(([type, row]): Shape => ({ kind: 'object', layout: row[direction], type }))
  return {
    shape: union(...shapes),
    parse: (list, at) => codec.parse(arrayOf(list, at), 0),
    pack: (message) => codec.pack([], message),
  }
}

/** Requests of one type. The reply is sent when all have been answered. */
const ATOMIC_BATCH = {
  request: { requests: listOf(batched<AtomicRequest>('request')), extension: TRACED },
  reply: { results: listOf(nullable(batched<AtomicReply>('reply'))) },
}

export const ATOMIC_MESSAGES = {
  ...BATCHED,
  floor: { code: 73, ...FLOOR },
  'atomic-batch': { code: 74, ...ATOMIC_BATCH },
  attempt: { code: 85, ...ATTEMPT },
} satisfies MessageTable

declare module '../../../support/protocol/message-table.ts' {
  interface MessageTables {
    readonly atomic: typeof ATOMIC_MESSAGES
  }
}
