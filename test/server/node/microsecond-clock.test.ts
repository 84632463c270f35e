import { expect, test } from 'vitest'
import { HybridClock, msFromHybrid } from '../../../src/core/causality/hybrid-clock.ts'
import { MicrosecondClock } from '../../../src/server/node/microsecond-clock.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'

const START_MS = Date.UTC(2030, 0, 1)

function start() {
  const time = { elapsedMs: 0, stepMs: 0 }
  const clock = { now: () => Math.floor(START_MS + time.stepMs + time.elapsedMs), monotonic: () => time.elapsedMs }
  const hybrid = new HybridClock(500)
  return { time, clock, hybrid, micros: new MicrosecondClock(clock as Clock, hybrid) }
}

test('the time has the fraction of a millisecond, and follows steps of the wall clock', () => {
  const { time, micros } = start()
  micros.next()
  time.elapsedMs = 7.5
  expect(micros.next() / 1000 - START_MS).toBeCloseTo(7.5, 1)
  for (const stepMs of [60_000, -60_000]) {
    time.stepMs = stepMs
    time.elapsedMs++
    expect(Math.abs(micros.next() / 1000 - START_MS - stepMs - time.elapsedMs)).toBeLessThan(1)
  }
})

test('a flood of readings does not push the clock for expiry ahead', () => {
  const { time, clock, hybrid, micros } = start()
  for (; time.elapsedMs < 10; time.elapsedMs += 0.0002) micros.next()
  expect(msFromHybrid(hybrid.read(clock.now())) - clock.now()).toBeLessThanOrEqual(1)
})
