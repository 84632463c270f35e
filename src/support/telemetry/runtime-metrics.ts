// The Prometheus client's standard `process_*` and `nodejs_*` metrics. Its sampler of event loop lag wakes the process a
// hundred times a second, and a longer interval would be added to every value. So that sampler is given an interval that
// practically never ends, and its gauges are filled from the node's own samples. Its sampler of event loop utilization
// would wake an idle node too, so that one gets the same interval, and its metrics are left out.

import type { Histogram } from 'node:perf_hooks'
import { collectDefaultMetrics, Gauge, Registry } from '@prometheus-io/client'

const NEVER_MS = 2 ** 31 - 1
const UTILIZATION_METRICS = ['nodejs_eventloop_utilization_summary', 'nodejs_eventloop_utilization_histogram']

const LAG_GAUGES: readonly (readonly [string, string, (intervals: Histogram) => number])[] = [
  ['min', 'The minimum recorded event loop delay.', ({ min }) => min],
  ['max', 'The maximum recorded event loop delay.', ({ max }) => max],
  ['mean', 'The mean of the recorded event loop delays.', ({ mean }) => mean],
  ['stddev', 'The standard deviation of the recorded event loop delays.', ({ stddev }) => stddev],
  ['p50', 'The 50th percentile of the recorded event loop delays.', (intervals) => intervals.percentile(50)],
  ['p90', 'The 90th percentile of the recorded event loop delays.', (intervals) => intervals.percentile(90)],
  ['p99', 'The 99th percentile of the recorded event loop delays.', (intervals) => intervals.percentile(99)],
]

/** Returns a function that renders the metrics and resets `intervals`. Without a new sample, the lag stays as it was. */
export function runtimeMetrics(intervals: Histogram | null): () => Promise<string> {
  const registry = new Registry()
  collectDefaultMetrics({
    register: registry,
    eventLoopMonitoringPrecision: NEVER_MS,
    eventLoopUtilizationTimeout: NEVER_MS,
  })
  for (const name of UTILIZATION_METRICS) registry.removeSingleMetric(name)
  const gauges = LAG_GAUGES.map(([statistic, help, read]) => {
    const name = `nodejs_eventloop_lag_${statistic}_seconds`
    registry.removeSingleMetric(name)
    return { gauge: new Gauge({ name, help, registers: [registry] }), read }
  })
  return () => {
    if (intervals !== null && intervals.count > 0) {
      for (const { gauge, read } of gauges) gauge.set(read(intervals) / 1e9)
      intervals.reset()
    }
    return registry.metrics()
  }
}
