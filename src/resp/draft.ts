// A copy of one key, on which commands run synchronously. `atomic/serial-batch.ts` stores the outcome.

import { applyStep, type Cell, GET, type Step, type StepResult } from '../core/atomic/steps.ts'
import type { Content } from '../core/causality/version.ts'
import { ValueTooLarge } from './reply.ts'

export class Draft {
  cell: Cell
  /** Time stands still, as in a Redis script. */
  readonly node: { nowMs(): number }
  readonly limits: { readonly valueBytesMax: number }
  readonly random: () => number

  constructor(cell: Cell, nowMs: number, valueBytesMax: number, random: () => number) {
    this.cell = cell
    this.node = { nowMs: () => nowMs }
    this.limits = { valueBytesMax }
    this.random = random
  }

  apply(step: Step): StepResult {
    const limited = step.op === 'append' ? { ...step, by: BigInt(this.limits.valueBytesMax) } : step
    const { cell, result } = applyStep(this.cell, limited, this.node.nowMs())
    this.cell = cell
    return result
  }

  /** Sets the value and keeps the expiry. */
  replace(content: Content): void {
    this.requireRoom(content.bytes.length)
    this.apply({ ...GET, op: 'replace', content })
  }

  /** Throws if a value of this size is too large. */
  requireRoom(bytes: number): void {
    const { valueBytesMax } = this.limits
    if (bytes > valueBytesMax)
      throw new ValueTooLarge(
        `ERR a value has at most ${valueBytesMax} bytes, and this one would have ${bytes} or more`,
      )
  }
}
