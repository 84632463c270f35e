// Decides whether a read has met R, as a reducer over the replicas' replies (after riak_kv's get_core and etcd's
// quorum). The caller merges the replies and says whether the result has a live value.
//
// Invariants:
// - Each replica counts once.
// - A bootstrapping replica never counts toward R. A primary replica that is not bootstrapping is called complete.
// - Only complete replicas can establish "not found". A fallback counts only toward a live value, which it need not
//   hold itself.

import { invariant } from '../../errors.ts'

export interface ReadParams {
  /** The N primary replicas. */
  readonly primaries: readonly string[]
  /** The fallbacks in order of preference; used only if `sloppy`. */
  readonly fallbacks: readonly string[]
  /** R, 1..N. */
  readonly required: number
  readonly sloppy: boolean
}

export type ReadEvent<Reason extends string = string> =
  | { readonly type: 'sent'; readonly replica: string }
  /** A primary replica's answer. */
  | { readonly type: 'answered'; readonly replica: string; readonly bootstrapping: boolean }
  /** A fallback's answer from its hints, empty or not. */
  | { readonly type: 'stood-in'; readonly replica: string }
  | { readonly type: 'refused'; readonly replica: string; readonly reason: Reason }
  /** A timeout, a broken connection or a read error on the replica. An error never counts as "not found". */
  | { readonly type: 'failed'; readonly replica: string }
  | { readonly type: 'unreachable'; readonly replica: string }
  /** The coordinator stops waiting. */
  | { readonly type: 'deadline' }

type ReadState =
  | 'in-flight'
  | 'unreachable'
  | 'refused'
  | 'failed'
  | 'filling' // the answer of a bootstrapping primary replica
  | 'stood-in' // a fallback's answer
  | 'complete' // the answer of a complete primary replica

interface ReadEntry<Reason> {
  readonly replica: string
  readonly state: ReadState
  readonly reason: Reason | null
}

export interface ReadTally<Reason extends string = string> {
  readonly params: ReadParams
  readonly closed: boolean
  readonly replicas: readonly ReadEntry<Reason>[]
}

export interface ReadCounts {
  /** The replicas that count toward R: complete primary replicas first, then fallbacks, at most N in total. */
  readonly counted: readonly string[]
  readonly primaries: number
  readonly fallbackCount: number
}

export type ReadVerdict =
  | { readonly state: 'pending'; readonly counts: ReadCounts }
  | { readonly state: 'met' | 'failed'; readonly counts: ReadCounts }

export function beginRead<Reason extends string = string>(params: ReadParams): ReadTally<Reason> {
  invariant(params.required >= 1 && params.required <= params.primaries.length, 'R is from 1 to N')
  return { params, closed: false, replicas: [] }
}

/** Ignores events from nodes outside the read's parameters, and events that follow a replica's answer. */
export function tallyRead<Reason extends string>(
  tally: ReadTally<Reason>,
  event: ReadEvent<Reason>,
): ReadTally<Reason> {
  if (event.type === 'deadline') return { params: tally.params, closed: true, replicas: tally.replicas }
  if (!belongs(tally.params, event)) return tally
  const state = stateAfter(event)
  const index = indexOf(tally, event.replica)
  const before = tally.replicas[index]
  // A second answer counts if the replica has finished bootstrapping since the first.
  const completes = state === 'complete' && before?.state === 'filling'
  if (before !== undefined && isAnswer(before.state) && !completes) return tally
  const replicas = tally.replicas.slice()
  replicas[before === undefined ? replicas.length : index] = {
    replica: event.replica,
    state,
    reason: event.type === 'refused' ? event.reason : null,
  }
  return { params: tally.params, closed: tally.closed, replicas }
}

function belongs({ primaries, fallbacks }: ReadParams, event: Exclude<ReadEvent, { type: 'deadline' }>): boolean {
  switch (event.type) {
    case 'answered':
      return primaries.includes(event.replica)
    case 'stood-in':
      return fallbacks.includes(event.replica)
    default:
      return primaries.includes(event.replica) || fallbacks.includes(event.replica)
  }
}

