// Warns about quoted cells that may have swallowed rows. Databases write TSV without quoting, so a cell may begin with
// a quote that is part of its text. A reader that honours quotes then joins all lines up to a cell that ends with one.
// Spreadsheets do quote TSV, and the two kinds of file cannot be told apart, so the user has to decide.

import { counted } from '../../command/text.ts'
import type { Notify } from './item.ts'
import type { Row } from './table-rows.ts'

/** The most cells that get a warning of their own; the rest are only counted. */
const CELLS_NAMED_MAX = 20
const LINE_BREAK = /\r\n?|\n/
const ADVICE = 'if the file does not quote its cells, add --quote none; if it does, --quote double hides this warning'

export class SpanningCells {
  readonly #delimiter: string
  readonly #columns: number
  readonly #notify: Notify
  #count = 0

  constructor(delimiter: string, columns: number, notify: Notify) {
    this.#delimiter = delimiter
    this.#columns = columns
    this.#notify = notify
  }

  inspect(row: Row): void {
    if (!row.cells.some((cell) => LINE_BREAK.test(cell))) return
    if (this.#delimiter !== '\t' && !this.#looksLikeRows(row)) return
    let line = row.line
    for (const cell of row.cells) {
      const lastLine = line + cell.split(LINE_BREAK).length - 1
      if (lastLine > line && ++this.#count <= CELLS_NAMED_MAX)
        this.#notify(`line ${line}: a quote joins the text up to line ${lastLine} into one cell; ${ADVICE}`)
      line = lastLine
    }
  }

  finish(): void {
    const unnamed = this.#count - CELLS_NAMED_MAX
    if (unnamed > 0) this.#notify(`${counted(unnamed, 'more quoted cell')} with several lines; ${ADVICE}`)
  }

  /**
   * Whether the lines of this row look like rows themselves: each has as many cells as the table has columns. In CSV,
   * cells with line breaks are common, so only such a row gets a warning.
   */
  #looksLikeRows({ bytes }: Row): boolean {
    const lines = bytes
      .toString()
      .split(LINE_BREAK)
      .filter((line) => line !== '')
    // One delimiter in the second line of a cell is no evidence.
    const delimitersBelow = (lines.length - 1) * (this.#columns - 1)
    return delimitersBelow > 1 && lines.every((line) => line.split(this.#delimiter).length === this.#columns)
  }
}
