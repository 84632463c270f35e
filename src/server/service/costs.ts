// Estimates what an operation costs the cluster, to rank callers (`telemetry/callers.ts`) and to apply rates.
//
// A count of requests would hide the caller that lists a thousand values with each. So the unit is the read of one small
// value. Each listed key is another unit, and so is each 4 KiB, as in DynamoDB's capacity units.

import type { Content } from '../../core/causality/version.ts'
import type { Method, OutcomeOf } from '../../dynamo/coordinator/calls.ts'
import type { Page } from '../../dynamo/coordinator/operations.ts'
import { type Checked, mayWrite, type TransactOptions } from '../../extensions/atomic/model/operations.ts'
import type { Load } from '../../support/telemetry/callers.ts'
import type { Pass } from './allowance.ts'
import type { MethodDeps } from './methods.ts'
import type { BucketRequest } from './requests.ts'
import { BYTES_PER_UNIT, isLargeSize, type TokenRate } from './token-rate.ts'

/** A read takes a node about 40 µs. */
const UNITS_PER_SCRIPT_MS = 25
/** Every replica stores a write, and there are usually three. */
const WRITE_WEIGHT = 3

const READS: ReadonlySet<Method | 'changes'> = new Set(['get', 'leaseRead', 'list', 'changes'])

interface Part {
  readonly content?: Content | null | undefined
}

/** The options of any operation that say how much it does. */
interface Amounts extends Part {
  readonly bucket: string
  readonly times?: number
  readonly keys?: readonly string[]
  readonly steps?: readonly Part[]
  readonly ops?: readonly Part[]
}

/** Where the cost of a request goes. */
export interface Account {
  readonly load: Load
  readonly rate: TokenRate | undefined
  readonly pass: Pass | undefined
}

/** Counts a request as it arrives, with the bytes that it writes. Returns the account to which its outcome is added. */
export function countRequest(
  { node, access }: MethodDeps,
  method: Method | 'changes',
  { principal, caller }: BucketRequest,
  amounts: Amounts,
  items?: readonly Part[],
): Account {
  const { bucket, times, keys, steps, ops, content } = amounts
  const isRead = method === 'transact' ? !mayWrite(amounts as TransactOptions) : READS.has(method)
  const load = node.callers.loadOf(principal.name, caller?.address ?? null, bucket)
  const parts = items ?? steps ?? ops
  const operations = Math.max(1, times ?? 0, keys?.length ?? 0, parts?.length ?? 0)
  const bytes = parts === undefined ? (content?.bytes.length ?? 0) : bytesOf(parts)
  load.operations += operations
  load.bytes += bytes
  const cost = (operations + bytes / BYTES_PER_UNIT) * (isRead ? 1 : WRITE_WEIGHT)
  load.cost += cost
  const rate = access.rateOf(principal)
  rate?.charge(cost, principal.pass, isLargeSize(operations, bytes))
  if (rate !== undefined) rate.lastBucket = bucket
  return { load, rate, pass: principal.pass }
}

/** Counts the time for which a script has run, here or at its key's primary replica. */
export function countScriptTime(
  { node, access }: Pick<MethodDeps, 'node' | 'access'>,
  { principal, caller, bucket }: Pick<BucketRequest, 'principal' | 'caller' | 'bucket'>,
  elapsedMs: number,
): void {
  const cost = elapsedMs * UNITS_PER_SCRIPT_MS
  node.callers.loadOf(principal.name, caller?.address ?? null, bucket).cost += cost
  access.rateOf(principal)?.chargeScript(cost, principal.pass)
}

/** Counts what an operation has read. */
export function countOutcome(account: Account, outcome: OutcomeOf<Method> | Checked): void {
  if (outcome.type === 'found') countRead(account, 0, bytesOf(outcome.versions))
  else if (outcome.type === 'page') countPage(account, outcome)
  else if (outcome.type === 'updated') countRead(account, 0, outcome.body.length)
  else if (outcome.type === 'executed') countRead(account, 0, bytesOf(outcome.results))
  else if (outcome.type === 'committed') {
    countRead(account, 0, outcome.readBytes ?? 0)
    for (const result of outcome.results ?? []) countOutcome(account, result)
  }
}

/** Counts a page of a feed, for which each changed key was read. */
export function countChanges(account: Account, changes: readonly { readonly outcome: OutcomeOf<'get'> }[]): void {
  countRead(account, changes.length, 0)
  for (const { outcome } of changes) countOutcome(account, outcome)
}

function countRead({ load, rate, pass }: Account, units: number, bytes: number): void {
  const cost = units + bytes / BYTES_PER_UNIT
  load.bytes += bytes
  load.cost += cost
  rate?.charge(cost, pass, isLargeSize(units, bytes), true)
}

/** A page with folders costs the keys that were examined for it, which may be more than it has. */
function countPage(account: Account, page: Page): void {
  const { keys, examined = keys.length, counted = 0, found = [], agreed = [], exported } = page
  let bytes = 0
  for (const key of keys) bytes += key.length
  for (const { versions } of found) bytes += bytesOf(versions)
  const read = agreed.filter((one) => one?.type === 'found')
  for (const { versions } of read) bytes += bytesOf(versions)
  for (const line of exported?.lines ?? []) bytes += line?.text.length ?? 0
  countRead(account, examined + counted + found.length + read.length, bytes)
}

/** The size of the values that these parts carry. */
export function bytesOf(parts: readonly Part[] | undefined): number {
  if (parts === undefined) return 0
  let bytes = 0
  for (const { content } of parts) bytes += content?.bytes.length ?? 0
  return bytes
}
