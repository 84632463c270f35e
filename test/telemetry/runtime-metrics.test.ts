// prom-client's gauges of event loop lag report the node's own samples.

import { createHistogram } from 'node:perf_hooks'
import { expect, test } from 'vitest'
import { runtimeMetrics } from '../../src/telemetry/runtime-metrics.ts'

test('the lag gauges cover the samples since the last scrape that had any', async () => {
  const intervals = createHistogram()
  const text = runtimeMetrics(intervals)
  const maximum = async (): Promise<number> => Number(/^nodejs_eventloop_lag_max_seconds (.*)/m.exec(await text())?.[1])
  intervals.record(250e6)
  expect(await maximum()).toBeCloseTo(0.25, 2)
  expect(await maximum()).toBeCloseTo(0.25, 2)
  intervals.record(10e6)
  expect(await maximum()).toBeCloseTo(0.01, 3)
})
