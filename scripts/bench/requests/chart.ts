// Draws latency against load as SVG, with a panel for each operation. Both axes are logarithmic. An image cannot know
// whether its page is light or dark, so it has no background, and its colours are of medium brightness.

import { median } from '../../harness/statistics.ts'
import { isUnsteady } from '../parts/figures.ts'
import { whole } from '../parts/report.ts'
import type { Result } from './measure.ts'
import { valuesOf } from './tables.ts'

const INK = '#757d87'
/** One for each store. Blue and orange stay distinct with the common kinds of colour blindness. */
const COLOURS = ['#2b7de9', '#d06a00']
const PERCENTILES = [
  { field: 'p50Ms', label: 'p50', dashes: 'none' },
  { field: 'p99Ms', label: 'p99', dashes: '6 4' },
] as const
const WIDTH = 860
const HEIGHT = 420
const PANEL = { left: 62, step: 425, width: 360, padding: 26, top: 36, bottom: 326 }
const LEGEND_Y = 404
/** A store that serves less than this share of the offered rate has fallen behind. */
const KEPT_UP_SHARE = 0.9

const text = (x: number, y: number, content: string, anchor = 'middle', more = ''): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}" ${more}>${content}</text>`
const path = (points: readonly string[], colour: string, more = ''): string =>
  `<path d="M${points.join('L')}" fill="none" stroke="${colour}" ${more}/>`
const dot = (x: number, y: number, colour: string, isFilled: boolean): string =>
  `<circle cx="${x}" cy="${y}" r="4" fill="${isFilled ? colour : 'none'}" stroke="${colour}" stroke-width="1.5"/>`

/** The results must be those of rates that double from one row to the next. */
export function latencyChart(results: readonly Result[]): string {
  const all = results.flatMap(({ sides }) =>
    sides.flatMap(({ turns }) => turns.flatMap((one) => [one.p50Ms, one.p99Ms])),
  )
  const steps = [0.1, 0.3, 1, 3, 10, 30, 100, 300, 1000, 3000, 10_000, 30_000, 100_000]
  const low = steps.findLast((step) => step <= Math.min(...all)) ?? 0.1
  const high = steps.find((step) => step >= Math.max(...all)) ?? 100_000
  const yOf = (ms: number): number =>
    Math.round(PANEL.bottom - ((PANEL.bottom - PANEL.top) * Math.log(ms / low)) / Math.log(high / low))
  const ticks = steps.filter((step) => step >= low && step <= high)
  const panels = [...Map.groupBy(results, ({ row }) => row.operation).values()].flatMap((rows, at) =>
    panelOf(rows, PANEL.left + at * PANEL.step, ticks, yOf).toArray(),
  )
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="14" fill="${INK}">`,
    '<title>Latency against load</title>',
    text(-(PANEL.top + PANEL.bottom) / 2, 14, 'Latency in ms', 'middle', 'transform="rotate(-90)"'),
    ...panels,
    ...legendOf(results[0]?.sides.map(({ store }) => store.name) ?? []),
    '</svg>\n',
  ].join('\n')
}

function* panelOf(
  rows: readonly Result[],
  left: number,
  ticks: number[],
  yOf: (ms: number) => number,
): Generator<string> {
  const xOf = (at: number): number =>
    Math.round(left + PANEL.padding + ((PANEL.width - 2 * PANEL.padding) * at) / (rows.length - 1))
  const centre = left + PANEL.width / 2
  yield text(centre, 20, rows[0]?.row.operation === 'get' ? 'Reads' : 'Writes', 'middle', 'font-weight="bold"')
  yield text(centre, PANEL.bottom + 42, 'Requests offered per second')
  for (const ms of ticks) {
    yield path([`${left} ${yOf(ms)}`, `${left + PANEL.width} ${yOf(ms)}`], INK, 'opacity="0.3"')
    yield text(left - 6, yOf(ms) + 5, ms.toLocaleString('en'), 'end')
  }
  for (const [at, { row }] of rows.entries()) yield text(xOf(at), PANEL.bottom + 20, whole(row.ratePerSecond ?? 0))
  for (const [store, colour] of COLOURS.slice(0, rows[0]?.sides.length).entries()) {
    for (const [percentile, { field, dashes }] of PERCENTILES.entries()) {
      // The line has a gap at an unsteady figure, because a line across it would suggest a value.
      const points = new Map<number, string>()
      for (const [at, { row, sides }] of rows.entries()) {
        const values = valuesOf(sides[store], field)
        // The series are shifted a little, so that their bars do not hide each other.
        const x = xOf(at) - 6 + 8 * store + 4 * percentile
        yield path([`${x} ${yOf(Math.min(...values))}`, `${x} ${yOf(Math.max(...values))}`], colour, 'opacity="0.7"')
        if (isUnsteady(values)) continue
        const y = yOf(median(values))
        const keptUp = median(valuesOf(sides[store], 'perSecond')) >= KEPT_UP_SHARE * (row.ratePerSecond ?? 0)
        const point = `${x} ${y}`
        points.set(at, point)
        const previous = points.get(at - 1)
        if (previous !== undefined)
          yield path([previous, point], colour, `stroke-width="2" stroke-dasharray="${dashes}"`)
        yield dot(x, y, colour, keptUp)
      }
    }
  }
}

function* legendOf(stores: readonly string[]): Generator<string> {
  let x = PANEL.left
  for (const [at, name] of stores.entries()) {
    for (const { label, dashes } of PERCENTILES) {
      const ends = [`${x} ${LEGEND_Y - 5}`, `${x + 26} ${LEGEND_Y - 5}`]
      yield path(ends, COLOURS[at] ?? INK, `stroke-width="2" stroke-dasharray="${dashes}"`)
      yield text(x + 32, LEGEND_Y, `${name} ${label}`, 'start')
      x += 140
    }
  }
  yield dot(x + 4, LEGEND_Y - 5, INK, false)
  yield text(x + 16, LEGEND_Y, 'Fell behind the rate', 'start')
}
