// Formats the results of the requests benchmark as Markdown.

import { MEASURED_TRAFFIC } from '../../../src/tools/capacity/measured.ts'
import { median } from '../../harness/statistics.ts'
import { figure, headlineFigure } from '../parts/figures.ts'
import { markdown, whole } from '../parts/report.ts'
import type { Footprint } from './footprint.ts'
import type { Result, Side, Trial } from './measure.ts'
import { isOfSize, type Row } from './rows.ts'

type Column = readonly [title: string, field: keyof Trial]

const CPU: Column = ['CPU µs', 'cpuMicroseconds']
const RATE: Column = ['Per second', 'perSecond']
const LATENCIES: readonly Column[] = [
  ['p50 ms', 'p50Ms'],
  ['p99 ms', 'p99Ms'],
]
const COLUMNS: readonly Column[] = [CPU, RATE, ...LATENCIES]
const CPU_TITLES = ['CPU µs of a read', 'CPU µs of a write']
/** Two runs of the same code differ by up to this ratio. */
const NOISE = 1.1

export function valuesOf(side: Side | undefined, field: keyof Trial): number[] {
  return side?.trials.map((trial) => trial[field]) ?? []
}

/** How many times better `value` is than `other`. */
function gainOf(value: number, other: number, field: keyof Trial): number {
  return field === 'perSecond' ? value / other : other / value
}

/** The gain of `side` over `other` in each round. Their trials were adjacent, so drift cancels out. */
function gains(side: Side | undefined, other: Side | undefined, field: keyof Trial): number[] {
  const others = valuesOf(other, field)
  return valuesOf(side, field).map((value, round) => gainOf(value, others[round] ?? Number.NaN, field))
}

/** The working tree comes first in a result. `release` is the name of its baseline, and any other store is a rival. */
function sidesOf(
  { sides: [own, ...others] }: Result,
  release: string,
): Record<'own' | 'baseline' | 'rival', Side | undefined> {
  const { baseline, rival } = Object.groupBy(others, ({ store }) => (store.name === release ? 'baseline' : 'rival'))
  return { own, baseline: baseline?.[0], rival: rival?.[0] }
}

/** A rival has a line below the row's own, and the figure that is better by more than the noise is bold. */
export function rowsTable(results: readonly Result[], release: string): string {
  const gainColumns = results.some((result) => sidesOf(result, release).baseline) ? [CPU, RATE] : []
  const cells = (side: Side | undefined, other: Side | undefined): string[] =>
    COLUMNS.map(([, field]) => {
      const text = figure(valuesOf(side, field))
      return gainOf(median(valuesOf(side, field)), median(valuesOf(other, field)), field) > NOISE ? `**${text}**` : text
    })
  const lines = results.flatMap((result) => {
    const { own, baseline, rival } = sidesOf(result, release)
    const warning = result.sides.some(({ failures }) => failures.length > 0) ? ' FAILED' : ''
    const ratios = gainColumns.map(([, field]) => figure(gains(own, baseline, field)))
    const line = [`\`${result.row.name}\`${warning}`, ...cells(own, rival), ...ratios]
    return rival ? [line, [`↳ ${rival.store.name}`, ...cells(rival, own), ...ratios.map(() => '')]] : [line]
  })
  const gainTitles = gainColumns.map((column) => `${column === CPU ? 'CPU' : 'Rate'} gain over ${release}`)
  return markdown(['Row', ...COLUMNS.map(([title]) => title), ...gainTitles], lines)
}

/** The README's summary of the HTTP rows: a lone caller for latency, and many callers for throughput. */
export function headlineTable(results: readonly Result[]): string {
  const columns = [RATE, ...LATENCIES, CPU]
  const lines = results
    .filter(({ row }) => row.scenario.name === 'http')
    .map((result) => [
      labelOf(result.row),
      ...columns.map(([, field]) => headlineFigure(valuesOf(result.sides[0], field))),
    ])
  return markdown(['HTTP quorums', ...columns.map(([title]) => title)], lines)
}

