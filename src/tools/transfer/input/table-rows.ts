// Splits CSV or TSV into rows of cells, with csv-parse. The parser gets whole lines, a window at a time. It cannot go
// on after a syntax error, so this file reports the row and starts the parser again on the next line.

import { CsvError, parse } from 'csv-parse/sync'
import { ByteWindow, isLineBreak } from './byte-window.ts'
import { type BadItem, TOO_LARGE, VALUE_BYTES_MAX } from './item.ts'

/** With `none`, a quote is a character like any other, and each line is a row. */
export type Quoting = 'double' | 'none'

export interface Dialect {
  readonly delimiter: string
  readonly quoting: Quoting
  /** Whether white space around cells is dropped. */
  readonly isPadded: boolean
}

export interface Row {
  readonly type: 'row'
  readonly line: number
  readonly cells: readonly string[]
  /** The row as it is written, with its line break. */
  readonly bytes: Buffer
}

export const LINE_BREAK: RegExp = /\r\n?|\n/

/** How much the parser gets at once, unless a single row is longer. */
const SLICE_BYTES = 64 * 1024

export async function* readRows(window: ByteWindow, dialect: Dialect): AsyncGenerator<Row | BadItem, void> {
  let wanted = 1
  for (;;) {
    const isLast = !(await window.fillTo(wanted))
    if (window.bytes.length === 0) return
    const slice = window.bytes.subarray(0, Math.max(wanted, SLICE_BYTES))
    const whole = isLast ? slice : slice.subarray(0, slice.findLastIndex(isLineBreak) + 1)
    const { rows, error } = parseRows(whole, dialect, false)
    for (const { cells, length } of rows) yield { type: 'row', line: window.line, cells, bytes: window.consume(length) }
    const isUnfinished = error === null || (error === 'CSV_QUOTE_NOT_CLOSED' && !isLast)
    if (isUnfinished && rows.length > 0) wanted = 1
    else if (isUnfinished && !isLast && slice.length <= VALUE_BYTES_MAX)
      wanted = Math.min(slice.length < SLICE_BYTES ? slice.length + 1 : slice.length * 2, VALUE_BYTES_MAX + 1)
    else if (error === null && isLast) return
    else {
      wanted = 1
      const row = error === 'INVALID_OPENING_QUOTE' ? withLiteralQuotes(window, dialect) : null
      yield row ?? { type: 'bad', line: window.line, reason: reasonOf(error, isUnfinished) }
      if (row === null) await window.skipLine()
    }
  }
}

/** Returns the valid ones among the first `rowsMax` rows from line `fromLine` on. `sample` starts at line `line`. */
export async function sampleRows(
  sample: Buffer,
  line: number,
  dialect: Dialect,
  fromLine: number,
  rowsMax: number,
): Promise<Row[]> {
  const window = new ByteWindow(ReadableStream.from([sample]))
  window.line = line
  while (window.line < fromLine && (await window.fillTo(1))) await window.skipLine()
  const rows: (Row | BadItem)[] = []
  for await (const row of readRows(window, dialect)) {
    if (rows.push(row) === rowsMax) break
  }
  return rows.filter((row) => row.type === 'row')
}

/**
 * Says why a quoted cell may have swallowed rows, or returns null. Spreadsheets quote TSV and databases do not, so a
 * cell may begin with a quote that is part of its text. With other delimiters, quoting is the rule, and it is in doubt
 * only if each line would be a row by itself. Two lines of an address often have that many commas by chance.
 */
export function whyQuotesAreInDoubt({ cells, bytes }: Row, delimiter: string, columns: number): string | null {
  if (!cells.some((cell) => LINE_BREAK.test(cell))) return null
  const lines = bytes
    .toString()
    .split(LINE_BREAK)
    .filter((line) => line !== '')
  const areRows = columns > 1 && lines.every((line) => line.split(delimiter).length === columns)
  if (delimiter !== '\t' && !(areRows && lines.length > (delimiter === ',' ? 2 : 1))) return null
  return 'a quote joins several lines into one cell; add --quote none if they are rows, or --quote double if the file quotes its cells'
}

/** Reads one line in which a quote stands inside a cell without quotes, as in `5" disk`. */
function withLiteralQuotes(window: ByteWindow, dialect: Dialect): Row | null {
  const end = window.bytes.findIndex(isLineBreak)
  const text = window.bytes.subarray(0, end < 0 ? undefined : end + 1)
  // A quote after the space that follows a delimiter opens a quoted cell.
  const isPadded = dialect.isPadded || text.includes(`${dialect.delimiter} "`)
  const [row] = parseRows(text, { ...dialect, isPadded }, true).rows
  return row ? { type: 'row', line: window.line, cells: row.cells, bytes: window.consume(row.length) } : null
}

function reasonOf(error: string | null, isTooLarge: boolean): string {
  if (error === null) return TOO_LARGE
  const other = isTooLarge ? TOO_LARGE : 'a quote inside a quoted cell is not written as ""'
  return `a quote is not closed, or ${other}; if the file does not quote its cells, add --quote none`
}

interface Parsed {
  /** The rows before the error, each with its length in bytes. */
  readonly rows: readonly { readonly cells: string[]; readonly length: number }[]
  readonly error: string | null
}

function parseRows(bytes: Buffer, { delimiter, quoting, isPadded }: Dialect, hasLiteralQuotes: boolean): Parsed {
  const rows: { readonly cells: string[]; readonly length: number }[] = []
  let start = 0
  try {
    parse(bytes, {
      delimiter,
      quote: quoting === 'none' ? null : '"',
      record_delimiter: ['\r\n', '\n', '\r'],
      relax_column_count: true,
      relax_quotes: hasLiteralQuotes,
      trim: isPadded,
      on_record: (cells: string[], { bytes: end }) => {
        rows.push({ cells, length: end - start })
        start = end
        return null
      },
    })
    return { rows, error: null }
  } catch (error) {
    if (error instanceof CsvError) return { rows, error: error.code }
    throw error
  }
}
