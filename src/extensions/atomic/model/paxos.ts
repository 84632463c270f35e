// The rules of CASPaxos (Rystsov, arXiv:1802.07000) as pure functions: when an acceptor promises and votes, and what a
// proposer or reader may conclude from the answers. `atomic/README.md` has the safety argument.
//
// A ballot is a plain number. An acceptor promises only a ballot above all that it has promised, so at most one
// proposer gets a majority for any number, and ballots need no tie-break.

import { hasMajorityOf } from '../../../core/quorum/level.ts'
import { hybridFromMs } from '../../../core/causality/hybrid-clock.ts'
import type { Primaries } from '../../../core/ring/ring.ts'
import { WHOLE_MAX } from '../../../support/protocol/fields.ts'

export type Ballot = number

/** The ballot of an acceptor that holds nothing for a key. */
export const NO_BALLOT: Ballot = 0
/**
 * The wall clock raises ballots only up to here (the year 2109). That leaves half of the safe integers for
 * incrementing.
 */
export const CLOCK_BALLOT_MAX: Ballot = 2 ** 52
/** A peer's ballot above this is malformed. */
export const BALLOT_MAX: Ballot = WHOLE_MAX

/**
 * Ballots follow the wall clock, so that nodes that have not heard of each other's ballots rarely collide. Safety does
 * not depend on the clock.
 */
export function ballotAfter(highest: Ballot, wallMs: number): Ballot {
  return Math.max(highest + 1, Math.min(hybridFromMs(wallMs), CLOCK_BALLOT_MAX))
}

/** What an acceptor knows of one key. The proposal that it holds also acts as a promise. */
export interface AcceptorState {
  readonly promised: Ballot
  readonly held: Ballot
}

export function mayPromise({ promised, held }: AcceptorState, ballot: Ballot): boolean {
  return ballot > promised && ballot > held
}

/**
 * Whether the acceptor may vote for a proposal with this ballot. `after` is null if a majority has promised the ballot.
 * Otherwise only the proposer has, and `after` is the ballot of the proposal that it built on. This acceptor then
 * completes the majority, so it must be able to promise and must hold nothing newer than `after`.
 */
export function mayVote(state: AcceptorState, ballot: Ballot, after: Ballot | null): boolean {
  if (after === null) return ballot >= state.promised && ballot > state.held
  return mayPromise(state, ballot) && state.held <= after
}

/** Whether the proposer and any one other acceptor are a quorum, so that prepare and accept can be one message. */
export function isPairQuorum({ readers, others }: Primaries): boolean {
  return others === null && (readers.length === 2 || readers.length === 3)
}

export function majorityOf(count: number): number {
  return (count >> 1) + 1
}

/** During a membership change, a quorum is a majority of the old and a majority of the new primary replicas. */
export function isQuorum({ readers, others }: Primaries, counts: (member: string) => boolean): boolean {
  return hasMajorityOf(readers, counts) && (others === null || hasMajorityOf(others, counts))
}

/** The proposal that an acceptor reports. */
export interface Held {
  readonly ballot: Ballot
  /**
   * False if the proposal was copied here by anti-entropy. A copy may have arrived after a promise of a higher ballot.
   */
  readonly isVote: boolean
  /** The encoded register. Null for a tombstone, and if the acceptor holds nothing. */
  readonly register: Uint8Array | null
}

export const NOTHING_HELD: Held = { ballot: NO_BALLOT, isVote: true, register: null }

/** The proposal that the next one must build on. */
export function newestOf(reports: Iterable<Held>): Held {
  let newest = NOTHING_HELD
  for (const held of reports) if (held.ballot > newest.ballot) newest = held
  return newest
}

/**
 * The proposal that a quorum has voted for, if there is one. A tombstone and a missing record count as the same vote,
 * because a tombstone is written only after every acceptor has voted for the key's absence.
 */
export function chosenOf(primaries: Primaries, reports: ReadonlyMap<string, Held>): Held | null {
  for (const held of reports.values())
    if (isQuorum(primaries, (member) => agrees(reports.get(member), held))) return held
  return null
}

function agrees(report: Held | undefined, held: Held): boolean {
  if (report === undefined) return false
  return held.register === null ? report.register === null : report.isVote && report.ballot === held.ballot
}
