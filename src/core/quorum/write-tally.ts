// Decides whether a write has met W, as a reducer over the events of each replica (after riak_kv's put_core and etcd's
// quorum).
//
// Each primary replica is one slot. Its own acknowledgement fills the slot, or, in a sloppy write, a hint held for it
// by a fallback that fills no other slot. A hint is deleted on delivery, so a replica and its hint count as one copy.
//
// A replica answers only once the write is as durable as its bucket requires, so every acknowledgement counts.
//
// Invariants: each replica counts once however often it replies; `met` and `not-applied` are reported only if the
// events prove them; and a verdict of `met` is final.

import { invariant } from '../../errors.ts'

export interface WriteParams {
  /** The N primary replicas, or both the old and the new ones during a membership change. */
  readonly primaries: readonly string[]
  /** During a membership change, W must be met among both sets (joint consensus, Ongaro 2014, section 4.3). */
  readonly moving?: PendingPrimaries | undefined
  /** The fallbacks that may hold hints, in order of preference; used only if `sloppy`. */
  readonly fallbacks: readonly string[]
  /** W, 1..N. */
  readonly required: number
  readonly sloppy: boolean
}

export interface PendingPrimaries {
  /** The replicas that serve reads. `required` and the reported counts refer to them. */
  readonly readers: readonly string[]
  /** The other set: the new replicas during streaming, and the old ones after the cutover. */
  readonly others: readonly string[]
  /** The W to meet among `others`. */
  readonly othersRequired: number
}

export type WriteEvent<Reason extends string = string> =
  /** A request was sent to this replica. Repeated for a retry. */
  | { readonly type: 'sent'; readonly replica: string }
  /** A primary replica, possibly a bootstrapping one, merged the write. */
  | { readonly type: 'acknowledged'; readonly replica: string; readonly durable: boolean }
  /** A fallback stored a hint for an absent primary replica. */
  | { readonly type: 'hinted'; readonly replica: string; readonly hintFor: string; readonly durable: boolean }
  /**
   * The replica refused and stored nothing from this attempt. If `absent` (it is not serving, or is full), a hint may
   * take its place. Otherwise, as with too many siblings, the refusal is final.
   */
  | { readonly type: 'refused'; readonly replica: string; readonly reason: Reason; readonly absent: boolean }
  /** A timeout or a broken connection. The replica may have applied the write. */
  | { readonly type: 'failed'; readonly replica: string }
  /** Nothing was sent to the replica. */
  | { readonly type: 'unreachable'; readonly replica: string }
  /** The coordinator stops sending and waiting. */
  | { readonly type: 'deadline' }

type ReplicaState<Reason> =
  | { readonly state: 'in-flight' | 'unreachable' | 'failed' }
  | { readonly state: 'refused'; readonly reason: Reason; readonly absent: boolean }
  | { readonly state: 'acknowledged'; readonly durable: boolean }
  | { readonly state: 'hinted'; readonly hintFor: string; readonly durable: boolean }

type ReplicaEntry<Reason> = ReplicaState<Reason> & {
  readonly replica: string
  /** An attempt failed, so the replica may hold the write whatever it replies later. */
  readonly mayHold: boolean
}

export interface WriteTally<Reason extends string = string> {
  readonly params: WriteParams
  readonly closed: boolean
  /** In order of first event. Replicas without an event are not listed. */
  readonly replicas: readonly ReplicaEntry<Reason>[]
}

export interface WriteCounts {
  /** The number of filled slots, which is compared with W. */
  readonly acknowledged: number
  /** Slots filled by the primary replica itself. */
  readonly primaries: number
  /** Slots that only a hint fills. Hints do not count once the primary replicas meet W by themselves. */
  readonly fallbackCount: number
  /** For the receipt: all acknowledgements, then how many of them were hints and how many were fsynced. */
  readonly replied: number
  readonly hinted: number
  readonly durable: number
  /** Fsynced acknowledgements from primary replicas only. */
  readonly durablePrimaries: number
}

