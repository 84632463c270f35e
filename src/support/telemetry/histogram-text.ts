// Formats histograms that were recorded elsewhere as Prometheus text (format 0.0.4); the client can export only its
// own.
// Invariant: buckets are cumulative and end in +Inf, whose value is the count.

import type { LatencyHistogram } from './latency.ts'

export interface LabelledHistogram {
  readonly labels: Readonly<Record<string, string>>
  readonly histogram: LatencyHistogram
}

/** Ends in a newline. */
export function histogramText(name: string, help: string, rows: readonly LabelledHistogram[]): string {
  const lines = [`# HELP ${name} ${help.replace(/\\/g, '\\\\').replace(/\n/g, '\\n')}`, `# TYPE ${name} histogram`]
  for (const { labels, histogram } of rows) {
    const shared = Object.entries(labels).map(([label, value]) => `${label}="${escapeLabel(value)}"`)
    const bucket = (le: string, value: number): void => {
      lines.push(`${name}_bucket{${[...shared, `le="${le}"`].join(',')}} ${value}`)
    }
    let total = 0
    for (const [index, bound] of histogram.bounds.entries()) {
      total += histogram.counts[index] ?? 0
      bucket(String(bound), total)
    }
    bucket('+Inf', histogram.count)
    const suffix = shared.length > 0 ? `{${shared.join(',')}}` : ''
    lines.push(`${name}_sum${suffix} ${histogram.sum}`, `${name}_count${suffix} ${histogram.count}`)
  }
  return `${lines.join('\n')}\n`
}

function escapeLabel(value: string): string {
  return value.replace(/\\/g, '\\\\').replace(/"/g, '\\"').replace(/\n/g, '\\n')
}
