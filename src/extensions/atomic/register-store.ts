// How a `SerialBatch` reads and writes a key of an atomic bucket. The write is conditional, so it detects a change by
// another proposer.

import { type Cell, changedCell, GET, STAT, type Step, type StepResult } from '../key-commands/model/steps.ts'
import type { CommandReply } from './model/messages.ts'
import type { CellStore } from '../key-commands/serial-batch.ts'

/** `execute` runs one command. */
export function registerStore(
  execute: (steps: readonly Step[], deadlineAt: number) => Promise<CommandReply>,
): CellStore {
  return {
    async read(deadlineAt) {
      const reply = await execute([GET], deadlineAt)
      if (reply.verdict !== 'done') return { ...reply, mayApply: false }
      const { revision, content, version, writtenAtMs, expiresAtMs } = reply.results[0] as StepResult
      return changedCell(revision, content && { content, version, writtenAtMs, expiresAtMs }, writtenAtMs)
    },
    async write(base, next, isExact, deadlineAt) {
      const change = stepBetween(base, next)
      const guard: Step = { ...STAT, condition: 'revision', versions: [base.revision] }
      const reply = await execute(isExact ? [guard, change] : [change], deadlineAt)
      if (reply.results.at(-1)?.status !== 'unmet') return reply
      // Rewrite the register, so that it lists this node as a recent writer. The other primaries then see the key as
      // contended and forward their commands instead of proposing them.
      await execute([], deadlineAt)
      return 'conflict'
    },
  }
}

/** The step that turns `base` into the next cell, on the condition that the key is still in the state `base`. */
function stepBetween(base: Cell, { value }: Cell): Step {
  // An absent key may have no register, and then has no stable revision to compare.
  const condition = base.value === null ? 'absent' : 'revision'
  const versions = [base.revision]
  if (value === null) return { ...GET, op: 'clear', content: null, expiresAtMs: null, condition, versions }
  const { content, expiresAtMs } = value
  if (content === base.value?.content) return { ...GET, op: 'touch', content: null, expiresAtMs, condition, versions }
  return { ...GET, op: 'put', content, expiresAtMs, condition, versions }
}
