// Works out the layout of a CSV or TSV file from a sample of its start: the delimiter, the header row, and the names of
// the columns.
//
// A first row of plain words looks just like a header, so its content proves nothing. The key decides instead: the
// header is the first row that names the key's columns, with whichever delimiter reveals them. If the key has no
// columns, the user must name the header.

import { isUtf8 } from 'node:buffer'
import { shellWord } from '../../../support/shell-word.ts'
import { quote } from '../../command/text.ts'
import { ID_FIELDS, needsOption, NOT_DECODABLE } from './item.ts'
import { type Dialect, LINE_BREAK, type Quoting, type Row, sampleRows, whyQuotesAreInDoubt } from './table-rows.ts'

export type Header = Pick<Row, 'line' | 'cells'>

export interface TableOptions {
  readonly delimiter?: string | undefined
  /** The delimiter that the file's extension suggests. It wins if others fit equally well. */
  readonly likelyDelimiter?: string | undefined
  /** Undefined without `--quote`. The file is then parsed as with `double`. */
  readonly quoting?: Quoting | undefined
  readonly headerLine?: number | undefined
  /** Names that replace the header's. Without `headerLine`, the file has no header. */
  readonly columns?: readonly string[] | undefined
  /** The names of the columns that form the key. Null stands for the column `key`, and none for the row's position. */
  readonly keyColumns: readonly string[] | null
  /** Whether cells that are missing at the end of a row count as empty. */
  readonly shortRows?: boolean | undefined
  /** Gets the row that is taken as the header. */
  readonly onHeader?: ((header: Header) => void) | undefined
}

export interface TableLayout {
  readonly dialect: Dialect
  /** Null if the file has no header. */
  readonly header: Row | null
  /** The name of each column up to the last named one; empty for a column without a name. */
  readonly names: readonly string[]
}

