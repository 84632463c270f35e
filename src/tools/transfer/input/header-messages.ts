// Tells the user which row of a table was taken as its header. Databases export tables without a header, and a first
// row of plain words looks just like one. No guess can tell them apart, so the summary of an import always names it.

import { quote } from '../../command/text.ts'
import type { Row } from './table-rows.ts'

export type Header = Pick<Row, 'line' | 'cells'>

/** Ends every message about a header. */
export const IF_NO_HEADER = 'if the file has no header, give --columns a,b,… without --header-line'

const SHOWN_CHARS_MAX = 80

/** Numbers and amounts, dates and times, UUIDs and hashes, addresses, booleans, nulls and JSON. */
const DATA =
  /^[-+(]?\p{Sc}?\.?\d[\d\s.,:/%)TZe+-]*\p{Sc}?$|^\{?[\da-f]{8}(?:-?[\da-f]{4}){2}|\S@\S+\.|:\/\/|^(?:true|false|null|nan|n\/a|\\N)$|^[[{].*[\]}]$/iu

export function headerSummary({ line, cells }: Header): string {
  const text = cells.join(',')
  const shown = text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text
  return `line ${line} is taken as the header: ${quote(shown)}; ${IF_NO_HEADER}`
}

/** Returns a warning if one of these cells of the header looks like data, or else null. */
export function headerWarning({ line, cells }: Header): string | null {
  const data = cells.find((cell) => DATA.test(cell))
  if (data === undefined) return null
  return `line ${line} is taken as the header, although it holds ${quote(data)}; confirm it with --header-line ${line}; ${IF_NO_HEADER}`
}
