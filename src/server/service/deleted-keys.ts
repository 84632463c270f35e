// Tells how many keys an operation has deleted, for the audit log. A key counts only if it had a value. An operation
// whose outcome is unknown may have been applied, so it counts with every key that it would delete.

import type { Method, OptionsOf, OutcomeOf } from '../../dynamo/coordinator/calls.ts'
import type { KeyOperation, TransactionProgram } from '../../extensions/atomic/model/operations.ts'
import type { Step, StepResult } from '../../extensions/key-commands/model/steps.ts'
import type { NodeApi } from '../node/node.ts'

/** The options of any operation that say what it may delete. */
interface Deleting {
  readonly steps?: readonly Step[]
  readonly ops?: readonly KeyOperation[]
  readonly program?: (TransactionProgram & { readonly deleted?: number }) | undefined
}

export function keysDeletedBy(
  method: Method,
  options: OptionsOf<Method> & Deleting,
  outcome: OutcomeOf<Method>,
  node: Pick<NodeApi, 'nowMs'>,
): number {
  if (method !== 'delete' && method !== 'execute' && method !== 'transact') return 0
  const { steps, ops = [], program } = options
  if (outcome.type === 'deleted') return Number(hasDeletedValue(outcome))
  if (outcome.type === 'executed') return Number(outcome.results.some((result) => endsValue(result, node)))
  if (outcome.type === 'committed') return program?.deleted ?? outcome.results?.filter(hasDeletedValue).length ?? 0
  if (!('outcome' in outcome) || outcome.outcome !== 'unknown') return 0
  if (method === 'delete') return 1
  if (steps !== undefined) return Number(steps.some(isDelete))
  return program?.deleted ?? ops.filter(isDelete).length
}

/** Whether this is the result of a delete that found a value. */
export function hasDeletedValue(result: {
  readonly type: string
  readonly receipt?: { readonly superseded?: number } | undefined
}): boolean {
  return result.type === 'deleted' && result.receipt?.superseded !== 0
}

/** Wraps a program so that `deleted` is the number of keys that its last run has deleted. */
export function countingDeletions(program: TransactionProgram): TransactionProgram & { readonly deleted: number } {
  const run: TransactionProgram = async (before, nowMs) => {
    const changes = await program(before, nowMs)
    counting.deleted = 0
    for (const [key, { value }] of changes) {
      const isGone = value === null || (value.expiresAtMs ?? Infinity) <= nowMs
      if (isGone && before.get(key)?.value) counting.deleted++
    }
    return changes
  }
  const counting = Object.assign(run, { deleted: 0 })
  return counting
}

/** A step also deletes its key if it sets an expiry that has passed. */
function endsValue({ status, existed, version, expiresAtMs }: StepResult, node: Pick<NodeApi, 'nowMs'>): boolean {
  return status === 'done' && existed && (version === 0 || (expiresAtMs !== null && expiresAtMs <= node.nowMs()))
}

function isDelete({ op }: Step | KeyOperation): boolean {
  return op === 'delete'
}
