// Copies of keys, on which commands run synchronously. `key-commands/serial-batch.ts` or a transaction stores the outcome.

import {
  applyStep,
  type Cell,
  type Cells,
  GET,
  type Step,
  type StepResult,
  withTombstone,
} from '../../core/atomic/steps.ts'
import type { Content } from '../../core/causality/version.ts'
import { ValueTooLarge } from './reply.ts'

export class Draft {
  cell: Cell
  /** Time stands still, as in a Redis script. */
  readonly node: { nowMs(): number }
  readonly limits: { readonly valueBytesMax: number }
  readonly random: () => number
  readonly #mayBeLost: boolean

  constructor(cell: Cell, nowMs: number, valueBytesMax: number, random: () => number, mayBeLost: boolean = false) {
    this.#mayBeLost = mayBeLost
    this.cell = cell
    this.node = { nowMs: () => nowMs }
    this.limits = { valueBytesMax }
    this.random = random
  }

  /** Whether the key is absent, and may have been lost to damage. */
  get isPossiblyLost(): boolean {
    return this.#mayBeLost && this.cell.value === null
  }

  apply(step: Step): StepResult {
    const limited = step.op === 'append' ? { ...step, by: BigInt(this.limits.valueBytesMax) } : step
    const { cell, result } = applyStep(this.cell, this.#mayBeLost ? withTombstone(limited) : limited, this.node.nowMs())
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
 * script reveals as many of its keys as possible. The outcome of such a run is void.
 */
export class Drafts {
  readonly node: Draft['node']
  readonly limits: Draft['limits']
  readonly random: () => number
  readonly #cells: Cells
  readonly #mayBeLost: ((key: string) => boolean) | undefined
  readonly #drafts = new Map<string, Draft>()

  constructor(
    cells: Cells,
    nowMs: number,
    valueBytesMax: number,
    random: () => number,
    mayBeLost?: (key: string) => boolean,
  ) {
    this.#cells = cells
    this.#mayBeLost = mayBeLost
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
      draft = new Draft(
        this.#cellOf(key),
        this.node.nowMs(),
        this.limits.valueBytesMax,
        this.random,
        this.#mayBeLost?.(key),
      )
      this.#drafts.set(key, draft)
    }
    return draft
  }

  isPossiblyLost(key: string): boolean {
    return this.#mayBeLost?.(key) === true && this.of(key).isPossiblyLost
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
