// A blocked event loop shows in the difference between two readings of the delay histogram.

import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { percentileOf, windowOf } from '../../../scripts/harness/statistics.ts'
import { watchEventLoop } from '../../../src/server/http/guards/event-loop-watch.ts'
import type { LatencyHistogram } from '../../../src/support/telemetry/latency.ts'

test('blocking the event loop is recorded as a delay of that length, less one interval', async () => {
  const watch = watchEventLoop()
  const read = (): LatencyHistogram => structuredClone(watch.metrics().eventLoopDelaySeconds)
  while (read().count < 3) await delay(5)
  const before = read()
  const until = performance.now() + 220
  while (performance.now() < until);
  while (read().count <= before.count) await delay(1)
  const held = windowOf(before, read())
  expect(percentileOf(held, 100)).toBeGreaterThanOrEqual(0.1)
  expect(watch.intervals.max).toBeGreaterThanOrEqual(0.11e9)
  watch.stop()
  const { count } = read()
  await delay(130)
  expect(read().count).toBe(count)
})

test('a waiting loop is sampled every 100 ms, and a busy one every 10 ms', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals())
  let waitingShare = 0.9
  const clock = { nowMs: 0, now: () => clock.nowMs, nodeTiming: { idleTime: 0 } }
  vi.stubGlobal('performance', clock)
  const watch = watchEventLoop()
  const samplesInSecond = (): number => {
    const { count } = watch.intervals
    for (let ms = 0; ms < 1000; ms++) {
      clock.nowMs++
      clock.nodeTiming.idleTime += waitingShare
      vi.advanceTimersByTime(1)
    }
    return watch.intervals.count - count
  }
  expect(samplesInSecond()).toBe(10)
  expect(watch.intervals.max / 1e6).toBeCloseTo(10, 1)
  waitingShare = 0.1
  samplesInSecond()
  expect(samplesInSecond()).toBe(100)
  watch.stop()
})
