// The contract of the Clock port, run against both the real and the simulated implementation.

import { describe, expect, test } from 'vitest'
import { sleep } from '../../../src/support/ports/clock.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'

/** Node rounds the start and the delay of a timer to whole milliseconds. */
const ROUNDING_MS = 2

export interface ClockSubject {
  readonly clock: Clock
  /** Lets time pass until the promise settles. */
  complete<T>(promise: Promise<T>): Promise<T>
}

export function clockContract(name: string, subject: () => ClockSubject): void {
  describe(`clock: ${name}`, () => {
    test('never runs a callback before its time, and runs it once', async () => {
      const { clock, complete } = subject()
      for (const delayMs of [0, 1, 7.5, 30]) {
        const started = clock.monotonic()
        let runs = 0
        await complete(
          new Promise<void>((resolve) => {
            clock.after(delayMs, () => {
              runs++
              resolve()
            })
          }),
        )
        expect(clock.monotonic() - started).toBeGreaterThanOrEqual(delayMs - 0.002)
        await complete(sleep(clock, 5))
        expect(runs).toBe(1)
      }
    })

    test('never runs a cancelled callback, and cancelling twice is harmless', async () => {
      const { clock, complete } = subject()
      let ran = false
      const timer = clock.after(2, () => {
        ran = true
      })
      timer.cancel()
      timer.cancel()
      await complete(sleep(clock, 15))
      expect(ran).toBe(false)
    })

    test('runs callbacks in deadline order, and never synchronously', async () => {
      const { clock, complete } = subject()
      // The process may be preempted while it sets the timers, so each deadline is known only within bounds.
      const order: { earliest: number; latest: number }[] = []
      const runs = [25, 5, 15, 0].map(
        (delayMs) =>
          new Promise((resolve) => {
            const deadline = { earliest: clock.monotonic() + delayMs, latest: Infinity }
            clock.after(delayMs, () => resolve(order.push(deadline)))
            deadline.latest = clock.monotonic() + delayMs + ROUNDING_MS
          }),
      )
      expect(order).toEqual([])
      await complete(Promise.all(runs))
      for (const [at, next] of order.slice(1).entries()) expect(order[at]?.earliest).toBeLessThanOrEqual(next.latest)
    })

    test('a sleep ends early when its signal aborts', async () => {
      const { clock, complete } = subject()
      const controller = new AbortController()
      const started = clock.monotonic()
      clock.after(5, () => controller.abort())
      await complete(sleep(clock, 3_600_000, controller.signal))
      expect(clock.monotonic() - started).toBeLessThan(1_800_000)
    })

    test('monotonic time does not go back, and now is wall time in milliseconds', async () => {
      const { clock, complete } = subject()
      let last = clock.monotonic()
      for (let i = 0; i < 5; i++) {
        await complete(sleep(clock, 2))
        expect(clock.monotonic()).toBeGreaterThanOrEqual(last)
        last = clock.monotonic()
      }
      expect(clock.now()).toBeGreaterThan(Date.UTC(2020, 0))
      expect(clock.now()).toBeLessThan(Date.UTC(2100, 0))
    })
  })
}
