// Writes the results of the requests benchmark into the manual, or into the capacity planner.

import { execFileSync } from 'node:child_process'
import { MEASURED_ROWS, MEASURED_TRAFFIC } from '../../../src/tools/capacity/measured.ts'
import { MAIN } from '../../harness/node-process.ts'
import { roundedMedian } from '../parts/figures.ts'
import { publishBlock, rewrite } from '../parts/manual.ts'
import type { Footprint } from './footprint.ts'
import type { Result, Trial } from './measure.ts'
import {
  footprintTable,
  headlineTable,
  rivalsTable,
  rowsTable,
  sharingTable,
  sizesTable,
  tlsTable,
  trafficTable,
  valuesOf,
} from './tables.ts'

const COSTS = 'src/tools/capacity/measured.ts'
const EXAMPLES = 'docs/operations/capacity.md'
/** The scenarios that the performance page leaves to `results.md`. */
const OTHERS = ['client', 'large', 'hot', 'hot-cached']

/** `results` must have all rows. */
export function publish(machine: string, results: readonly Result[], footprints: readonly Footprint[]): void {
  const others = results.filter(({ row }) => OTHERS.includes(row.scenario.name))
  publishBlock('machine', machine)
  publishBlock('headline', headlineTable(results))
  publishBlock('tls', tlsTable(results))
  publishBlock('rivals', rivalsTable(results))
  publishBlock('footprint', footprintTable(footprints))
  publishBlock('others', rowsTable(others, 'none'))
  publishBlock('traffic', trafficTable(results))
  publishBlock('sizes', sizesTable(results))
  publishBlock('sharing', sharingTable(results))
}

/** Makes this machine the planner's reference. `results` must have all rows. */
export function publishRequestCosts(machine: string, results: readonly Result[]): void {
  rewrite(COSTS, (source) => source.replace(/(?<=REFERENCE_MACHINE =\s+)'.*'/, () => `'${machine}'`))
  for (const { row, sides } of results) {
    const cost = (field: keyof Trial): number => roundedMedian(valuesOf(sides[0], field))
    if (row.name in MEASURED_ROWS) setCost(`'${row.name}': `, /[\d.]+/, `${cost('cpuMicroseconds')}`)
    if (row.name in MEASURED_TRAFFIC)
      setCost(`'${row.name}': `, /\{.*\}/, `{ clientBytes: ${cost('clientBytes')}, peerBytes: ${cost('peerBytes')} }`)
  }
  publishPlans()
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
