// Writes the results of the requests benchmark into the manual and the capacity planner.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MEASURED_ROWS, MEASURED_TRAFFIC } from '../../../src/tools/capacity/measured.ts'
import { MAIN } from '../../harness/node-process.ts'
import { PROJECT_ROOT } from '../../release/checkout.ts'
import { roundedMedian } from '../parts/figures.ts'
import { publishBlock, rewrite } from '../parts/manual.ts'
import { latencyChart } from './chart.ts'
import type { Footprint } from './footprint.ts'
import type { Result, Turn } from './measure.ts'
import { footprintTable, headlineTable, trafficTable, valuesOf } from './tables.ts'

const CHART = 'scripts/bench/latency.svg'
const COSTS = 'src/tools/capacity/measured.ts'
const EXAMPLES = 'docs/operations/capacity.md'

/** Publishes a table of rows, and whatever else is derived from them. */
export function publishTable(name: string, table: string, results: readonly Result[]): void {
  if (name === 'latency') writeFileSync(join(PROJECT_ROOT, CHART), latencyChart(results))
  else publishBlock(name, table)
  if (name === 'five-siblings') publishBlock('headline', headlineTable(results))
  if (name === 'siblings') publishBlock('traffic', trafficTable(results))
  for (const { row, sides } of results) {
    const cost = (field: keyof Turn): number => roundedMedian(valuesOf(sides[0], field))
    if (row.name in MEASURED_ROWS) setCost(`'${row.name}': `, /[\d.]+/, `${cost('cpuMicroseconds')}`)
    if (row.name in MEASURED_TRAFFIC)
      setCost(`'${row.name}': `, /\{.*\}/, `{ clientBytes: ${cost('clientBytes')}, peerBytes: ${cost('peerBytes')} }`)
  }
}

export function publishFootprints(footprints: readonly Footprint[]): void {
  publishBlock('footprint', footprintTable(footprints))
}

function setCost(property: string, old: RegExp, value: string): void {
  rewrite(COSTS, (source) => source.replace(new RegExp(`(?<=^  ${property})${old.source}`, 'm'), value))
}

/** Runs the planner's examples with the costs that are now in the sources, and replaces their output. */
export function publishPlans(): void {
  rewrite(EXAMPLES, (page) =>
    page.replace(
      /^(\$ .* (plan-capacity (?:.*\\\n)*.*)\n)([^`]+)/gm,
      (_, command: string, words: string, shown: string) => {
        const args = [MAIN, ...words.split(/[\s\\]+/)]
        return command + excerptsOf(execFileSync(process.execPath, args, { encoding: 'utf8', stdio: 'pipe' }), shown)
      },
    ),
  )
}

/** Takes the same excerpts from `report` that `shown` has of an earlier one. An excerpt is found by its first label. */
export function excerptsOf(report: string, shown: string): string {
  const lines = report.split(/(?<=\n)/)
  const labelOf = (line = ''): string | undefined => line.split(/ {2}|\n/)[0]
  const excerpts = shown.split(/^…\n/m).map((excerpt) => {
    const from = lines.findIndex((line) => labelOf(line) === labelOf(excerpt))
    return from < 0 ? excerpt : lines.slice(from, from + excerpt.split('\n').length - 1).join('')
  })
  return excerpts.join('…\n')
}
