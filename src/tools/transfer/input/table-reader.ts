// Reads CSV or TSV as spreadsheets save it. Each row becomes a JSON object of strings, by the header's names.

import { isUtf8 } from 'node:buffer'
import { counted, quote } from '../../command/text.ts'
import { type ByteWindow, CARRIAGE_RETURN, isLineBreak } from './byte-window.ts'
import { type BadItem, type Item, NOT_DECODABLE, type Notify } from './item.ts'
import { columnOf, layoutOf, needsHeader, type TableOptions, usedWidth } from './table-layout.ts'
import { type Dialect, readRows, type Row, whyQuotesAreInDoubt } from './table-rows.ts'

const SAMPLE_BYTES = 256 * 1024
/** Excel's way to name the delimiter. A spreadsheet that saves the file again may quote or pad it. */
const SEP_LINE = /^"?sep=([^\r\n])"?[,;\t]*(?:\r\n?|\n)/i
const TOTAL = /^\s*(?:(?:grand |sub)?totals?|sum|summe|gesamt)\s*:?\s*$/i

/**
 * Returns the start of the input without consuming it. A long input is cut after the last line break within
 * `SAMPLE_BYTES`, or at that size if there is none.
 */
export async function sampleOf(window: ByteWindow): Promise<Buffer> {
  if (!(await window.fillTo(SAMPLE_BYTES))) return window.bytes
  const head = window.bytes.subarray(0, SAMPLE_BYTES)
  return head.subarray(0, head.findLastIndex(isLineBreak) + 1 || undefined)
}

export async function* readTable(
  window: ByteWindow,
  options: TableOptions,
  notify: Notify,
): AsyncGenerator<Item | BadItem, void> {
  const [sepLine, declared] = SEP_LINE.exec((await sampleOf(window)).toString('utf8', 0, 4096)) ?? []
  if (sepLine !== undefined) window.consume(Buffer.byteLength(sepLine))
  const delimiter = options.delimiter ?? declared
  const layout = await layoutOf(await sampleOf(window), window.line, { ...options, delimiter })
  const usual: Dialect = { delimiter: delimiter ?? ',', quoting: options.quoting ?? 'double', isPadded: false }
  const {
    dialect = usual,
    header = null,
    names = options.headerLine === undefined ? (options.columns ?? []) : [],
  } = layout ?? {}
  while (header !== null && window.line < header.line) await window.skipLine()
  const table = new Table(names, dialect.delimiter, options, notify)
  let isBelowHeader = header === null
  let last: Row | null = null
  for await (const row of readRows(window, dialect)) {
    if (!isBelowHeader) {
      isBelowHeader = true
      if (row.type === 'bad') yield row
    } else if (row.type === 'bad') yield row
    else if (isEmpty(row)) continue
    else if (header !== null && repeats(row, header)) notify(`line ${row.line} repeats the header and is skipped`)
    else if (names.length === 0) throw needsHeader('the start of the table has no header; name it with --header-line')
    else yield table.itemOf((last = row))
  }
  if (last !== null && TOTAL.test(last.cells.find((cell) => cell.trim() !== '') ?? ''))
    notify(`line ${last.line} looks like a row of totals, but is read like any other row`)
}

/** A file from DOS may end with Ctrl-Z. */
function isEmpty(row: Row): boolean {
  return usedWidth(row) === 0 || (row.cells.length === 1 && row.cells[0] === '\x1a')
}

/**
 * Whether the row repeats the header, as happens in concatenated files. In a table with one column, such a row is data.
 */
function repeats(row: Row, header: Row): boolean {
  const isSame = header.cells.every((cell, at) => cell.trim() === (row.cells[at] ?? '').trim())
  return isSame && usedWidth(header) > 1
}

class Table {
  readonly #names: readonly string[]
  /** The names that cells are stored under. A column without a name gets one from its position. */
  readonly #fields: readonly string[]
  readonly #keyColumns: readonly number[]
  readonly #ownKey: number
  readonly #shortRows: boolean
  /** The delimiter, unless `--quote` has settled what quotes mean. */
  readonly #doubtedDelimiter: string | null
  readonly #notify: Notify
  readonly #noticed = new Set<string>()

  constructor(
    names: readonly string[],
    delimiter: string,
    { keyColumns, quoting, shortRows = false }: TableOptions,
    notify: Notify,
  ) {
    this.#names = names
    this.#fields = names.map((name, at) => {
      let field = name || `column${at + 1}`
      while (name === '' && names.includes(field)) field += '_'
      return field
    })
    this.#ownKey = keyColumns === null ? columnOf(names, 'key') : -1
    this.#keyColumns = keyColumns?.map((name) => columnOf(names, name)) ?? [this.#ownKey]
    this.#shortRows = shortRows
    this.#doubtedDelimiter = quoting === undefined ? delimiter : null
    this.#notify = notify
  }

  itemOf(row: Row): Item | BadItem {
    const { line } = row
    const flaw = this.#flawOf(row)
    if (flaw !== null) return { type: 'bad', line, reason: flaw }
    // A line break in a cell is LF, however the file ends its lines.
    const hasReturn = row.bytes.subarray(0, -2).includes(CARRIAGE_RETURN)
    const cells = hasReturn ? row.cells.map((cell) => cell.replace(/\r\n?/g, '\n')) : row.cells
    const members: [string, string][] = []
    for (const [at, field] of this.#fields.entries()) {
      const cell = cells[at] ?? ''
      if (this.#names[at] === '' && cell === '') continue
      if (this.#names[at] === '') this.#noticeOnce(field, `column ${at + 1} has no name and is stored as "${field}"`)
      if (this.#keyColumns.includes(at) && cell !== cell.trim())
        this.#noticeOnce('', `line ${line}: the white space around ${quote(cell)} is kept in its key, here and below`)
      members.push([field, cell])
    }
    // The JSON is built as text, because a JavaScript object would move numeric names to the front.
    const text = members.map(([field, cell]) => `${JSON.stringify(field)}:${JSON.stringify(cell)}`).join(',')
    const key = this.#ownKey < 0 ? {} : { key: cells[this.#ownKey] ?? '' }
    return {
      type: 'item',
      line,
      bytes: Buffer.from(`{${text}}`),
      value: Object.fromEntries(members),
      isRow: true,
      ...key,
    }
  }

  #flawOf(row: Row): string | null {
    const columns = this.#names.length
    if (!isUtf8(row.bytes)) return NOT_DECODABLE
    const doubt = this.#doubtedDelimiter && whyQuotesAreInDoubt(row, this.#doubtedDelimiter, columns)
    if (doubt) return doubt
    if (usedWidth(row) > columns)
      return `it has ${usedWidth(row)} cells, but the table has ${counted(columns, 'column')}; quote a cell that holds the delimiter, or check --header-line`
    if (row.cells.length < columns && !this.#shortRows)
      return `it has only ${row.cells.length} of ${columns} cells; --short-rows reads the missing ones as empty`
    return null
  }

  #noticeOnce(topic: string, notice: string): void {
    if (this.#noticed.has(topic)) return
    this.#noticed.add(topic)
    this.#notify(notice)
  }
}
