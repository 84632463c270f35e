// Runs the operations of a plan. Those of a command with few keys enter their queues at once, which orders them among
// the connection's other commands. A command with more keys runs in groups, so it needs the connection to itself.

import type { Execution, Plan, Shared } from './commands/command.ts'
import { PartlyApplied, REPLY_TOO_LARGE, UnknownOutcome } from './failures.ts'
import { isRead, type Result } from './key-operation.ts'
import type { KeyOperation } from './key-queues.ts'
import { GROUP_KEYS_MAX, WINDOW_BYTES } from './limits.ts'
import { asReply, type Reply } from './reply.ts'

/** A command that does not answer at once. */
export interface Job {
  /** Its share of `WINDOW_OPERATIONS` and of `WINDOW_BYTES`, while it runs. */
  readonly operations: number
  readonly reservedBytes: number
  /** Whether no other command of the connection may run at the same time. */
  readonly isExclusive: boolean
  /** Rejects instead of throwing. */
  readonly run: (execution: Execution) => Promise<Reply>
}

export function exclusiveJob(run: Job['run']): Job {
  return { operations: 1, reservedBytes: 0, isExclusive: true, run: async (execution) => run(execution) }
}

export function groupSizeOf({ limits }: Shared): number {
  return Math.min(GROUP_KEYS_MAX, Math.ceil(WINDOW_BYTES / limits.valueBytesMax))
}

export function jobOf({ operations, reply }: Plan, shared: Shared): Job {
  const only = operations.length === 1 ? operations[0] : undefined
  const run: Job['run'] = only
    ? ({ queues, target, hold }) => queues.submit(target, only).then((results) => reply(kept(only, results, hold)))
    : async (execution) => reply(await runOperations(operations, execution))
  if (operations.length > groupSizeOf(shared)) return exclusiveJob(run)
  let gets = 0
  for (const { steps } of operations) for (const { op } of steps) if (op === 'get') gets++
  return { operations: operations.length, reservedBytes: gets * shared.limits.valueBytesMax, isExclusive: false, run }
}

/** Resolves with the results of all steps in order. After a failure, no further group starts. */
export async function runOperations(
  operations: readonly KeyOperation[],
  execution: Execution,
): Promise<readonly Result[]> {
  const { queues, target, shared, hold } = execution
  const results: Result[] = []
  const size = groupSizeOf(shared)
  for (let start = 0; start < operations.length; start += size) {
    const group = operations.slice(start, start + size)
    const outcomes = await Promise.allSettled(group.map((operation) => queues.submit(target, operation)))
    const errors = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [asReply(outcome.reason)] : []))
    const error = errors.find((one) => one instanceof UnknownOutcome) ?? errors[0]
    const isWrite = group.some(({ steps }) => !steps.every(isRead))
    if (error !== undefined)
      throw isWrite && (start > 0 || errors.length < group.length) ? new PartlyApplied(error) : error
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') continue
      for (const result of kept(group[at] as KeyOperation, outcome.value, hold, isWrite)) results.push(result)
    }
  }
  return results
}

/** Charges the values in `results` to the connection. Throws if the reply becomes too large. */
function kept(
  { steps }: KeyOperation,
  results: readonly Result[],
  hold: Execution['hold'],
  isWrite: boolean = !steps.every(isRead),
): readonly Result[] {
  return results.map((result, at) => {
    if (result.content === null) return result
    // A shared read also brings the value to steps that only measure it, and they must not keep it alive.
    if (steps[at]?.op !== 'get') return { ...result, content: null }
    if (!hold(result.content.bytes.length)) throw isWrite ? new PartlyApplied(REPLY_TOO_LARGE) : REPLY_TOO_LARGE
    return result
  })
}