function labelOf({ operation, callers, scenario }: Row): string {
  return `${operation === 'get' ? 'Reads' : 'Writes'}, ${whole(callers * scenario.depth)} in flight`
}

export function sizesTable(results: readonly Result[]): string {
  const lines = [
    cpuLine(results, '3', 'size-3-*'),
    cpuLine(results, '12', 'size-12-*-1536'),
    cpuLine(results, '12, one caller each', 'size-12-*-12'),
  ]
  return markdown(['Nodes', ...CPU_TITLES], lines)
}

/** How often the nodes write to a socket or a file for one request of the `size` rows. Shared messages take one call. */
export function sharingTable(results: readonly Result[]): string {
  const sized = results.filter(({ row }) => isOfSize(row))
  const lines = [...Map.groupBy(sized, ({ row }) => loadOf(row))].map(([load, own]) => {
    const callsOf = (operation: Row['operation']): string =>
      headlineFigure(valuesOf(own.find(({ row }) => row.operation === operation)?.sides[0], 'writeCalls'))
    return [load, callsOf('get'), callsOf('put')]
  })
  return markdown(['Nodes and callers', 'System calls of a read', 'Of a write'], lines)
}

function loadOf({ scenario, callers }: Row): string {
  const nodes = Number(scenario.name.split('-')[1])
  return `${nodes} nodes, ${scenario.via === 'client' ? `${callers} in one Node client` : `${callers / nodes} each`}`
}

export function tlsTable(results: readonly Result[]): string {
  const lines = [cpuLine(results, 'Plain', 'http-*-96'), cpuLine(results, 'With TLS', 'tls-*')]
  return markdown(['3 nodes, 96 in flight', ...CPU_TITLES], lines)
}

/** In `name`, a star stands for the operation. */
function cpuLine(results: readonly Result[], label: string, name: string): string[] {
  const cpuOf = (operation: string): string => {
    const result = results.find(({ row }) => row.name === name.replace('*', operation))
    return headlineFigure(valuesOf(result?.sides[0], 'cpuMicroseconds'))
  }
  return [label, cpuOf('get'), cpuOf('put')]
}

/** The rows that another store has run too. The ratio is Quorate's CPU time divided by that store's. */
export function rivalsTable(results: readonly Result[]): string {
  const lines = results.flatMap(({ row, sides: [own, rival] }) => {
    if (rival === undefined) return []
    const [ours, theirs] = [valuesOf(own, 'cpuMicroseconds'), valuesOf(rival, 'cpuMicroseconds')]
    const ratio = headlineFigure([median(ours) / median(theirs)])
    return [[rival.store.name, labelOf(row), headlineFigure(ours), headlineFigure(theirs), ratio]]
  })
  return markdown(['Beside', 'Load', 'Quorate, CPU µs', 'The other, CPU µs', 'Ratio'], lines)
}

export function trafficTable(results: readonly Result[]): string {
  const lines = results
    .filter(({ row }) => row.name in MEASURED_TRAFFIC)
    .map(({ row, sides: [own] }) => [
      `Bytes of \`${row.name}\``,
      ...(['clientBytes', 'peerBytes'] as const).map((field) => figure(valuesOf(own, field))),
    ])
  return markdown(['Traffic', 'Between client and node', 'Between nodes'], lines)
}

export function footprintTable(footprints: readonly Footprint[]): string {
  return markdown(
    ['Installed node', ...footprints.map(({ name }) => name)],
    [
      ['Start until ready, ms', ...footprints.map(({ startMs }) => figure(startMs))],
      ['Process overhead when idle, MB', ...footprints.map(({ idleMegabytes }) => figure(idleMegabytes))],
      ['Process overhead when busy, MB', ...footprints.map(({ busyMegabytes }) => figure(busyMegabytes))],
    ],
  )
}
