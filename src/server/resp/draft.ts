// A *draft* is a copy of a key, on which commands run synchronously. `key-commands/serial-batch.ts` or a transaction
// stores the outcome.

import {
  applyStep,
  type Cell,
  type Cells,
  dependsOnValue,
  GET,
  type Step,
  type StepResult,
  withTombstone,
} from '../../extensions/key-commands/model/steps.ts'
import type { Content } from '../../core/causality/version.ts'
import type { NodeApi } from '../node/node.ts'
import { POSSIBLY_LOST } from './failures.ts'
import type { RespLimits } from './limits.ts'
import { ValueTooLarge } from './reply.ts'

/** All that a key command may depend on. It is minimal, because the command may run on another node. */
export interface Context {
  readonly node: Pick<NodeApi, 'nowMs'>
  readonly limits: Pick<RespLimits, 'valueBytesMax'>
  /** Returns a number from 0 up to, but not including, 1. */
  readonly random: () => number
}

export class Draft {
  cell: Cell
  /** Its clock stands still, as in a Redis script. */
  readonly context: Context
  /** See `NodeApi.damagedAtMs`. */
  readonly #damagedAtMs: number

  constructor(cell: Cell, context: Context, damagedAtMs: number) {
    this.cell = cell
    this.context = context
    this.#damagedAtMs = damagedAtMs
  }

  /** Throws if the step needs the value of an absent key that damage may have taken. */
  apply(step: Step): StepResult {
    const { limits, node } = this.context
    const mayBeLost = this.cell.value === null && (this.cell.removedAtMs ?? 0) < this.#damagedAtMs
    if (mayBeLost && dependsOnValue(step)) throw POSSIBLY_LOST
    const limited = step.op === 'append' ? { ...step, by: BigInt(limits.valueBytesMax) } : step
    const { cell, result } = applyStep(this.cell, mayBeLost ? withTombstone(limited) : limited, node.nowMs())
    this.cell = cell
    return result
  }

  /** Sets the value and keeps the expiry. Throws if the value is too large. */
  replace(content: Content): void {
    const { valueBytesMax } = this.context.limits
    const bytes = content.bytes.length
    if (bytes > valueBytesMax)
      throw new ValueTooLarge(
        `ERR a value has at most ${valueBytesMax} bytes, and this one would have ${bytes} or more`,
      )
    this.apply({ ...GET, op: 'replace', content })
  }
}

const ABSENT: Cell = { revision: 0, value: null }

/**
 * The copies of the keys that one command uses. A key whose state is not given counts as absent, so that one run of a
 * script reveals as many of its keys as possible. The caller discards the outcome of a run that used such a key
 * (`lacksKey`).
 */
export class Drafts {
  /**
   * Whether a write has failed because its key may be lost. The other writes of its script or transaction are then
   * discarded.
   */
  hasRefusedWrite = false
  readonly context: Context
  readonly #cells: Cells
  readonly #damagedAtMs: ((key: string) => number) | undefined
  readonly #drafts = new Map<string, Draft>()

  constructor(cells: Cells, context: Context, damagedAtMs?: (key: string) => number) {
    this.#cells = cells
    this.context = context
    this.#damagedAtMs = damagedAtMs
  }

  get size(): number {
    return this.#drafts.size
  }

  /** In the order of their first use. */
  get keys(): string[] {
    return [...this.#drafts.keys()]
  }

  get lacksKey(): boolean {
    return this.keys.some((key) => !this.#cells.has(key))
  }

  get changes(): Cells {
    const changes = new Map<string, Cell>()
    for (const [key, { cell }] of this.#drafts) if (cell !== this.#cellOf(key)) changes.set(key, cell)
    return changes
  }

  of(key: string): Draft {
    let draft = this.#drafts.get(key)
    if (draft === undefined) {
      const damagedAtMs = this.#cells.has(key) ? (this.#damagedAtMs?.(key) ?? 0) : 0
      draft = new Draft(this.#cellOf(key), this.context, damagedAtMs)
      this.#drafts.set(key, draft)
    }
    return draft
  }

  discardChanges(): void {
    for (const [key, draft] of this.#drafts) draft.cell = this.#cellOf(key)
  }

  #cellOf(key: string): Cell {
    return this.#cells.get(key) ?? ABSENT
  }
}

/**
 * The size of the values that differ from those in `before`. Asking for it encodes the collections that were changed,
 * whose members would otherwise stay in the heap.
 */
export function newBytesOf(cells: Cells, before: Cells): number {
  let bytes = 0
  for (const [key, { value }] of cells)
    if (value !== null && value.content !== before.get(key)?.value?.content) bytes += value.content.bytes.length
  return bytes
}
