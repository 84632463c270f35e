// The copies of a commit group's keys, while its transactions run on them (`commit-group.ts`).
//
// The group accepts or rejects a transaction's run only after the slice of the program queue has ended. But a slice for
// each transaction would cost a watchdog thread and a turn of the event loop, with all keys locked. So a run builds on
// the tentative changes of the earlier runs in its slice, and is checked afterwards. If it has read anything but the
// accepted state, it is *stale* and must run again.

import type { Cell, Cells } from '../../core/atomic/steps.ts'
import type { CellSource } from './commands/command.ts'

export interface GroupRun {
  readonly source: CellSource
  /** Returns what the run has read, if that is the accepted state of its keys. */
  end(): Cells | 'stale'
}

export class GroupCells {
  readonly #accepted: Map<string, Cell>
  /** The changes of the runs in the current slice, which are not accepted yet. */
  readonly #tentative = new Map<string, Cell>()
  #isClosed = false

  constructor(locked: Cells) {
    this.#accepted = new Map(locked)
  }

  get accepted(): Cells {
    return this.#accepted
  }

  startRun(keys: readonly string[]): GroupRun {
    let given: Cells | null = null
    return {
      source: {
        read: () => (given ??= this.#read(keys)),
        passOn: (cells) => {
          for (const [key, cell] of cells) this.#tentative.set(key, cell)
        },
      },
      end: () => {
        this.#tentative.clear()
        return given !== null && this.#isAccepted(given) ? given : 'stale'
      },
    }
  }

  accept(changes: Cells): void {
    for (const [key, cell] of changes) this.#accepted.set(key, cell)
  }

  /** Skips the runs that have not begun. */
  close(): void {
    this.#isClosed = true
  }

  #read(keys: readonly string[]): Cells | null {
    if (this.#isClosed) return null
    return new Map(keys.map((key) => [key, this.#tentative.get(key) ?? (this.#accepted.get(key) as Cell)]))
  }

  #isAccepted(cells: Cells): boolean {
    return cells.entries().every(([key, cell]) => cell === this.#accepted.get(key))
  }
}
