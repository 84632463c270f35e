// The requests and replies of atomic buckets (atomic/README.md). `atomic-formats.ts` packs and parses those that have
// no layout here.

import { type Ballot, BALLOT_MAX } from '../../core/atomic/paxos.ts'
import type { Command } from '../../core/atomic/proposal.ts'
import type { StepResult } from '../../core/atomic/steps.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { integer } from './fields.ts'
import { BOOLEAN, BUCKET, type Field, LABEL, type Message, nullable, OPTIONAL_FLAG } from './layout.ts'

export interface AtomicAddress {
  readonly bucket: string
  readonly key: string
  readonly partition: PartitionId
  readonly membersDigest: string
  readonly settingsVersion: number
}

/** Asks an acceptor for the proposal that it holds and, unless it is a read, for a promise. */
export interface PrepareRequest extends AtomicAddress {
  readonly type: 'prepare'
  /** A `sweep` is not granted while the receiver itself is proposing for the key. */
  readonly purpose: 'read' | 'propose' | 'sweep' | 'stamped-read'
  readonly ballot: Ballot
  /** The ballot of the register that the sender already has. The reply leaves that register out. */
  readonly known: Ballot
}

export function isReadOnlyPrepare({ purpose }: PrepareRequest): boolean {
  return purpose === 'read' || purpose === 'stamped-read'
}

export interface PrepareReply {
  readonly type: 'prepare'
  readonly isGranted: boolean
  /** The highest ballot that the acceptor knows, for any key. */
  readonly highest: Ballot
  /** The proposal that the acceptor holds. */
  readonly ballot: Ballot
  readonly isVote: boolean
  /** Null if the sender already has it, if the acceptor holds a tombstone or nothing, or if the promise is not granted. */
  readonly register: Uint8Array | null
  /** For a `stamped-read`: a number that changes when the acceptor restarts, or grants a `sweep` in the key's partition. */
  readonly sweepStamp?: number | undefined
}

/** Asks an acceptor to vote for a proposal. */
export interface AcceptRequest extends AtomicAddress {
  readonly type: 'accept'
  readonly ballot: Ballot
  /** See `mayVote`. */
  readonly after: Ballot | null
  /** The dot under which the proposal is stored. */
  readonly actor: string
  readonly counter: number
  /** A full acceptor refuses a proposal that adds data. */
  readonly addsData: boolean
  /** Null for a tombstone. */
  readonly register: Uint8Array | null
}

export interface AcceptReply {
  readonly type: 'accept'
  readonly isGranted: boolean
  readonly highest: Ballot
  /** Whether the vote is on a disk. */
  readonly durable: boolean
}

/** Forwards a command to a primary replica, which proposes it together with its other commands for the key. */
export interface CommandRequest extends AtomicAddress, Command {
  readonly type: 'command'
}

export interface CommandReply {
  readonly type: 'command'
  /** See `CommandResult` for `mismatch`, `too-old` and `locked`. */
  readonly verdict: 'done' | 'mismatch' | 'too-old' | 'no-quorum' | 'storage-full' | 'locked'
  /** After `no-quorum` or `storage-full`: an acceptor may hold a proposal with the command. */
  readonly mayApply: boolean
  /** One for each step, if the verdict is `done`. */
  readonly results: readonly StepResult[]
  /** How the acceptors answered in the last phase. */
  readonly answers: readonly { readonly node: string; readonly answer: string }[]
  /** The number of acceptors that granted the request. `durable` counts those whose vote is on disk. */
  readonly granted: number
  readonly durable: number
}

/** Asks a transaction's coordinator whether it will still remove the locks of this attempt. */
export const ATTEMPT = {
  request: { attempt: LABEL },
  reply: { isRunning: BOOLEAN },
}

export const BALLOT: Field<Ballot> = { parse: (fields, at) => integer(fields, at, BALLOT_MAX) }

/**
 * Asks for the receiver's highest ballot. The receiver refuses until it knows the bucket's generation
 * (atomic/revision-floors.ts).
 */
export const FLOOR = {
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
    isRebuilding: OPTIONAL_FLAG,
  },
}
export type FloorRequest = Message<'floor', typeof FLOOR.request>
export type FloorReply = Message<'floor', typeof FLOOR.reply>
