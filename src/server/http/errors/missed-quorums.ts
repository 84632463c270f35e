// Builds the error message for a missed quorum from its diagnosis: which step failed, what is wrong with each primary
// replica, what became of the write, and what would work now.
//
// Invariant: the advice names an option in the place where it takes effect for the request that failed.

import type { IncomingHttpHeaders } from 'node:http'
import { conditionOfAnswer, type ReplicaCondition } from '../../../core/quorum/replica-condition.ts'
import type {
  Diagnosis,
  ListingShortfall,
  LowerQuorums,
  QuorumNotMet,
  ReadPurpose,
  StorageFull,
} from '../../../dynamo/coordinator/operations.ts'
import { LOCKED } from '../../service/shortfall.ts'

/** Where the failed request has its options. */
export interface Sent {
  readonly headers?: IncomingHttpHeaders
  readonly query?: Readonly<Record<string, unknown>>
  /** Set for an operation of a batch, whose fields override the batch's headers and query. */
  readonly isOperation?: true
}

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

const SALVAGE = 'With ?salvage=true it lists what the reachable replicas hold, but may omit keys or show deleted ones'

const ALL = new Intl.ListFormat('en-GB', { type: 'conjunction' })
const ANY = new Intl.ListFormat('en-GB', { type: 'disjunction' })

export function whyQuorumNotMet(failure: QuorumNotMet, sent: Sent): string {
  const diagnosis = failure.diagnosis ?? diagnosisOfAnswers(failure)
  const fate = diagnosis.step === 'write' || diagnosis.readsFor !== null ? fateOf(failure, sent) : ''
  if (failure.isLocked) return `${LOCKED}${fate}. Repeat the request`
  return `${causeOf(diagnosis)}${fate}. ${wayOut(diagnosis, sent)}`
}

export function whyListingFailed(failure: ListingShortfall, sent: Sent, maySalvage: boolean): string {
  const diagnosis = failure.diagnosis ?? diagnosisOfAnswers({ ...failure, operation: 'read' })
  const detail = `for some keys of the listing, ${causeOf(diagnosis)}. ${wayOut(diagnosis, sent)}`
  const isStuck = typeof diagnosis.lower === 'string' && diagnosis.usable < diagnosis.required
  return isStuck && maySalvage ? `${detail}. ${SALVAGE}` : detail
}

export function whyStorageFull(failure: StorageFull, sent: Sent): string {
  const { diagnosis } = failure
  const faults = diagnosis === undefined ? '' : faultsOf(diagnosis)
  const cause = `too few replicas have capacity for this write${faults && `: ${faults}`}${fateOf(failure, sent)}`
  const room =
    'A full replica still serves reads and deletes, so make room by deleting keys, or give it more memory or disk'
  return typeof diagnosis?.lower === 'object' ? `${cause}. ${room}. ${wayOut(diagnosis, sent)}` : `${cause}. ${room}`
}

function fateOf({ outcome, diagnosis }: QuorumNotMet | StorageFull, { isOperation }: Sent): string {
  if (outcome === 'not-applied') return '; nothing was written'
  const key = isOperation ? 'idempotencyKey' : 'Idempotency-Key'
  const unless = diagnosis?.takesIdempotencyKey ? ` unless both attempts have the same ${key}` : ''
  return `; the write may surface later, so a retry may apply it twice${unless}`
}

/**
 * Marks the outcome's quorum as fixed, so that its message does not advise a lower one. Use it for routes whose reads
 * do not take their quorum from the request.
 */
export function withFixedQuorum<Outcome extends { readonly type: string; readonly diagnosis?: Diagnosis | undefined }>(
  outcome: Outcome,
): Outcome {
  return outcome.diagnosis === undefined ? outcome : { ...outcome, diagnosis: { ...outcome.diagnosis, lower: 'fixed' } }
}

/** The diagnosis of a failure of which only the answers are known, as in a change feed. */
function diagnosisOfAnswers({
  operation,
  required,
  replicas,
}: Pick<QuorumNotMet, 'operation' | 'required' | 'replicas'>): Diagnosis {
  const primaries = replicas.map(({ node, answer }) => ({ node, condition: conditionOfAnswer(answer) }))
  const usable = primaries.filter(({ condition }) => condition === 'up').length
  return {
    step: operation,
    readsFor: null,
    required,
    primaries,
    usable,
    hasTimedOut: false,
    lower: 'fixed',
    takesIdempotencyKey: false,
  }
}

