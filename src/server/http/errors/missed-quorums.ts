// Builds the error message for a missed quorum: its cause (`service/shortfall.ts`), what became of the write, and what
// would work now.
//
// Invariant: the advice names an option in the place where it takes effect for the request that failed.

import type { IncomingHttpHeaders } from 'node:http'
import type {
  Diagnosis,
  ListingShortfall,
  LowerQuorums,
  QuorumNotMet,
  StorageFull,
} from '../../../dynamo/coordinator/operations.ts'
import { areBack, causeOf, diagnosisOf, faultsOf, LOCKED } from '../../service/shortfall.ts'

/** Where the failed request has its options. */
export interface Sent {
  readonly headers?: IncomingHttpHeaders
  readonly query?: Readonly<Record<string, unknown>>
  /** Set for an operation of a batch, whose fields override the batch's headers and query. */
  readonly isOperation?: true
  /** Whether it has an R or W on a route where these can only raise the quorums. */
  readonly raisesQuorums?: boolean
}

const SALVAGE = 'With ?salvage=true it lists what the reachable replicas hold, but may omit keys or show deleted ones'

export function whyQuorumNotMet(failure: QuorumNotMet, sent: Sent): string {
  const diagnosis = diagnosisOf(failure)
  const fate = diagnosis.step === 'write' || diagnosis.readsFor !== null ? fateOf(failure, sent) : ''
  if (failure.isLocked) return `${LOCKED}${fate}. Repeat the request`
  return `${causeOf(diagnosis)}${fate}. ${wayOut(diagnosis, sent)}`
}

export function whyListingFailed(failure: ListingShortfall, sent: Sent, maySalvage: boolean): string {
  const diagnosis = diagnosisOf(failure)
  const detail = `for some keys of the listing, ${causeOf(diagnosis)}. ${wayOut(diagnosis, sent)}`
  const isStuck = typeof diagnosis.lower === 'string' && diagnosis.usable < diagnosis.required
  return isStuck && maySalvage ? `${detail}. ${SALVAGE}` : detail
}

export function whyStorageFull(failure: StorageFull, sent: Sent): string {
  const { diagnosis } = failure
  const faults = diagnosis === undefined ? '' : faultsOf(diagnosis.primaries, diagnosis.hasTimedOut)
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

function wayOut({ step, readsFor, required, primaries, usable, lower, hasTimedOut }: Diagnosis, sent: Sent): string {
  const maybeSlow = hasTimedOut && primaries.some(({ condition }) => condition === 'silent')
  const patience = maybeSlow ? 'A replica that is only slow needs a longer timeout. ' : ''
  if (typeof lower === 'object') return patience + withLowerQuorum(lower, step === 'write' || readsFor !== null, sent)
  const isAnyMissing = primaries.some(({ condition }) => condition !== 'up')
  if (usable >= required || !isAnyMissing) return 'Enough replicas are up, so repeat the request'
  // With one replica back, the next answer can offer a lower quorum.
  const missing = lower === 'fixed' ? required - usable : 1
  if (sent.raisesQuorums)
    return `${patience}With its own r or w, the request cannot succeed until ${areBack(primaries, missing)}. Leave them out to use the lowest quorums that are safe`
  const why = lower === 'fixed' ? 'Its quorum cannot be lowered' : 'No lower quorum would help'
  return `${patience}${why}, so the request cannot succeed until ${areBack(primaries, missing)}`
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
