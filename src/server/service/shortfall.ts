// Says why a request lacks replicas or members, in the same words for all front ends and routes.
//
// Invariant: an error never says that as many replicas counted as were required.

import {
  conditionOfAnswer,
  countUp,
  type MemberInCondition,
  type ReplicaCondition,
} from '../../core/quorum/replica-condition.ts'
import type { Diagnosis, ListingShortfall, QuorumNotMet, ReadPurpose } from '../../dynamo/coordinator/operations.ts'

export const LOCKED = 'another transaction held a key for too long, or lacks a quorum to finish'

const PURPOSES: Readonly<Record<ReadPurpose, string>> = {
  overwrite: 'the write first reads the key, to find the values that it overwrites',
  delete: 'the delete first reads the key, to find the values that it removes',
  condition: 'the write first reads the key, to check its condition',
  retry: 'the write first reads the key, to find its earlier attempt',
  change: 'the write first reads the value that it changes',
}

/** The words for each condition of a replica, in the singular and the plural. */
const CONDITIONS: Readonly<Record<Exclude<ReplicaCondition, 'up'>, readonly [string, string]>> = {
  unreachable: ['is unreachable', 'are unreachable'],
  silent: ['did not answer', 'did not answer'],
  rebuilding: ['is still rebuilding its data', 'are still rebuilding their data'],
  'not-serving': [
    'is starting, stopping, rebuilding or unable to write its files',
    'are starting, stopping, rebuilding or unable to write their files',
  ],
  full: ['is full', 'are full'],
  unsettled: [
    'has not finished a change of the bucket or the members',
    'have not finished a change of the bucket or the members',
  ],
}

const ALL = new Intl.ListFormat('en-GB', { type: 'conjunction' })
const ANY = new Intl.ListFormat('en-GB', { type: 'disjunction' })

/**
 * The number of answers to report. Enough replicas can answer without forming a quorum: the acceptors of an atomic key
 * may hold different proposals, and during a membership change both the old and the new primary replicas need one.
 */
export function countedAnswers(failure: QuorumNotMet | ListingShortfall): number {
  const isLocked = 'isLocked' in failure && failure.isLocked
  return isLocked ? 0 : Math.min(failure.acknowledged, Math.max(0, failure.required - 1))
}

/** The failure's diagnosis, or else what its answers show, as in a change feed. */
export function diagnosisOf(failure: QuorumNotMet | ListingShortfall): Diagnosis {
  if (failure.diagnosis !== undefined) return failure.diagnosis
  const primaries = failure.replicas.map(({ node, answer }) => ({ node, condition: conditionOfAnswer(answer) }))
  return {
    step: 'operation' in failure ? failure.operation : 'read',
    readsFor: null,
    required: failure.required,
    primaries,
    usable: countUp(primaries),
    hasTimedOut: false,
    lower: 'fixed',
    takesIdempotencyKey: false,
  }
}

/** Which step failed, and what is wrong with each primary replica. The count is given only if it is the cause. */
export function causeOf({ step, readsFor, required, primaries, usable, hasTimedOut }: Diagnosis): string {
  const subject = readsFor === null ? `the ${step}` : `${PURPOSES[readsFor]}. That read`
  const needs = `${subject} needs ${required} of ${primaries.length} primary replicas`
  const faults = faultsOf(primaries, hasTimedOut)
  if (usable >= required)
    return faults === ''
      ? `${needs}, but they did not agree, as can happen under contention or during a membership change`
      : `${needs}, and this attempt did not get them: ${faults}`
  const available = countUp(primaries)
  const standIns = usable - available
  const fallbacks =
    standIns > 0 ? `, with only ${standIns} ${standIns === 1 ? 'fallback' : 'fallbacks'} to stand in` : ''
  return `${needs}, and ${available} ${available === 1 ? 'is' : 'are'} available${fallbacks}${faults && `: ${faults}`}`
}

/** What is wrong with each member that is not up. */
export function faultsOf(members: readonly MemberInCondition[], hasTimedOut = false): string {
  const clauses: string[] = []
  for (const [condition, alike] of Map.groupBy(members, (member) => member.condition)) {
    if (condition === 'up') continue
    const when = condition === 'silent' && hasTimedOut ? ' within the timeout' : ''
    clauses.push(`${ALL.format(namesOf(alike))} ${CONDITIONS[condition][alike.length === 1 ? 0 : 1]}${when}`)
  }
  return clauses.join(', and ')
}

/**
 * Says that `count` of the members that are not up are back. While one is down, it leaves out those that may be
 * rebuilding, because a rebuild cannot end without the others.
 */
export function areBack(members: readonly MemberInCondition[], count = Infinity): string {
  const isAnyDown = members.some(({ condition }) => condition === 'unreachable' || condition === 'silent')
  const notAwaited: readonly ReplicaCondition[] = isAnyDown ? ['up', 'rebuilding', 'not-serving'] : ['up']
  const names = namesOf(members.filter(({ condition }) => !notAwaited.includes(condition)))
  if (count === 1 || names.length === 1) return `${ANY.format(names)} is back`
  return `${count < names.length ? `${count} of ` : ''}${ALL.format(names)} are back`
}

/** The members that a request on buckets or members lacks. Those that are not `rebuilding` are unreachable. */
export interface MissingMembers {
  readonly members: readonly string[]
  readonly rebuilding?: readonly string[]
}

export function conditionsOf({ members, rebuilding = [] }: MissingMembers): MemberInCondition[] {
  return members.map((node) => ({ node, condition: rebuilding.includes(node) ? 'rebuilding' : 'unreachable' }))
}

/** `need` says what the request needs, and `fate` what became of it. */
export function whyMembersMissing(need: string, missing: MissingMembers, fate = ''): string {
  const members = conditionsOf(missing)
  return `${need}, but ${faultsOf(members)}${fate}. Repeat the request when ${areBack(members)}`
}

function namesOf(members: readonly MemberInCondition[]): string[] {
  return members.map(({ node }) => node).sort()
}
