// What an import or its dry run reads: the items of a file or of a Redis database.

import type { ExportRecord } from '../../support/export-record.ts'
import type { Notify } from './input/item.ts'

/** `label` says where the item is. Duplicate keys are reported for the items that have a `line`. */
export type InputItem = { readonly label: string } & (
  | { readonly type: 'record'; readonly record: ExportRecord; readonly line?: number }
  | { readonly type: 'bad'; readonly reason: string }
)

export interface Input {
  /** Yields the items. Throws BrokenInput at the point where the input cannot be read any further. */
  items(notify: Notify): AsyncIterable<InputItem>
  /** The share that has been read, or null if the size is unknown. */
  fraction?(): number | null
  /** Interrupts `items` while it waits. */
  stop?(): void
  summary?(): Partial<InputSummary>
}

/** What an input adds to the summary. */
export interface InputSummary {
  /** The number of items that it has left out. */
  readonly skipped: number
  /** Reasons why it may have missed items, or copied them wrongly. */
  readonly problems: readonly string[]
  readonly json: object
  readonly lines: readonly string[]
}
