// A blocked event loop shows in the difference between two readings of the delay histogram.

import { setTimeout as delay } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { percentileOf, windowOf } from '../../scripts/harness/statistics.ts'
import { watchEventLoop } from '../../src/http/event-loop-watch.ts'
import type { LatencyHistogram } from '../../src/telemetry/latency.ts'

test('blocking the event loop is recorded as a delay of that length', async () => {
  const watch = watchEventLoop()
  const read = (): LatencyHistogram => structuredClone(watch.metrics().eventLoopDelaySeconds)
  while (read().count < 3) await delay(5)
  const before = read()
  const until = performance.now() + 120
  while (performance.now() < until);
  while (read().count <= before.count) await delay(1)
  const held = windowOf(before, read())
  expect(percentileOf(held, 100)).toBeGreaterThanOrEqual(0.1)
  watch.stop()
  const { count } = read()
  await delay(30)
  expect(read().count).toBe(count)
})
