// Formats rows, sizes and times: a table on a terminal, aligned plain lines otherwise. Every cell is escaped to one
// line.

import type { Writable } from 'node:stream'
import { escapeText } from '../../command/text.ts'
import { SHOWN_SIZE_UNITS } from '../../../support/config/units.ts'
import { printRaw, styled, type CommandIo, type Style } from './command-io.ts'

export type Cell = string | number | boolean | null | undefined | { readonly text: string; readonly style: Style }

/** Prints a table. Its first `keyColumns` columns identify a row, and are repeated if the table must be split. */
export async function printTable(
  io: CommandIo,
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  keyColumns = 1,
): Promise<void> {
  const cells = rows.map((row) => row.map((cell) => cellText(io.stdout, cell)))
  if (!io.stdout.isTTY) return printRaw(io, alignedLines([head.map(escapeText), ...cells]))
  const { terminalTable } = await import('./terminal-table.ts')
  const names = head.map((name) => styled(io.stdout, 'bold', name))
  const layout = { keyColumns, widthMax: io.stdout.columns || Infinity, hasColour: !io.env['NO_COLOR'] }
  await printRaw(io, terminalTable(names, cells, layout))
}

/** Prints name-value pairs in two aligned columns. */
export async function printFacts(io: CommandIo, facts: readonly (readonly [string, Cell])[]): Promise<void> {
  const width = Math.max(0, ...facts.map(([name]) => name.length))
  const lines = facts.map(
    ([name, value]) => `${styled(io.stdout, 'bold', name.padEnd(width))}  ${cellText(io.stdout, value)}\n`,
  )
  await printRaw(io, lines.join(''))
}

function alignedLines(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)))
  const pad = (cell: string, column: number): string => cell.padEnd(widths[column] ?? 0)
  return rows.map((row) => `${row.map(pad).join('  ').trimEnd()}\n`).join('')
}

function cellText(stream: Writable, value: Cell): string {
  if (value === null || value === undefined || value === '') return '-'
  if (typeof value === 'object') return styled(stream, value.style, value.text)
  return typeof value === 'boolean' ? (value ? 'yes' : 'no') : escapeText(String(value))
}

export function formatSize(bytes: number): string {
  for (const [unit, size] of Object.entries(SHOWN_SIZE_UNITS)) {
    if (bytes >= size) return `${(bytes / size).toFixed(1)} ${unit}`
  }
  return `${bytes} B`
}

export function formatAge(ms: number | null): string {
  if (ms === null) return 'never'
  if (ms < 1000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${(ms / 1000).toFixed(1)} s`
  return ms < 7_200_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 3_600_000).toFixed(1)} h`
}