function indexOf({ replicas }: ReadTally, name: string): number {
  for (let index = 0; index < replicas.length; index++) if (replicas[index]?.replica === name) return index
  return -1
}

/** `live` says whether the answers so far merge to a live value. Fallbacks count only if they do. */
export function readVerdict(tally: ReadTally, live: boolean): ReadVerdict {
  const counts = readCounts(tally, live)
  if (counts.counted.length >= tally.params.required) return { state: 'met', counts }
  if (!tally.closed && mostPossible(tally, live) >= tally.params.required) return { state: 'pending', counts }
  return { state: 'failed', counts }
}

export function readCounts(tally: ReadTally, live: boolean): ReadCounts {
  const counted: string[] = []
  let fallbackCount = 0
  for (const { replica, state } of tally.replicas) {
    if (state === 'complete') counted.push(replica)
    if (state === 'stood-in') fallbackCount++
  }
  const primaries = counted.length
  if (fallbackCount > 0 && tally.params.sloppy && live) {
    const most = primaries + absentPrimaryCount(tally)
    for (const { replica, state } of tally.replicas) {
      if (state === 'stood-in' && counted.length < most) counted.push(replica)
    }
  }
  invariant(counted.length <= tally.params.primaries.length, 'at most N replies count toward R')
  return { counted, primaries, fallbackCount: counted.length - primaries }
}

/** The number of replies that the read still needs. Counts like `readVerdict`, without listing the replicas. */
export function repliesMissing(tally: ReadTally, live: boolean): number {
  let complete = 0
  let fallbackCount = 0
  for (const { state } of tally.replicas) {
    if (state === 'complete') complete++
    else if (state === 'stood-in') fallbackCount++
  }
  const counted =
    fallbackCount > 0 && tally.params.sloppy && live
      ? complete + Math.min(fallbackCount, absentPrimaryCount(tally))
      : complete
  return Math.max(0, tally.params.required - counted)
}

/**
 * The number of primary replicas that have not answered, for which fallbacks may count. A bootstrapping replica has
 * answered, so no fallback counts for it.
 */
function absentPrimaryCount(tally: ReadTally): number {
  let places = tally.params.primaries.length
  for (const { state } of tally.replicas) if (state === 'complete' || state === 'filling') places--
  return places
}

/** The number of replies that would count toward R if every replica that may still answer did. */
function mostPossible(tally: ReadTally, live: boolean): number {
  const { primaries, fallbacks, sloppy } = tally.params
  let openPrimaries = 0
  let complete = 0
  for (const primary of primaries) {
    const state = stateOf(tally, primary)
    if (isOpen(state)) openPrimaries++
    else if (state === 'complete') complete++
  }
  if (!sloppy) return complete + openPrimaries
  let openFallbacks = 0
  let fallbackAnswers = 0
  for (const fallback of fallbacks) {
    const state = stateOf(tally, fallback)
    if (isOpen(state)) openFallbacks++
    else if (state === 'stood-in') fallbackAnswers++
  }
  // An outstanding answer may still bring the live value that lets fallbacks count.
  if (!live && openPrimaries + openFallbacks === 0) return complete
  return complete + openPrimaries + Math.min(absentPrimaryCount(tally) - openPrimaries, fallbackAnswers + openFallbacks)
}

function stateOf(tally: ReadTally, name: string): ReadState | undefined {
  return tally.replicas[indexOf(tally, name)]?.state
}

function isOpen(state: ReadState | undefined): boolean {
  return state === undefined || state === 'in-flight'
}

function stateAfter(event: Exclude<ReadEvent, { type: 'deadline' }>): ReadState {
  switch (event.type) {
    case 'sent':
      return 'in-flight'
    case 'answered':
      return event.bootstrapping ? 'filling' : 'complete'
    default:
      return event.type
  }
}

function isAnswer(state: ReadState): boolean {
  return state === 'complete' || state === 'filling' || state === 'stood-in'
}
