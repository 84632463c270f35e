// Live charts of the requests, latency and errors of the cluster or of one member. The tab collects them, so they cover
// only the time for which it has polled. The rest of the time axis is shaded.

import { useEffect, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import { formatLatency, formatRate, sum } from '../ui/format.ts'
import { asOf, noneSeen, type Rates, type Sample, type Span, watchedSpans, WINDOW_MS } from './rates.ts'

type Series = readonly (readonly [field: keyof Rates, label: string, colour: string])[]

const REQUESTS: Series = [
  ['reads', 'Reads', '#5b6cf0'],
  ['writes', 'Writes', '#2aa6a0'],
  ['batches', 'Batches', '#d9a13b'],
  ['redis', 'Redis', '#a377d9'],
]
const LATENCY: Series = [
  ['p99', 'p99', '#5b6cf0'],
  ['p50', 'Median', '#2aa6a0'],
]
const ERRORS: Series = [
  ['failed', 'Failed', '#e5534b'],
  ['shed', 'Refused for overload', '#d9a13b'],
]
const RATE = { unit: 'per second', format: formatRate, isSummed: true }
const PERCENTILE = { unit: 'p99', format: formatLatency, isSummed: false }
/** In seconds. The time axis starts short, so that a page that was just opened does not show empty charts. */
const SPANS = [30, 60]
/** These greys are legible on both themes, so a change of theme needs no redraw. */
const AXIS = { stroke: '#7d8698', font: '11px Inter, system-ui, sans-serif', ticks: { show: false } }

const UNWATCHED_FILL = '#7d86981f'

export function Charts(props: { history: readonly Sample[] }) {
  const history = asOf(props.history, Date.now())
  const ifFlat = (series: Series, things: string): string | null =>
    history.some((sample) => series.some(([field]) => sample[field])) ? null : noneSeen(things, history)
  const idle = ifFlat(REQUESTS, 'requests')
  return (
    <div class="stack tight">
      <div class="thirds">
        <Chart title="Requests" series={REQUESTS} {...RATE} history={history} note={idle} />
        <Chart title="Latency" series={LATENCY} {...PERCENTILE} history={history} note={idle} />
        <Chart title="Errors" series={ERRORS} {...RATE} history={history} note={ifFlat(ERRORS, 'errors')} />
      </div>
      <p class="note">
        The charts cover only the time that this tab has watched. Nothing is known about the shaded time.
      </p>
    </div>
  )
}

interface Props {
  readonly title: string
  readonly unit: string
  readonly series: Series
  readonly history: readonly Sample[]
  /** Shown over a chart that has nothing to draw. */
  readonly note: string | null
  readonly format: (value: number) => string
  /** Whether the headline is the sum of the series, or the first of them. */
  readonly isSummed: boolean
}

function Chart({ title, unit, series, history, note, format, isSummed }: Props) {
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  /** Relative to the latest sample. */
  const watched = useRef<readonly Span[]>([])
  const [pointed, setPointed] = useState<number | null>(null)
  useEffect(() => {
    const element = box.current
    if (!element) return undefined
    const chart = new uPlot(
      optionsOf(series, format, setPointed, () => watched.current),
      [[]],
      element,
    )
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: element.clientHeight }),
    )
    observer.observe(element)
    plot.current = chart
    return () => {
      observer.disconnect()
      chart.destroy()
    }
  }, [])
  useEffect(() => {
    const nowMs = history.at(-1)?.atMs ?? 0
    const columns = series.map(([field]) => {
      const values = history.map((sample) => sample[field] ?? null)
      return values.some(Boolean) ? values : values.map(() => null)
    })
    watched.current = watchedSpans(history).map(({ fromMs, toMs }) => ({ fromMs: fromMs - nowMs, toMs: toMs - nowMs }))
    plot.current?.setData([history.map(({ atMs }) => (atMs - nowMs) / 1000), ...columns])
  }, [history])

  const shown = history[pointed ?? -1] ?? history.at(-1)
  const values = series.map(([field]) => shown?.[field])
  const headline = values[0] === undefined ? undefined : isSummed ? sum(values.map((value) => value ?? 0)) : values[0]
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {headline === undefined ? (
          <p class="note">{shown?.reads === undefined ? 'not measured' : '–'}</p>
        ) : (
          <p>
            <strong class="figure">{format(headline)}</strong> <span class="note">{unit}</span>
          </p>
        )}
      </header>
      <div ref={box} class="plot" aria-hidden="true" />
      {note !== null && <p class="note">{note}</p>}
      <ul class="legend">
        {series.map(([, label, colour], index) => {
          const value = values[index]
          return (
            <li>
              <i class="swatch" style={{ background: colour }} /> {label}{' '}
              <b>{value === undefined ? '–' : format(value)}</b>
            </li>
          )
        })}
      </ul>
    </section>
  )
}

function optionsOf(
  series: Series,
  format: Props['format'],
  onPoint: (index: number | null) => void,
  watched: () => readonly Span[],
): uPlot.Options {
  return {
    width: 300,
    height: 120,
    padding: [8, 14, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: {
      setCursor: [(chart) => onPoint(chart.cursor.idx ?? null)],
      drawAxes: [(chart) => shadeUnwatched(chart, watched())],
    },
    scales: {
      x: { time: false, range: (_chart, min) => [-(SPANS.find((span) => span >= -(min ?? 0)) ?? WINDOW_MS / 1000), 0] },
      y: { range: (_chart, _min, max) => [0, Math.max(1, (max ?? 0) * 1.15)] },
    },
    axes: [
      {
        ...AXIS,
        size: 22,
        grid: { show: false },
        splits: (_chart, _axis, min) => [min, min / 2, 0],
        values: (_chart, splits) => splits.map((at) => (at === 0 ? 'now' : `${-at} s ago`)),
      },
      {
        ...AXIS,
        size: 50,
        space: 28,
        grid: { stroke: '#7d869826', width: 1 },
        values: (_chart, splits) => splits.map((value) => (value === 0 ? '0' : format(value))),
      },
    ],
    series: [
      {},
      ...series.map(([, , stroke]) => ({
        stroke,
        width: 1.75,
        fill: `${stroke}14`,
        points: { show: false, filter: isolated },
      })),
    ],
  }
}

function shadeUnwatched(chart: uPlot, watched: readonly Span[]): void {
  const { ctx, bbox } = chart
  const xOf = (ms: number): number => Math.max(bbox.left, chart.valToPos(ms / 1000, 'x', true))
  let left = bbox.left
  ctx.save()
  ctx.fillStyle = UNWATCHED_FILL
  for (const { fromMs, toMs } of [...watched, { fromMs: 0, toMs: 0 }]) {
    ctx.fillRect(left, bbox.top, xOf(fromMs) - left, bbox.height)
    left = xOf(toMs)
  }
  ctx.restore()
}

/** A sample between two gaps has no line, so it is drawn as a point. */
function isolated(chart: uPlot, series: number): number[] {
  const values = Array.from(chart.data[series] ?? [], (value) => value ?? null)
  const isKnown = (index: number): boolean => (values[index] ?? null) !== null
  return [...values.keys()].filter((index) => isKnown(index) && !isKnown(index - 1) && !isKnown(index + 1))
}
