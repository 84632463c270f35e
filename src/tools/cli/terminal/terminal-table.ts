// Draws a table for a terminal of limited width. A terminal would wrap each long line through the borders, and a cell
// that is cut or folded cannot be copied. So the columns that do not fit continue in a further table, which repeats the
// key columns. If even one column does not fit beside those, each row becomes a list of names and values.

import { stripVTControlCharacters } from 'node:util'
import Table from 'cli-table3'

type Row = readonly string[]

interface Layout {
  readonly keyColumns: number
  readonly widthMax: number
  readonly hasColour: boolean
}

export function terminalTable(head: Row, rows: readonly Row[], layout: Layout): string {
  const draw = (columns: readonly number[]): string => {
    const cellsOf = (row: Row): string[] => columns.map((column) => row[column] ?? '')
    const style = { head: [], border: layout.hasColour ? ['gray'] : [], compact: true }
    const table = new Table({ head: cellsOf(head), style })
    for (const row of rows) table.push(cellsOf(row))
    return `${table.toString()}\n`
  }
  const whole = draw([...head.keys()])
  const groups = groupsThatFit(widthsOf(whole), layout)
  if (groups === null) return rows.map((row) => listOf(head, row)).join('\n')
  return groups.length === 1 ? whole : groups.map(draw).join('')
}

/** Reads each column's width, with its left border, from the top line. That allows for wide characters. */
function widthsOf(table: string): number[] {
  const top = stripVTControlCharacters(table.slice(0, table.indexOf('\n')))
  return [...top.matchAll(/[┌┬]─+/g)].map(([part]) => part.length)
}

/** Returns the columns of each table, or null if some column fits in none. */
function groupsThatFit(widths: readonly number[], { keyColumns, widthMax }: Layout): number[][] | null {
  const fits = (columns: readonly number[]): boolean =>
    columns.reduce((sum, column) => sum + (widths[column] ?? 0), '┐'.length) <= widthMax
  const keys = [...widths.keys()].slice(0, keyColumns)
  let group = [...keys]
  const groups = [group]
  for (let column = keyColumns; column < widths.length; column++) {
    if (!fits([...group, column])) {
      group = [...keys]
      groups.push(group)
    }
    group.push(column)
  }
  return groups.every(fits) ? groups : null
}

/** All names have the same style, so their escape sequences do not disturb the alignment. */
function listOf(head: Row, row: Row): string {
  const width = Math.max(...head.map((name) => name.length))
  return head.map((name, column) => `${name.padEnd(width)}  ${row[column]}\n`).join('')
}
