// Formats the results of the requests benchmark: as Markdown for docs/reference/performance.md, and as code for the planner.

import { MEASURED_ROWS } from '../../../src/capacity/measured.ts'
import { markdown, whole } from '../parts/report.ts'
import type { Footprint } from './footprint.ts'
import type { Figures } from './measure.ts'
import { GROUPS, type Operation, rowName, type Scenario } from './rows.ts'

export interface Result {
  readonly scenario: Scenario
  readonly operation: Operation
  readonly figures: Figures
  /** The figures of the release or of the scenario's control, if there was one. */
  readonly baseline: Figures | undefined
}

const micros = (value: number): string => (value < 100 ? value.toFixed(1) : whole(value))
const known = (value: number, text = whole(value)): string => (Number.isNaN(value) ? '' : text)
const megabytes = (bytes: number): string => `${whole(bytes / 1e6)} MB`

const COLUMNS = {
  'CPU µs': ({ cpuMicroseconds }) => micros(cpuMicroseconds),
  'Per CPU-second': ({ cpuMicroseconds }) => whole(1e6 / cpuMicroseconds),
  'Per second': ({ perSecond, failed }) => whole(perSecond) + (failed > 0 ? ` (${whole(failed)} FAILED)` : ''),
  'p99 ms': ({ p99Ms }) => known(p99Ms, p99Ms.toFixed(1)),
  'Heap bytes': ({ heapBytes }) => known(heapBytes),
  'Client bytes': ({ clientBytes }) => known(clientBytes),
  'Peer bytes': ({ peerBytes }) => known(peerBytes),
} satisfies Record<string, (figures: Figures) => string>
const COMPARED = ['CPU µs', 'Heap bytes', 'Per second', 'p99 ms'] as const

/** One row's result as soon as it is known. Its rounds show how steady it was. */
export function progressOf(name: string, figures: Figures): string {
  const { cpuMicroseconds, cpuMicrosecondsByRound, totalCpuMicroseconds, heapBytes, failed, firstFailure } = figures
  const rounds = `rounds ${cpuMicrosecondsByRound.map(micros).join(' ')}; ${micros(totalCpuMicroseconds)} with background work`
  const failures = failed === 0 ? '' : `\n  ${whole(failed)} operations FAILED, first ${firstFailure}`
  return `${name}: ${micros(cpuMicroseconds)} µs (${rounds})${known(heapBytes, `, ${whole(heapBytes)} heap bytes`)}${failures}`
}

/** One table for each group of rows, without the columns that would be empty. */
export function tablesOf(results: readonly Result[]): string[] {
  return Object.values(GROUPS).flatMap((scenarios) => {
    const own = results.filter(({ scenario }) => scenarios.some(({ name }) => name === scenario.name))
    const columns = Object.entries(COLUMNS).filter(([, cell]) => own.some(({ figures }) => cell(figures) !== ''))
    const rows = own.map(({ scenario, operation, figures }) => [
      `\`${rowName(scenario, operation)}\``,
      scenario.title,
      ...columns.map(([, cell]) => cell(figures)),
    ])
    return rows.length === 0 ? [] : [markdown(['Row', 'Load', ...columns.map(([name]) => name)], rows)]
  })
}

/** Compares rows with their baselines. The ratio is of operations per CPU-second, so above 1 the row is faster. */
export function comparisonOf(results: readonly Result[], release: string): string[] {
  const rows = results.flatMap(({ scenario, operation, figures, baseline }) => {
    if (baseline === undefined) return []
    const against = scenario.control ? `\`${rowName(scenario.control, operation)}\`` : release
    const ratios = (['cpuMicroseconds', 'totalCpuMicroseconds'] as const).map((cpu) => baseline[cpu] / figures[cpu])
    const pairs = COMPARED.map((name) => [figures, baseline].map(COLUMNS[name]).filter(Boolean).join(' / '))
    return [[`\`${rowName(scenario, operation)}\``, against, ...ratios.map((ratio) => ratio.toFixed(2)), ...pairs]]
  })
  return rows.length === 0 ? [] : [markdown(['Row', 'Against', 'Ratio', 'With background work', ...COMPARED], rows)]
}

/** The working tree's footprint comes first, and then the release's, if any. */
export function footprintTable(footprints: readonly Footprint[]): string[] {
  const cell = (field: keyof Footprint): string => footprints.map((one) => megabytes(one[field])).join(' / ')
  const rows = [
    ['Idle and empty', cell('idleBytes')],
    ['Busy', cell('busyBytes')],
  ]
  return footprints.length === 0 ? [] : [markdown(['Installed node', 'Process overhead'], rows)]
}

/** The declaration of `MEASURED_ROWS` with these results, rounded as in the tables, if they include all its rows. */
export function plannerRowsOf(results: readonly Result[]): string[] {
  const lines = []
  for (const name of Object.keys(MEASURED_ROWS)) {
    const figures = results.find(({ scenario, operation }) => rowName(scenario, operation) === name)?.figures
    if (figures === undefined) return []
    const cell = (column: keyof typeof COLUMNS): string => String(Number(COLUMNS[column](figures).replaceAll(',', '')))
    const bytes = `clientBytes: ${cell('Client bytes')}, peerBytes: ${cell('Peer bytes')}`
    lines.push(`  '${name}': { cpuMicroseconds: ${cell('CPU µs')}, ${bytes} },\n`)
  }
  return [`For src/capacity/measured.ts:\n\nexport const MEASURED_ROWS = {\n${lines.join('')}}`]
}
