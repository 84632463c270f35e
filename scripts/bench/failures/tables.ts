// The table of the failures benchmark. A tail rests on a few calls, so an unsteady figure is shown as its range.

import { headlineFigure, isUnsteady } from '../parts/figures.ts'
import { markdown, whole } from '../parts/report.ts'
import type { State, Tail } from './load.ts'

export interface Measured extends Tail {
  readonly row: string
  readonly state: State
}

const HEADLINE_STATES: readonly State[] = ['At rest', 'Killed', 'Frozen']

export function headlineTable(all: readonly Measured[]): string {
  const rows = [...Map.groupBy(all, ({ row }) => row)].map(([row, ofRow]) => [
    row,
    ...HEADLINE_STATES.map((wanted) => {
      const rounds = ofRow.filter(({ state }) => state === wanted)
      const failed = rounds.reduce((sum, round) => sum + round.failed, 0)
      const warning = failed > 0 ? ` (${whole(failed)} failed)` : ''
      return `${cellOf(rounds.map(({ p99Ms }) => p99Ms))} / ${slowestOf(rounds)}${warning}`
    }),
  ])
  return markdown(['p99 / slowest call, in ms', 'At rest', 'One of three killed', 'One of three frozen'], rows)
}

function slowestOf(rounds: readonly Tail[]): string {
  return headlineFigure([Math.max(...rounds.map(({ maxMs }) => maxMs))])
}

function cellOf(values: readonly number[]): string {
  if (!isUnsteady(values)) return headlineFigure(values)
  return `${headlineFigure([Math.min(...values)])} to ${headlineFigure([Math.max(...values)])}`
}
