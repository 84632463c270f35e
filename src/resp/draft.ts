// A copy of one key, on which commands run synchronously. `atomic/serial-batch.ts` stores the outcome.

import { applyStep, type Cell, GET, type Step, type StepResult } from '../core/atomic/steps.ts'
import type { Content } from '../core/causality/version.ts'
import type { Context, KeyCommand } from './commands/command.ts'
import type { Words } from './parser.ts'
import { attempt, type Reply, ReplyError } from './reply.ts'

export class Draft implements Context {
  cell: Cell
  /** Time stands still, as in a Redis script. */
  readonly node: Context['node']
  readonly limits: Context['limits']

  constructor(cell: Cell, nowMs: number, valueBytesMax: number) {
    this.cell = cell
    this.node = { nowMs: () => nowMs }
    this.limits = { valueBytesMax }
  }

  /** Runs a command whose keys must all be this draft's key. */
  run(command: KeyCommand, words: Words): Reply {
    return attempt(() => {
      if (command.change) return command.change(words, this)
      const { operations, reply } = command.plan(words, this)
      return reply(operations.flatMap(({ steps }) => steps.map((step) => this.apply(step))))
    })
  }

  apply(step: Step): StepResult {
    const limited = step.op === 'append' ? { ...step, by: BigInt(this.limits.valueBytesMax) } : step
    const { cell, result } = applyStep(this.cell, limited, this.node.nowMs())
    this.cell = cell
    return result
  }

  /** Sets the value and keeps the expiry. */
  replace(content: Content): void {
    const { valueBytesMax } = this.limits
    if (content.bytes.length > valueBytesMax)
      throw new ReplyError(
        `ERR a value has at most ${valueBytesMax} bytes, and this one would have ${content.bytes.length}`,
      )
    this.apply({ ...GET, op: 'replace', content })
  }
}