function causeOf(diagnosis: Diagnosis): string {
  const { step, readsFor, required, primaries, usable } = diagnosis
  const subject = readsFor === null ? `the ${step}` : `${PURPOSES[readsFor]}. That read`
  const reachable = primaries.filter(({ condition }) => condition !== 'unreachable' && condition !== 'silent').length
  const counts = `${subject} needs ${required} of ${primaries.length} primary replicas, and ${reachable} ${reachable === 1 ? 'is' : 'are'} reachable`
  const faults = faultsOf(diagnosis)
  const standIns = step === 'write' ? usable - reachable : 0
  const fallbacks =
    standIns > 0 ? `, with only ${standIns} ${standIns === 1 ? 'fallback' : 'fallbacks'} to stand in` : ''
  if (faults !== '') return `${counts}${usable < required ? fallbacks : ''}: ${faults}`
  return usable >= required
    ? `${counts}, but they did not agree, as can happen under contention or during a membership change`
    : counts
}

function faultsOf({ primaries, hasTimedOut }: Diagnosis): string {
  const clauses: string[] = []
  for (const [condition, replicas] of Map.groupBy(primaries, (replica) => replica.condition)) {
    if (condition === 'up') continue
    const names = ALL.format(namesOf(replicas))
    const when = condition === 'silent' && hasTimedOut ? ' within the timeout' : ''
    clauses.push(`${names} ${CONDITIONS[condition][replicas.length === 1 ? 0 : 1]}${when}`)
  }
  return clauses.join(', and ')
}

function wayOut({ step, readsFor, required, primaries, usable, lower, hasTimedOut }: Diagnosis, sent: Sent): string {
  const maybeSlow = hasTimedOut && primaries.some(({ condition }) => condition === 'silent')
  const patience = maybeSlow ? 'A replica that is only slow needs a longer timeout. ' : ''
  if (typeof lower === 'object') return patience + withLowerQuorum(lower, step === 'write' || readsFor !== null, sent)
  const absent = namesOf(primaries.filter(({ condition }) => condition !== 'up'))
  if (usable >= required || absent.length === 0) return 'Enough replicas are up, so repeat the request'
  // With one replica back, the next answer can offer a lower quorum.
  const missing = lower === 'fixed' ? Math.min(required - usable, absent.length) : 1
  const why = lower === 'fixed' ? 'Its quorum cannot be lowered' : 'No lower quorum would help'
  return `${patience}${why}, so the request cannot succeed until ${someOf(absent, missing)} back`
}

function namesOf(replicas: Diagnosis['primaries']): string[] {
  return replicas.map(({ node }) => node).sort()
}

function someOf(members: readonly string[], count: number): string {
  if (count === 1) return `${ANY.format(members)} is`
  return count === members.length ? `${ALL.format(members)} are` : `${count} of ${ALL.format(members)} are`
}

function withLowerQuorum(lower: LowerQuorums, isWrite: boolean, sent: Sent): string {
  const { r, w, isReadStrict } = lower
  const prices: string[] = []
  if (r !== undefined && !isReadStrict)
    prices.push(isWrite ? 'it may overlook a newer value on the other replicas' : 'the answer may be out of date')
  if (w !== undefined)
    prices.push(`only ${w === 1 ? 'one node' : `${w} nodes`} may hold the write until the others are back`)
  const advice = `It would work now with ${asOptions(lower, sent)}`
  return prices.length === 0 ? advice : `${advice}, but then ${prices.join(', and ')}`
}

/** A header and a query parameter must agree, so a request that has both is told to change both. */
function asOptions(lower: LowerQuorums, { headers = {}, query = {}, isOperation }: Sent): string {
  const names = (['r', 'w'] as const).filter((name) => lower[name] !== undefined)
  if (isOperation) return `${names.map((name) => `"${name}": ${lower[name]}`).join(' and ')} in the operation`
  const parameters = names.filter((name) => query[name] !== undefined).map((name) => `${name}=${lower[name]}`)
  const lines = names
    .filter((name) => query[name] === undefined || headers[`quorate-${name}`] !== undefined)
    .map((name) => `Quorate-${name.toUpperCase()}: ${lower[name]}`)
  const forms: string[] = []
  if (parameters.length > 0) forms.push(`?${parameters.join('&')}`)
  if (lines.length > 0) forms.push(`the ${lines.length === 1 ? 'header' : 'headers'} ${lines.join(' and ')}`)
  return forms.join(' and ')
}
