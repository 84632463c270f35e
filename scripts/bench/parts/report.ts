// Output formatting shared by the benchmarks.

import { cpus, release, totalmem } from 'node:os'
import Table from 'cli-table3'

export function processorName(): string {
  return cpus()[0]?.model ?? 'an unknown processor'
}

export function machineLine(): string {
  const memory = (totalmem() / 2 ** 30).toFixed(0)
  return `${processorName()}, ${cpus().length} cores, ${memory} GiB, Linux ${release()}, Node ${process.version}`
}

export function verdict(target: string, met: boolean): string {
  return `${target} ${met ? 'met' : 'MISSED'}`
}

export function tableOf(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const table = new Table({ head: [...head], style: { head: [], border: [] } })
  for (const row of rows) table.push([...row])
  return table.toString()
}

export function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

export function whole(value: number): string {
  return Number.isFinite(value) ? Math.round(value).toLocaleString('en') : String(value)
}

export function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1)
}

/** Prints progress to stderr, so that stdout holds only the results. */
export function printStatus(line: string): void {
  console.error(line)
}
