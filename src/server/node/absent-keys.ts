// Answers `value-lost` for an absent key that damage may have taken (cluster/disks/loss-table.ts). The engines treat such
// a key as absent, so a miss is turned into the error afterwards. That is too late for a write that depends on the old
// value, which therefore reads its key first.
//
// That read need not be atomic with the write. A key that has had a value or a delete since the damage cannot seem lost
// again, because nothing is purged in a lost partition.

import { dependsOnValue, isReading } from '../../core/atomic/steps.ts'
import {
  type Call,
  coordinatorOf,
  isWrite,
  type Method,
  type OutcomeOf,
  type Run,
} from '../../dynamo/coordinator/calls.ts'
import type {
  Committed,
  Failure,
  GetOptions,
  KeyOperation,
  KeyOptions,
  NotFound,
  TransactOptions,
} from '../../dynamo/coordinator/operations.ts'
import type { Clock } from '../../support/ports/clock.ts'

type Outcome = OutcomeOf<Method>
type AnyCall = { [M in Method]: Call<M> }[Method]

export interface AbsentKeyDeps {
  readonly clock: Clock
  readonly losses: { readonly hasLostPartitions: boolean }
  /** See `LossTable.damagedAtMs`. */
  readonly damagedAtMs: (bucket: string, key: string) => number
  readonly isAtomic: (bucket: string) => boolean
  /** Whether an open loss of any cause affects the bucket. */
  readonly mayLackKeys: (bucket: string) => boolean
}

/** Passes the calls on to `run`, except for the writes that would build on a lost key. */
export function refusingLostKeys(deps: AbsentKeyDeps, run: Run): Run {
  return (calls) => {
    if (!deps.losses.hasLostPartitions) return run(calls)
    const unchecked: Call[] = []
    for (const call of calls) {
      const keys = keysNeededBy(deps, call as AnyCall).filter((key) => deps.damagedAtMs(call.options.bucket, key) > 0)
      if (keys.length === 0) unchecked.push(call)
      else runUnlessLost(deps, run, call, keys).catch((error: unknown) => call.reject(error))
    }
    if (unchecked.length > 0) run(unchecked)
  }
}

async function runUnlessLost(deps: AbsentKeyDeps, run: Run, call: Call, keys: readonly string[]): Promise<void> {
  const { bucket, r, timeoutMs, trace = null } = call.options as KeyOptions
  const deadlineAt = deps.clock.monotonic() + timeoutMs
  const leftMs = (): number => Math.max(1, Math.floor(deadlineAt - deps.clock.monotonic()))
  const reader = coordinatorOf(run)
  // One read at a time holds only one value in memory.
  for (const key of keys) {
    const read = await reader.get({ bucket, key, timeoutMs: leftMs(), trace, isFresh: true, ...(r && { r }) })
    const outcome = read.type === 'not-found' ? reviewMiss(deps, bucket, key, read) : read
    // A value that is unreadable on disk still has its version, so the engine decides.
    const isKnown = outcome.type === 'found' || outcome.type === 'not-found' || read.type === 'value-lost'
    if (!isKnown) return call.resolve(outcome)
  }
  const options = { ...call.options, timeoutMs: leftMs() }
  run([
    {
      method: call.method,
      options,
      resolve: (outcome) => call.resolve(outcome),
      reject: (error) => call.reject(error),
    },
  ])
}

/**
 * The keys on whose old values a write depends. Restores, imports and mirrors create a key with `If-None-Match: *`. Up to
 * release 0.6.0, they also answer `value-lost` with the context `latest`. Both requests must therefore be accepted.
 */
function keysNeededBy({ isAtomic }: AbsentKeyDeps, { method, options }: AnyCall): readonly string[] {
  switch (method) {
    case 'put':
      return options.precondition?.type === 'match' ? [options.key] : []
    case 'delete':
      return options.precondition ? [options.key] : []
    case 'touch':
      return [options.key]
    case 'increment':
    case 'update': {
      const mayBeRestore = options.precondition ? options.precondition.type === 'none' : options.trustsAbsence
      return mayBeRestore && !isAtomic(options.bucket) ? [] : [options.key]
    }
    case 'execute': {
      // WATCH and its guard use `strlen` only for the key's revision.
      const first = options.steps.find(({ op }) => op !== 'strlen')
      return first && dependsOnValue(first) ? [options.key] : []
    }
    case 'transact': {
      // A get reports the loss in its own result. After a key's first other operation, its state is known.
      const others = options.ops.filter(({ op, precondition }) => op !== 'get' || precondition)
      const byKey = Map.groupBy(others, ({ key }) => key)
      return [...byKey].filter(([, [first]]) => first && !isPlainWrite(first)).map(([key]) => key)
    }
    default:
      return []
  }
}

function isPlainWrite({ op, precondition }: KeyOperation): boolean {
  return (op === 'put' || op === 'delete') && precondition === undefined
}

/** Returns the outcome that the caller gets. `at` is the call's item to which the outcome belongs. */
export function reportPossibleLoss(deps: AbsentKeyDeps, call: Call, at: number, outcome: Outcome): Outcome {
  if (outcome.type === 'page' && deps.mayLackKeys(call.options.bucket)) return { ...outcome, mayLackKeys: true }
  if (!deps.losses.hasLostPartitions) return outcome
  if (outcome.type === 'committed') return inTransaction(deps, call.options as TransactOptions, outcome)
  if (outcome.type !== 'not-found' || isWrite(call)) return outcome
  const { bucket, key, trustsAbsence } = call.options as GetOptions
  return trustsAbsence ? outcome : reviewMiss(deps, bucket, call.items?.[at]?.key ?? key, outcome)
}

/** A transaction that only reads fails as a whole. One that has written must say so, and reports each key instead. */
function inTransaction(deps: AbsentKeyDeps, { bucket, ops }: TransactOptions, outcome: Committed): Outcome {
  if (outcome.results === null) return outcome
  const results = outcome.results.map((result, at) =>
    result.type === 'not-found' ? reviewMiss(deps, bucket, ops[at]?.key ?? '', result) : result,
  )
  const fails = ops.every(isReading) && results.some(({ type }) => type === 'value-lost')
  return fails ? possibleLoss(outcome) : { ...outcome, results }
}

/** A delete from before the damage proves nothing, because a later write may be lost. */
function reviewMiss({ damagedAtMs }: AbsentKeyDeps, bucket: string, key: string, miss: NotFound): NotFound | Failure {
  return (miss.removedAtMs ?? 0) < damagedAtMs(bucket, key) ? possibleLoss(miss) : miss
}

function possibleLoss({ receipt, explain }: Pick<NotFound, 'receipt' | 'explain'>): Failure {
  return { type: 'value-lost', isAbsent: true, receipt, ...(explain && { explain }) }
}