export type WriteVerdict<Reason extends string = string> =
  | { readonly state: 'pending'; readonly counts: WriteCounts }
  | { readonly state: 'met'; readonly counts: WriteCounts }
  | {
      /** W cannot be met any more. The write itself may still be stored. */
      readonly state: 'failed'
      readonly counts: WriteCounts
      /** `not-applied`: nothing was sent, or every attempted replica refused. */
      readonly outcome: 'unknown' | 'not-applied'
      /** Set if all attempted replicas refused for the same reason. */
      readonly reason: Reason | null
      /** All distinct reasons for refusal. */
      readonly reasons: readonly Reason[]
    }

export function beginWrite<Reason extends string = string>(params: WriteParams): WriteTally<Reason> {
  invariant(params.required >= 1 && params.required <= params.primaries.length, 'W is from 1 to N')
  return { params, closed: false, replicas: [] }
}

/** Ignores events that do not fit a node's role: only primaries acknowledge, and only fallbacks hold hints for them. */
export function tallyWrite<Reason extends string>(
  tally: WriteTally<Reason>,
  event: WriteEvent<Reason>,
): WriteTally<Reason> {
  if (event.type === 'deadline') return { params: tally.params, closed: true, replicas: tally.replicas }
  if (!belongs(tally.params, event)) return tally
  const index = indexOf(tally, event.replica)
  const before = tally.replicas[index]
  const after = next(before, event)
  if (after === before) return tally
  const replicas = tally.replicas.slice()
  replicas[before === undefined ? replicas.length : index] = after
  return { params: tally.params, closed: tally.closed, replicas }
}

function indexOf({ replicas }: WriteTally, name: string): number {
  for (let index = 0; index < replicas.length; index++) if (replicas[index]?.replica === name) return index
  return -1
}

export function writeVerdict<Reason extends string>(tally: WriteTally<Reason>): WriteVerdict<Reason> {
  const { moving, required } = tally.params
  if (moving === undefined) return verdictAmongAll(tally)
  const own = verdictAmongAll(among(tally, moving.readers, required))
  const theirs = verdictAmongAll(among(tally, moving.others, moving.othersRequired))
  if (own.state === 'failed' || theirs.state === 'failed') return failedVerdict(tally, own.counts)
  return theirs.state === 'met' ? own : { state: 'pending', counts: own.counts }
}

/** `writeVerdict` without a tally, for a write with one set of primaries whose only answers are acknowledgements. */
export function verdictOfAcknowledgements(
  acknowledgements: readonly { readonly durable: boolean }[],
  required: number,
): WriteVerdict<never> {
  const replied = acknowledgements.length
  let durable = 0
  for (const acknowledgement of acknowledgements) if (acknowledgement.durable) durable++
  const counts = {
    acknowledged: replied,
    primaries: replied,
    fallbackCount: 0,
    replied,
    hinted: 0,
    durable,
    durablePrimaries: durable,
  }
  return { state: replied >= required ? 'met' : 'pending', counts }
}

/**
 * During a membership change, returns the primary in `unassigned` that most needs a fallback, or undefined if both the
 * old and the new replicas can meet W without another hint. A primary that is in both sets comes first, because its
 * hint counts in both.
 */
export function neediestOf(tally: WriteTally, unassigned: ReadonlySet<string>): string | undefined {
  const { moving, required } = tally.params
  if (moving === undefined) return undefined
  const hasRejected = (primary: string): boolean => {
    const entry = entryOf(tally, primary)
    return entry?.state === 'refused' && !entry.absent
  }
  const absent = [...unassigned].filter(
    (one) => entryOf(tally, one)?.state !== 'acknowledged' && !hasRejected(one) && !isHintedFor(tally, one),
  )
  const neededBy = (set: readonly string[], quorum: number): string[] => {
    const mayStillCount = set.filter((one) => !absent.includes(one) && !hasRejected(one))
    return mayStillCount.length < quorum ? absent.filter((one) => set.includes(one)) : []
  }
  const needed = [...neededBy(moving.readers, required), ...neededBy(moving.others, moving.othersRequired)]
  return needed.find((one) => moving.readers.includes(one) && moving.others.includes(one)) ?? needed[0]
}

