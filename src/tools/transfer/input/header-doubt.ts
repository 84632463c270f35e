// Decides whether the row that was taken for a table's header may be data. Databases export tables without a header,
// and a first row of plain words looks just like a header. So the user gets a warning unless there is evidence for a
// header.

import { quote } from '../../command/text.ts'
import type { Row } from './table-rows.ts'

/** Numbers and amounts, dates and times, UUIDs and hashes, addresses, booleans, nulls and JSON. */
const DATA =
  /^[-+(]?\p{Sc}?\.?\d[\d\s.,:/%)TZe+-]*\p{Sc}?$|^\{?[\da-f]{8}(?:-?[\da-f]{4}){2}|\S@\S+\.|:\/\/|^(?:true|false|null|nan|n\/a|\\N)$|^[[{].*[\]}]$/iu
const USUAL_NAME = /^(?:_?id|key|name|value|title|email|code|uuid)$|[a-z][_ ](?:id|name)$/i

/** `keyCells` are the cells of `header` that name the key's columns. Returns a warning, or null. */
export function headerDoubt(header: Row, below: readonly Row[], keyCells: readonly string[]): string | null {
  const names = header.cells.map((cell) => cell.trim())
  // If the row names the key's columns, only those cells are checked: other columns may well be named by a date or
  // number.
  const data = (keyCells.length > 0 ? keyCells : names).find((cell) => DATA.test(cell))
  if (data === undefined && (keyCells.length > 0 || names.some((name, at) => isName(name, at, below)))) return null
  const cause = data === undefined ? '' : `, although it holds ${quote(data)}`
  return (
    `line ${header.line} is taken as the header and is not imported${cause}; ` +
    `if it is data, name the columns with --columns a,b,…, or else confirm it with --header-line ${header.line}`
  )
}

/** Whether `name` is a usual name of a column, or a word above a column that has only numbers, dates and the like. */
function isName(name: string, column: number, below: readonly Row[]): boolean {
  const cells = below.map((row) => row.cells[column]?.trim() ?? '').filter((cell) => cell !== '')
  if (cells.length === 0 || cells.includes(name)) return false
  return USUAL_NAME.test(name) || (/^\p{L}\D*$/u.test(name) && cells.every((cell) => DATA.test(cell)))
}
