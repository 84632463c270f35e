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
import { POSSIBLY_LOST } from './failures.ts'
import { ValueTooLarge } from './reply.ts'

export class Draft {
  cell: Cell
  /** A clock that stands still, as in a Redis script. */
  readonly node: { nowMs(): number }
  readonly limits: { readonly valueBytesMax: number }
  readonly random: () => number
  /** See `NodeApi.damagedAtMs`. */
  readonly #damagedAtMs: number

  constructor(cell: Cell, nowMs: number, valueBytesMax: number, random: () => number, damagedAtMs: number) {
    this.#damagedAtMs = damagedAtMs
    this.cell = cell
    this.node = { nowMs: () => nowMs }
    this.limits = { valueBytesMax }
    this.random = random
  }

  /** Throws if the step needs the value of an absent key that damage may have taken. */
  apply(step: Step): StepResult {
    const mayBeLost = this.cell.value === null && (this.cell.removedAtMs ?? 0) < this.#damagedAtMs
    if (mayBeLost && dependsOnValue(step)) throw POSSIBLY_LOST
    const limited = step.op === 'append' ? { ...step, by: BigInt(this.limits.valueBytesMax) } : step
    const { cell, result } = applyStep(this.cell, mayBeLost ? withTombstone(limited) : limited, this.node.nowMs())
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
  readonly node: Draft['node']
  readonly limits: Draft['limits']
  readonly random: () => number
  readonly #cells: Cells
  readonly #damagedAtMs: ((key: string) => number) | undefined
  readonly #drafts = new Map<string, Draft>()

  constructor(
    cells: Cells,
    nowMs: number,
    valueBytesMax: number,
    random: () => number,
    damagedAtMs?: (key: string) => number,
  ) {
    this.#cells = cells
    this.#damagedAtMs = damagedAtMs
    this.node = { nowMs: () => nowMs }
    this.limits = { valueBytesMax }
    this.random = random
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
      draft = new Draft(this.#cellOf(key), this.node.nowMs(), this.limits.valueBytesMax, this.random, damagedAtMs)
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
