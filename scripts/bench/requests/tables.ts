// Formats the results of the requests benchmark as Markdown, ready for docs/performance.md.

import { markdown, whole } from '../parts/report.ts'
import type { Figures } from './measure.ts'
import { GROUPS, type Operation, rowName, type Scenario } from './rows.ts'

export interface Result {
  readonly scenario: Scenario
  readonly operation: Operation
  readonly figures: Figures
  /** The figures of the release or of the scenario's control, if there was one. */
  readonly baseline: Figures | undefined
}

const cpu = ({ cpuMicroseconds: micros }: Figures): string => (micros < 100 ? micros.toFixed(1) : whole(micros))
const known = (value: number, text = whole(value)): string => (Number.isNaN(value) ? '' : text)
const p99 = ({ p99Ms }: Figures): string => known(p99Ms, p99Ms.toFixed(1))

/** One table for each group of rows. */
export function tablesOf(results: readonly Result[]): string[] {
  const head = ['Row', 'Load', 'CPU µs', 'Per CPU-second', 'Per second', 'p99 ms', 'Heap bytes', 'Failed']
  return Object.values(GROUPS).flatMap((scenarios) => {
    const rows = results
      .filter(({ scenario }) => scenarios.some(({ name }) => name === scenario.name))
      .map(({ scenario, operation, figures }) => [
        ...[`\`${rowName(scenario, operation)}\``, scenario.title, cpu(figures), whole(1e6 / figures.cpuMicroseconds)],
        ...[whole(figures.perSecond), p99(figures), known(figures.heapBytes), whole(figures.failed)],
      ])
    return rows.length === 0 ? [] : [markdown(head, rows)]
  })
}

/** The rows that have a baseline. The ratio is that of operations per CPU-second, so above 1 the row is the faster. */
export function comparisonOf(results: readonly Result[], release: string): string[] {
  const rows = results.flatMap(({ scenario, operation, figures, baseline }) => {
    if (baseline === undefined) return []
    const both = (cell: (side: Figures) => string): string => `${cell(figures)} / ${cell(baseline)}`
    const against = scenario.control ? `\`${rowName(scenario.control, operation)}\`` : release
    const ratio = (baseline.cpuMicroseconds / figures.cpuMicroseconds).toFixed(2)
    const rest = [both((side) => whole(side.heapBytes)), both((side) => whole(side.perSecond)), both(p99)]
    return [
      [`\`${rowName(scenario, operation)}\``, against, ratio, both(cpu), ...rest, both((side) => whole(side.failed))],
    ]
  })
  const head = ['Row', 'Against', 'Ratio', 'CPU µs', 'Heap bytes', 'Per second', 'p99 ms', 'Failed']
  return rows.length === 0 ? [] : [markdown(head, rows)]
}