/** Restricts the tally to the given primary replicas. */
function among<Reason extends string>(
  { params, closed, replicas }: WriteTally<Reason>,
  primaries: readonly string[],
  required: number,
): WriteTally<Reason> {
  const { fallbacks, sloppy } = params
  const counts = (entry: ReplicaEntry<Reason>): boolean =>
    entry.state === 'hinted'
      ? primaries.includes(entry.hintFor)
      : primaries.includes(entry.replica) || fallbacks.includes(entry.replica)
  return { params: { primaries, fallbacks, required, sloppy }, closed, replicas: replicas.filter(counts) }
}

function verdictAmongAll<Reason extends string>(tally: WriteTally<Reason>): WriteVerdict<Reason> {
  const counts = writeCounts(tally)
  if (counts.acknowledged >= tally.params.required) return { state: 'met', counts }
  if (!tally.closed && counts.acknowledged + stillPossible(tally) >= tally.params.required) {
    return { state: 'pending', counts }
  }
  return failedVerdict(tally, counts)
}

function failedVerdict<Reason extends string>(tally: WriteTally<Reason>, counts: WriteCounts): WriteVerdict<Reason> {
  const attempted = tally.replicas.filter(({ state, mayHold }) => mayHold || state !== 'unreachable')
  const refusals = attempted.filter((entry) => entry.state === 'refused')
  const mayBeApplied = attempted.length > refusals.length
  invariant(
    mayBeApplied || counts.replied === 0,
    'a write that a replica has acknowledged is never reported as not applied',
  )
  const reasons = [...new Set(refusals.map(({ reason }) => reason))]
  return {
    state: 'failed',
    counts,
    outcome: mayBeApplied ? 'unknown' : 'not-applied',
    reason: !mayBeApplied && reasons.length === 1 ? (reasons[0] ?? null) : null,
    reasons,
  }
}

/**
 * Whether a failed write is worth waiting for: all replies so far are refusals, so the outstanding ones decide whether
 * the outcome is `not-applied`.
 */
export function mayProveNotApplied(tally: WriteTally): boolean {
  const states = tally.replicas.filter(({ state, mayHold }) => mayHold || state !== 'unreachable')
  return (
    !tally.closed &&
    states.some(({ state }) => state === 'refused') &&
    states.some(({ state }) => state === 'in-flight') &&
    states.every(({ state, mayHold }) => state === 'refused' || (state === 'in-flight' && !mayHold))
  )
}

/** The primary replicas that have not acknowledged the write, and for which no fallback holds a hint. */
export function primariesWithoutCopy(tally: WriteTally): string[] {
  return tally.params.primaries.filter(
    (primary) => entryOf(tally, primary)?.state !== 'acknowledged' && !isHintedFor(tally, primary),
  )
}

export function writeCounts(tally: WriteTally): WriteCounts {
  const { sloppy, required } = tally.params
  let primaries = 0
  let replied = 0
  let hinted = 0
  let durable = 0
  let durablePrimaries = 0
  for (const entry of tally.replicas) {
    if (entry.state !== 'acknowledged' && entry.state !== 'hinted') continue
    replied++
    if (entry.state === 'hinted') hinted++
    if (entry.durable) durable++
    if (entry.durable && entry.state === 'acknowledged') durablePrimaries++
    if (entry.state === 'acknowledged') primaries++
  }
  const fallbackCount = sloppy && hinted > 0 && primaries < required ? slotsOfHints(tally) : 0
  return {
    acknowledged: primaries + fallbackCount,
    primaries,
    fallbackCount,
    replied,
    hinted,
    durable,
    durablePrimaries,
  }
}

