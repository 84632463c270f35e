// The Prometheus client's standard metrics are those of the latest release, and report the node's own samples of lag.

import { createHistogram } from 'node:perf_hooks'
import { expect, test, vi } from 'vitest'
import { recordedFacts } from '../../../scripts/release/surface/recorded.ts'
import { runtimeMetrics } from '../../../src/support/telemetry/runtime-metrics.ts'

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

test('the client adds no metric to those of the latest release', async () => {
  const recorded = recordedFacts('metrics')
  const families = [...(await runtimeMetrics(null)()).matchAll(/^# TYPE (\S+) (\S+)/gm)]
  expect(families.length).toBeGreaterThan(20)
  for (const [, name, type] of families) expect(recorded).toContain(`${name} is a ${type}`)
})

test('the client starts no timer that would wake an idle node', () => {
  const intervals = vi.spyOn(globalThis, 'setInterval')
  runtimeMetrics(null)
  expect(intervals.mock.calls.filter(([, ms = 0]) => ms < 86_400_000)).toEqual([])
})