const DELIMITERS = [',', ';', '\t', '|']
/** How many rows are searched for the header. Few files need the second, slower search. */
const ROWS_MAX = { first: 200, second: 10_000 }
/** `#1` is more likely the number of an order. */
const COMMENT = /^\s*(?:#(?!\d)|\/\/)/

/** The sample as it is parsed with one possible delimiter. */
interface Reading {
  readonly delimiter: string
  /** The rows that are not empty. */
  readonly rows: readonly Row[]
  /** The number of cells on `--header-line`, or else in the middle row, which is neither a title nor a footer. */
  readonly width: number
  /** The first row that names all the key's columns. */
  readonly keyed: Row | undefined
}

/**
 * Determines the layout from `sample`, which starts at line number `line` and ends with a whole line. Returns null if
 * the sample has no rows.
 */
export async function layoutOf(sample: Buffer, line: number, options: TableOptions): Promise<TableLayout | null> {
  const readings = await readingsOf(sample, line, options)
  const reading = byHeader(readings) ?? byWidth(readings, options)
  const { delimiter, rows } = reading
  if (rows.length === 0) return null
  const header = headerOf(reading, options)
  const names = options.columns ?? (header === null ? [] : namesIn(header))
  if (header !== null && options.columns === undefined && !isUtf8(header.bytes))
    throw needsOption(`line ${header.line}: ${NOT_DECODABLE}`)
  if (missingColumn(names, options) !== undefined) throw needsKey(names, header, reading, options)
  if (header === null) refuseLeadingComments(rows)
  else if (options.headerLine === undefined) {
    const next = rows.find((row) => row.line > header.line)
    if (next && missingColumn(namesIn(next), options) === undefined && namesIn(next).join() !== names.join())
      throw needsHeader(`lines ${header.line} and ${next.line} both name the key's columns; choose with --header-line`)
    const above = sample.toString().split(LINE_BREAK, header.line - line)
    const cellsOf = (text: string, at: number): readonly string[] =>
      rows.find((row) => row.line === line + at)?.cells ?? text.split(delimiter)
    const at = above.findIndex((text, index) => looksLikeRow(cellsOf(text, index), names.length, options))
    if (at >= 0)
      throw needsHeader(
        `line ${line + at} looks like a row, but is above line ${header.line}, which names the key's columns; to skip all that is above, give --header-line ${header.line}`,
      )
  }
  const twice = names.find((name, at) => name !== '' && names.indexOf(name) < at)
  if (twice !== undefined) {
    const flaw = `has the duplicate column ${quote(twice)}; rename one`
    if (header === null || options.columns !== undefined) throw needsOption(`--columns ${flaw}`)
    const advice = `name all columns with --columns a,b,… --header-line ${header.line}`
    throw needsHeader(`the header on line ${header.line} ${flaw}, or ${advice}`)
  }
  // The reader checks each row too, but by then it has passed on the earlier ones.
  for (const row of options.quoting === undefined ? rows : []) {
    const doubt = row.line < (header?.line ?? 0) ? null : whyQuotesAreInDoubt(row, delimiter, names.length)
    if (doubt !== null) throw needsOption(`line ${row.line}: ${doubt}`)
  }
  if (header !== null) options.onHeader?.({ line: header.line, cells: header.cells })
  // A header written as "a, b, c" shows that the spaces around delimiters are padding, and not part of the cells.
  const laterCells = header?.bytes.toString().trim().split(delimiter).slice(1, names.length) ?? []
  const isPadded = laterCells.length > 0 && laterCells.every((cell) => cell.startsWith(' '))
  return { dialect: { delimiter, quoting: options.quoting ?? 'double', isPadded }, header, names }
}

/**
 * Returns the index of the column named `wanted`, or -1. Without an exact match, case is ignored, provided that only
 * one column then matches.
 */
export function columnOf(names: readonly string[], wanted: string): number {
  if (names.includes(wanted)) return names.indexOf(wanted)
  const folded = names.map((name) => name.toLowerCase())
  const at = folded.indexOf(wanted.trim().toLowerCase())
  return at === folded.lastIndexOf(wanted.trim().toLowerCase()) ? at : -1
}

/** The error for a header that is missing or in doubt. */
export function needsHeader(message: string): Error {
  return needsOption(`${message}; if the file has no header, give --columns a,b,… without --header-line`)
}

/** The number of cells up to the last one that is not blank. */
export function usedWidth({ cells }: Pick<Row, 'cells'>): number {
  return cells.findLastIndex((cell) => cell.trim() !== '') + 1
}

function namesIn(row: Row): string[] {
  return row.cells.slice(0, usedWidth(row)).map((cell) => cell.trim())
}

function missingColumn(names: readonly string[], { keyColumns }: TableOptions): string | undefined {
  return (keyColumns ?? ['key']).find((name) => columnOf(names, name) < 0)
}

function isComment({ cells }: Pick<Row, 'cells'>): boolean {
  return COMMENT.test(cells[0] ?? '')
}

/** Without a header, nothing shows where the rows begin. A row may begin with "#fff", but hardly with "# ". */
function refuseLeadingComments(rows: readonly Row[]): void {
  if (!/^(?:#|\/\/)\s/.test(rows[0]?.bytes.toString() ?? '')) return
  const last = rows.find((_, at) => !isComment(rows[at + 1] ?? { cells: [] }))?.line
  throw needsOption(`the table begins with comments; to skip them, add --header-line ${last}`)
}

/** A spreadsheet pads a title to the table's width, but fills only one cell, or a label such as "Date:" and its value. */
function looksLikeRow(cells: readonly string[], columns: number, { shortRows = false }: TableOptions): boolean {
  const filled = cells.filter((cell) => cell.trim() !== '')
  const fits = usedWidth({ cells }) <= columns && (cells.length >= columns || shortRows)
  return fits && filled.length >= Math.min(2, columns) && !isComment({ cells }) && !filled[0]?.endsWith(':')
}

async function readingsOf(sample: Buffer, line: number, options: TableOptions): Promise<Reading[]> {
  const { quoting = 'double', headerLine, columns, keyColumns, likelyDelimiter = ',' } = options
  const delimiters = options.delimiter === undefined ? new Set([likelyDelimiter, ...DELIMITERS]) : [options.delimiter]
  const isKeyed = columns === undefined && keyColumns?.length !== 0
  const read = async (delimiter: string, rowsMax: number): Promise<Reading> => {
    const all = await sampleRows(sample, line, { delimiter, quoting, isPadded: true }, headerLine ?? 0, rowsMax)
    const rows = all.filter((row) => usedWidth(row) > 0)
    const candidates = isKeyed ? rows.slice(0, headerLine === undefined ? undefined : 1) : []
    const naming = candidates.filter((row) => missingColumn(namesIn(row), options) === undefined)
    // A comment may list the columns above the header, but a header may also begin with "#".
    const keyed = naming.find((row) => !isComment(row)) ?? naming[0]
    const body = rows.filter((row) => !isComment(row))
    const typical = headerLine === undefined ? body[body.length >> 1] : rows[0]
    return { delimiter, rows, width: typical?.cells.length ?? 0, keyed }
  }
  const readings = await Promise.all([...delimiters].map((one) => read(one, ROWS_MAX.first)))
  if (!isKeyed || readings.some(({ keyed }) => keyed !== undefined && !isComment(keyed))) return readings
  return Promise.all([...delimiters].map((one) => read(one, ROWS_MAX.second)))
}

/** Chooses the delimiter that reveals the key's columns first. A comment counts only if no other row names them. */
function byHeader(readings: readonly Reading[]): Reading | undefined {
  const rank = ({ keyed }: Reading): number => (keyed === undefined ? 0 : keyed.line + (isComment(keyed) ? 1e6 : 0))
  const cells = ({ keyed }: Reading): number => keyed?.cells.length ?? 0
  return readings.filter(cells).toSorted((a, b) => rank(a) - rank(b) || cells(b) - cells(a))[0]
}

/** How many rows have the table's width. A character that only some cells contain, as in a list of tags, gives fewer. */
function evenRows({ rows, width }: Reading): number {
  return width <= 1 ? 0 : rows.filter(({ cells }) => cells.length === width).length
}

/** Chooses the delimiter that gives as many columns as `--columns` names, or else the most. Throws for a tie. */
function byWidth(readings: readonly Reading[], { columns, headerLine }: TableOptions): Reading {
  const score = ({ width }: Reading): number => (width === columns?.length ? Number.MAX_SAFE_INTEGER : width)
  // Without these options the table lacks a key or a header whatever its delimiter, so the choice only serves that message.
  const isForMessage = columns === undefined && headerLine === undefined
  const mostEven = Math.max(...readings.map(evenRows))
  const candidates = isForMessage ? readings.filter((reading) => evenRows(reading) === mostEven) : readings
  const [first, second] = candidates.toSorted((a, b) => score(b) - score(a))
  if (first === undefined) throw new Error('there is at least one delimiter')
  if (second === undefined || first.width <= 1 || score(second) < score(first)) return first
  // Text rarely holds a tab.
  if (first.delimiter === '\t' || second.delimiter === '\t') return first.delimiter === '\t' ? first : second
  const both = `${quote(first.delimiter)} or ${quote(second.delimiter)}`
  const likely = evenRows(first) > evenRows(second) ? first : second
  throw needsOption(
    `the delimiter of the table may be ${both}; name it, as in --delimiter ${shellWord(likely.delimiter)}`,
  )
}

/** Returns null if the file has no header. If no row names the key's columns, the result only serves the message. */
function headerOf({ rows, keyed, width }: Reading, { headerLine, columns, keyColumns }: TableOptions): Row | null {
  if (headerLine !== undefined) {
    if (rows[0]?.line === headerLine) return rows[0]
    throw needsHeader(`--header-line: no row with column names starts on line ${headerLine}`)
  }
  if (columns !== undefined) return null
  if (keyColumns?.length === 0)
    throw needsHeader('--key-position cannot tell a header from a row; give the line of the header with --header-line')
  return keyed ?? rows.find((row) => !isComment(row) && usedWidth(row) >= width) ?? rows[0] ?? null
}

function needsKey(names: readonly string[], header: Row | null, { rows }: Reading, options: TableOptions): Error {
  const flaw = `has no column ${quote(missingColumn(names, options) ?? '')}, only ${names.slice(0, 20).map(quote).join(', ')}`
  const { cells = [] } = rows.find(({ line }) => line > (header?.line ?? 0)) ?? {}
  const usable = names.filter((name, at) => !name.includes(',') && /[^\s.]/.test(cells[at] ?? ''))
  const [likely] = ID_FIELDS.flatMap((pattern) => usable.filter((name) => pattern.test(name)))
  const advice = `name the key's columns with --key-field${likely === undefined ? '' : ` ${shellWord(likely)}`}`
  if (header === null || options.columns !== undefined) return needsOption(`--columns ${flaw}; ${advice}`)
  // A header such as "#,Name" looks like a comment, and `header` is then the first row.
  const isInDoubt = rows.some(
    (row) => row.line === header.line - 1 && isComment(row) && usedWidth(row) === names.length,
  )
  const others = isInDoubt
    ? "or number the rows with --key-position, and give the header's line to --header-line"
    : `or number the rows below that line with --key-position --header-line ${header.line}`
  return needsHeader(`no header names the key: line ${header.line} ${flaw}; ${advice}, ${others}`)
}