/** Counts the slots that only hints fill. A primary replica's own acknowledgement takes precedence over a hint. */
function slotsOfHints({ params, replicas }: WriteTally): number {
  const slots = new Set(replicas.map((entry) => (entry.state === 'hinted' ? entry.hintFor : null)))
  for (const entry of replicas) if (entry.state === 'acknowledged') slots.delete(entry.replica)
  slots.delete(null)
  invariant(slots.size <= params.primaries.length, 'hints fill at most one slot for each primary replica')
  return slots.size
}

function belongs<Reason extends string>(
  { primaries, fallbacks }: WriteParams,
  event: Exclude<WriteEvent<Reason>, { type: 'deadline' }>,
): boolean {
  switch (event.type) {
    case 'acknowledged':
      return primaries.includes(event.replica)
    case 'hinted':
      return fallbacks.includes(event.replica) && primaries.includes(event.hintFor)
    default:
      return primaries.includes(event.replica) || fallbacks.includes(event.replica)
  }
}

/**
 * Returns a replica's state after an event. An acknowledgement or a possible write is never forgotten, so late,
 * repeated and reordered replies are harmless.
 */
function next<Reason extends string>(
  before: ReplicaEntry<Reason> | undefined,
  event: Exclude<WriteEvent<Reason>, { type: 'deadline' }>,
): ReplicaEntry<Reason> {
  const { replica } = event
  const mayHold = before?.mayHold ?? false
  if (before?.state === 'hinted') return before
  if (before?.state === 'acknowledged') {
    const synced = event.type === 'acknowledged' && event.durable && !before.durable
    return synced ? { ...before, durable: true } : before
  }
  switch (event.type) {
    case 'sent':
      return { replica, mayHold, state: 'in-flight' }
    case 'acknowledged':
      return { replica, mayHold, state: 'acknowledged', durable: event.durable }
    case 'hinted':
      return { replica, mayHold, state: 'hinted', hintFor: event.hintFor, durable: event.durable }
    case 'failed':
      return { replica, mayHold: true, state: 'failed' }
    case 'refused':
      // An earlier attempt may have been applied, and this refusal does not undo it.
      if (mayHold) return { replica, mayHold, state: 'failed' }
      return { replica, mayHold, state: 'refused', reason: event.reason, absent: event.absent }
    case 'unreachable':
      if (mayHold) return { replica, mayHold, state: 'failed' }
      return before?.state === 'refused' ? before : { replica, mayHold, state: 'unreachable' }
  }
}

/** The number of further slots that replicas without a final reply could still fill. */
function stillPossible(tally: WriteTally): number {
  const { primaries, fallbacks, sloppy } = tally.params
  let byThemselves = 0
  let absent = 0
  for (const primary of primaries) {
    const entry = entryOf(tally, primary)
    if (entry?.state === 'acknowledged' || (sloppy && isHintedFor(tally, primary))) continue
    if (isOpen(entry)) byThemselves++
    else if (entry.state !== 'refused' || entry.absent) absent++
  }
  if (!sloppy || absent === 0) return byThemselves
  let openFallbacks = 0
  for (const fallback of fallbacks) if (isOpen(entryOf(tally, fallback))) openFallbacks++
  return byThemselves + Math.min(absent, openFallbacks)
}

function entryOf(tally: WriteTally, name: string): ReplicaEntry<string> | undefined {
  return tally.replicas[indexOf(tally, name)]
}

function isHintedFor(tally: WriteTally, primary: string): boolean {
  for (const entry of tally.replicas) if (entry.state === 'hinted' && entry.hintFor === primary) return true
  return false
}

function isOpen(
  entry: ReplicaEntry<string> | undefined,
): entry is undefined | (ReplicaEntry<string> & { readonly state: 'in-flight' }) {
  return entry === undefined || entry.state === 'in-flight'
}
