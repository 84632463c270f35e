// The metrics of one scrape. The node keeps its own counts, so every scrape builds a new set from them and nothing
// stale is left behind.

import { Counter, Gauge, Registry } from '@prometheus-io/client'
import { unicodeEscape } from '../escape-text.ts'
import { histogramText, type LabelledHistogram } from './histogram-text.ts'

export type Sample = readonly [labels: Readonly<Record<string, string | number>>, value: number]

/** One value, a value for each label set, or null for a metric that has no value at the moment. */
export type Samples = number | readonly Sample[] | null

export class MetricSet {
  readonly #registry = new Registry()
  readonly #histograms: string[] = []

  gauge(name: string, help: string, samples: Samples): void {
    const gauge = new Gauge({ name, help, labelNames: labelNamesOf(samples), registers: [this.#registry] })
    // The client initializes a metric without labels to 0, which would look like a measurement.
    if (listOf(samples).length === 0) gauge.remove()
    for (const [labels, value] of listOf(samples)) gauge.set(printable(labels), value)
  }

  counter(name: string, help: string, samples: Samples): void {
    const counter = new Counter({ name, help, labelNames: labelNamesOf(samples), registers: [this.#registry] })
    for (const [labels, value] of listOf(samples)) counter.inc(printable(labels), Math.max(0, value))
  }

  histogram(name: string, help: string, rows: readonly LabelledHistogram[]): void {
    this.#histograms.push(histogramText(name, help, rows))
  }

  async text(): Promise<string> {
    return [await this.#registry.metrics(), ...this.#histograms].join('\n')
  }
}

function labelNamesOf(samples: Samples): string[] {
  return Object.keys(listOf(samples)[0]?.[0] ?? {})
}

/** Leaves out values that are not finite: a NaN would keep every alert on the metric from firing. */
function listOf(samples: Samples): readonly Sample[] {
  const list: readonly Sample[] = typeof samples === 'number' ? [[{}, samples]] : (samples ?? [])
  return list.filter(([, value]) => Number.isFinite(value))
}

/**
 * Characters that a terminal acts on, except the line feed, for which the text format has an escape. It also matches a
 * backslash that looks like the start of an escape, so that two names never share a series.
 */
const UNPRINTABLE = /(?!\n)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]|\\(?=u[0-9a-f]{4})/gu

/** Clients choose some label values, such as the names of buckets. */
function printable(labels: Sample[0]): Sample[0] {
  const escaped = Object.entries(labels).map(
    ([name, value]) => [name, String(value).replace(UNPRINTABLE, unicodeEscape)] as const,
  )
  return Object.fromEntries(escaped)
}
