// Works out the layout of a CSV or TSV file from a sample of its start: the delimiter, the header row, and the names of
// the columns. A spreadsheet may have title rows above its header, so the header need not be the first row.
//
// The sample is parsed once with each possible delimiter, and each result is a `Reading`. A row that contains the names
// of the key's columns is the strongest evidence for both the delimiter and the header. Without such a row, the number
// of cells in the rows decides. Where two choices are equally good, an error asks the user for an option.

import { isUtf8 } from 'node:buffer'
import { shellWord } from '../../../support/shell-word.ts'
import { quote } from '../../command/text.ts'
import { type Header, headerWarning, IF_NO_HEADER } from './header-messages.ts'
import { needsOption, NOT_DECODABLE, type Notify } from './item.ts'
import { type Dialect, type Quoting, type Row, sampleRows } from './table-rows.ts'

export interface TableOptions {
  readonly delimiter?: string | undefined
  /** The delimiter that the file's extension suggests. It wins if others fit equally well. */
  readonly likelyDelimiter?: string | undefined
  /** Undefined without `--quote`. The file is then parsed as with `double`. */
  readonly quoting?: Quoting | undefined
  readonly headerLine?: number | undefined
  /** Names that replace the header's. Without `headerLine`, the file has no header. */
  readonly columns?: readonly string[] | undefined
  /** The names of the columns that form the key. If this is null, the column `key` does, if the table has one. */
  readonly keyColumns: readonly string[] | null
  /** Whether cells that are missing at the end of a row count as empty. */
  readonly shortRows?: boolean | undefined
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
/** The search for the header covers this many non-empty rows. */
const TITLE_ROWS_MAX = 20
const NUMBER = /^[-+]?\d[\d.,]*$/

/** The sample as it is parsed with one possible delimiter. */
interface Reading {
  readonly delimiter: string
  /** The number of the first line that has text, even if that line is not a valid row. */
  readonly firstLine: number | undefined
  /** The rows that are not empty. */
  readonly rows: readonly Row[]
  /** The most common number of cells in a row. */
  readonly width: number
  /** The number of rows that have `width` cells. */
  readonly regular: number
  /** The first row that contains the names of all the key's columns, and so is probably the header. */
  readonly keyed: Row | undefined
}

/** Whether some delimiter splits the sample's typical row into several cells, or reveals a column named `key`. */
export async function looksLikeTable(sample: Buffer): Promise<boolean> {
  const readings = await Promise.all(DELIMITERS.map((one) => readingOf(sample, 1, one, { keyColumns: null })))
  return readings.some(({ width, keyed }) => width > 1 || keyed !== undefined)
}

/**
 * Determines the layout from `sample`, which starts at line number `line` and ends with a whole line. Returns null if
 * the sample has no rows.
 */
export async function layoutOf(
  sample: Buffer,
  line: number,
  options: TableOptions,
  notify: Notify,
): Promise<TableLayout | null> {
  const delimiters = options.delimiter === undefined ? DELIMITERS : [options.delimiter]
  const reading = bestOf(await Promise.all(delimiters.map((one) => readingOf(sample, line, one, options))), options)
  if (reading.rows.length === 0) return null
  const header = headerOf(reading, options)
  if (header !== null && options.headerLine === undefined && header.line !== reading.firstLine)
    notify(
      `the header is taken from line ${header.line}, and the text above it is skipped; --header-line changes that; ${IF_NO_HEADER}`,
    )
  if (header !== null && options.columns === undefined && !isUtf8(header.bytes))
    throw needsOption(`line ${header.line}: ${NOT_DECODABLE}`)
  const names = options.columns ?? header?.cells.slice(0, usedWidth(header)).map((cell) => cell.trim()) ?? []
  const twice = names.find((name, at) => name !== '' && names.indexOf(name) < at)
  if (twice !== undefined) {
    const flaw = `has the duplicate column ${quote(twice)}; rename one`
    if (header === null || options.columns !== undefined) throw needsOption(`--columns ${flaw}`)
    const advice = `name all columns with --columns a,b,… --header-line ${header.line}`
    throw needsHeader(`the header on line ${header.line} ${flaw}, or ${advice}`)
  }
  if (header !== null && options.headerLine === undefined) {
    const wanted = header === reading.keyed ? (options.keyColumns ?? ['key']) : []
    const keyCells = wanted.flatMap((name) => names[columnOf(names, name)] ?? [])
    // If the row names the key's columns, the others may well be named by a date or number.
    const warning = headerWarning({ line: header.line, cells: keyCells.length > 0 ? keyCells : names })
    if (warning !== null) notify(warning)
  }
  if (header !== null) options.onHeader?.({ line: header.line, cells: header.cells })
  // A header written as "a, b, c" shows that the spaces around delimiters are padding, and not part of the cells.
  const laterCells = header?.bytes.toString().trim().split(reading.delimiter).slice(1, names.length) ?? []
  const isPadded = laterCells.length > 0 && laterCells.every((cell) => cell.startsWith(' '))
  return { dialect: { delimiter: reading.delimiter, quoting: options.quoting ?? 'double', isPadded }, header, names }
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
  return needsOption(`${message}; ${IF_NO_HEADER}`)
}

/** The number of cells up to the last one that is not blank. */
export function usedWidth({ cells }: Row): number {
  return cells.findLastIndex((cell) => cell.trim() !== '') + 1
}

async function readingOf(sample: Buffer, line: number, delimiter: string, options: TableOptions): Promise<Reading> {
  const { quoting = 'double', headerLine = 0 } = options
  const all = await sampleRows(sample, line, { delimiter, quoting, isPadded: true }, headerLine)
  const filled = all.filter((row) => row.type === 'bad' || usedWidth(row) > 0)
  const rows = filled.filter((row) => row.type === 'row')
  const wanted = options.keyColumns ?? ['key']
  const keyed = rows.slice(0, options.headerLine === undefined ? TITLE_ROWS_MAX : 1).find(({ cells }) => {
    const names = cells.map((cell) => cell.trim())
    return wanted.length > 0 && wanted.every((name) => columnOf(names, name) >= 0)
  })
  const [width, regular] = mostCommon(rows.map(({ cells }) => cells.length))
  return { delimiter, firstLine: filled[0]?.line, rows, width, regular, keyed }
}

/** Returns the most common value and how often it occurs. The greater value wins a tie. */
function mostCommon(values: readonly number[]): readonly [number, number] {
  const counts = [...Map.groupBy(values, (value) => value)].map(([value, all]) => [value, all.length] as const)
  return counts.toSorted((a, b) => b[1] - a[1] || b[0] - a[0])[0] ?? [0, 0]
}

/**
 * Chooses the delimiter. A reading that fits the known column names beats all that do not: it has a row of several
 * cells with the key's columns, or as many columns as `--columns` names. Next, the reading with the most rows of equal
 * width wins. A tie goes to `likelyDelimiter`, or without one to the tab, or to the comma if no delimiter splits
 * anything. Any other tie throws.
 */
function bestOf(readings: readonly Reading[], { likelyDelimiter, columns }: TableOptions): Reading {
  const score = ({ keyed, width, regular, rows }: Reading): number => {
    const isNamed = columns === undefined ? (keyed?.cells.length ?? 0) > 1 : columns.length === width
    // `regular` includes the header, which decides against a comma that splits only decimal numbers: names have no
    // decimal commas. A delimiter that splits the first row but not the typical one scores just above zero.
    const splits = width > 1 ? regular : (rows[0]?.cells.length ?? 0) > 1 ? 0.5 : 0
    return (isNamed ? 1e6 : 0) + splits
  }
  const top = Math.max(...readings.map(score))
  const best = readings.filter((reading) => score(reading) === top)
  const likely = best.find(({ delimiter }) => delimiter === (likelyDelimiter ?? (top > 0 ? '\t' : ',')))
  const [first, second] = likely === undefined ? best : [likely]
  if (first === undefined) throw new Error('there is at least one delimiter')
  if (second === undefined) return first
  const both = `${quote(first.delimiter)} or ${quote(second.delimiter)}`
  throw needsOption(
    `the delimiter of the table may be ${both}; name it, as in --delimiter ${shellWord(second.delimiter)}`,
  )
}

/**
 * Chooses the header row, or returns null if the file has none. `--header-line` decides if it is given. Otherwise the
 * header is the row that names the key's columns, or the first row that is as wide as the typical row; narrower rows
 * above it are titles. Throws if the choice is in doubt.
 */
function headerOf({ rows, keyed }: Reading, { headerLine, columns, keyColumns }: TableOptions): Row | null {
  const [first] = rows
  if (headerLine !== undefined) {
    if (first?.line === headerLine) return first
    throw needsHeader(`--header-line: no row with column names starts on line ${headerLine}`)
  }
  if (columns !== undefined || first === undefined) return null
  const [width] = mostCommon(rows.map(usedWidth))
  const filled = (row: Row): number => row.cells.filter((cell) => cell.trim() !== '').length
  const isWide = (row: Row): boolean => usedWidth(row) >= width && (filled(row) > 1 || rows.every((r) => filled(r) < 2))
  const at = Math.max(0, rows.slice(0, TITLE_ROWS_MAX).findIndex(isWide))
  const header = rows[at] ?? first
  const followsGap = (row: Row): boolean => row.line > (rows[rows.indexOf(row) - 1]?.line ?? 0) + 1
  // Unless the user named the key's columns, a cell "key" below the first wide row is more likely to be data. It still
  // marks the header if its row follows a gap, such as an empty line.
  if (keyed !== undefined && (keyColumns !== null || keyed.line <= header.line || followsGap(keyed))) return keyed
  if (keyed !== undefined && rows.indexOf(keyed) === at + 1 && keyed.cells[0]?.trim() === 'key') {
    const advice = `name it with --header-line ${header.line} or --header-line ${keyed.line}`
    throw needsHeader(`the header may be line ${header.line}, or line ${keyed.line} below a title; ${advice}`)
  }
  if (rows.slice(0, at).some((row) => filled(row) > 1) && !followsGap(header)) {
    const advice = `name the header with --header-line ${first.line} or --header-line ${header.line}`
    throw needsHeader(`line ${first.line} has fewer cells than the rows below it, so it may be a title; ${advice}`)
  }
  const number = header.cells.find((cell) => NUMBER.test(cell.trim()))
  if (number === undefined) return header
  const advice = `if it is one, give --header-line ${header.line}`
  throw needsHeader(`line ${header.line} holds the number ${quote(number)}, so it may not be a header; ${advice}`)
}
