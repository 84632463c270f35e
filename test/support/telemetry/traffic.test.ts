// The totals that `/v1/overview` reports for one node.

import { expect, test } from 'vitest'
import { RouteLatency } from '../../../src/support/telemetry/latency.ts'
import { TrafficMeter } from '../../../src/support/telemetry/traffic.ts'

test('requests are summed by kind, a miss is no failure, and an untimed route adds no latency', () => {
  const meter = new TrafficMeter()
  const [get, list] = [new RouteLatency('GET', 'key', []), new RouteLatency('GET', 'list', [])]
  meter.include('reads', get)
  meter.include('reads', list, false)
  for (const status of [200, 404, 503]) get.observe(status, 0.1)
  list.observe(200, 2000)
  for (const status of [200, 429, 507]) meter.countBatchResult(status)
  const { latency, ...counters } = meter.totals()
  expect(counters).toEqual({ reads: 4, writes: 0, batches: 0, redis: 0, failed: 2, shed: 1 })
  expect(latency.filter(Boolean)).toEqual([3])
})
