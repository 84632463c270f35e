// Turns "not found" into an error for a key that may have been lost (cluster/disks/loss-table.ts). It changes only what
// a caller is told, so the engines treat such a key as absent, and writes and restores go on working.

import { isReading, type StepResult } from '../../core/atomic/steps.ts'
import type { Call, Method, OutcomeOf } from '../../dynamo/coordinator/calls.ts'
import type {
  Committed,
  DeleteOptions,
  ExecuteOptions,
  Failure,
  GetOptions,
  NotFound,
  TransactOptions,
} from '../../dynamo/coordinator/operations.ts'
import type { Executed } from '../../extensions/atomic/atomic-coordinator.ts'

type Outcome = OutcomeOf<Method>
type MayBeLost = (key: string) => boolean

/** `at` is the call's item to which the outcome belongs. */
export function reportPossibleLoss(call: Call, at: number, outcome: Outcome, mayBeLost: MayBeLost): Outcome {
  switch (outcome.type) {
    case 'not-found': {
      const { key, trustsAbsence } = call.options as GetOptions
      return !trustsAbsence && mayBeLost(call.items?.[at]?.key ?? key) ? possibleLoss(outcome) : outcome
    }
    case 'deleted': {
      // A delete that has stored nothing would not keep the key from returning with its files.
      const { key } = call.options as DeleteOptions
      return outcome.version === null && outcome.context === null && mayBeLost(call.items?.[at]?.key ?? key)
        ? possibleLoss(outcome)
        : outcome
    }
    case 'executed': {
      const { key, steps } = call.options as ExecuteOptions
      const isMiss =
        steps.some(({ op }) => op === 'get' || op === 'touch' || op === 'delete') && outcome.results.every(staysAbsent)
      return isMiss && mayBeLost(key) ? possibleLoss((outcome as Executed).diagnostics) : outcome
    }
    case 'aborted': {
      const { key = '' } = (call.options as TransactOptions).ops[outcome.index] ?? {}
      return outcome.failure.type === 'not-found' && mayBeLost(key) ? possibleLoss(outcome) : outcome
    }
    case 'committed':
      return inTransaction(call.options as TransactOptions, outcome, mayBeLost)
    default:
      return outcome
  }
}

/** A transaction that only reads fails as a whole. One that has written must say so, and reports each key instead. */
function inTransaction({ ops }: TransactOptions, outcome: Committed, mayBeLost: MayBeLost): Outcome {
  if (outcome.results === null) return outcome
  const results = outcome.results.map((result, at) =>
    result.type === 'not-found' && mayBeLost(ops[at]?.key ?? '') ? possibleLoss(result) : result,
  )
  const fails = ops.every(isReading) && results.some(({ type }) => type === 'value-lost')
  return fails ? possibleLoss(outcome) : { ...outcome, results }
}

function staysAbsent({ existed, version }: StepResult): boolean {
  return !existed && version === 0
}

function possibleLoss({ receipt, explain }: Pick<NotFound, 'receipt' | 'explain'>): Failure {
  return { type: 'value-lost', isAbsent: true, receipt, ...(explain && { explain }) }
}
