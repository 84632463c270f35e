// The sweeper takes small batches with pauses, and works harder the longer its keys have waited.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { DOUBLING_MS, PATIENCE_MS, SweepQueue } from '../../../src/dynamo/coordinator/sweep-queue.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'

const BATCH_MS = 100

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Each batch takes `BATCH_MS`, however many run at once. */
function begin(isUrgent = false) {
  const batches: { at: number; keys: number; running: number }[] = []
  const state = { running: 0, pauses: 0, added: 0, swept: 0 }
  const from = performance.now()
  const throttle = {
    isUrgent,
    afterRequests: async () => {
      state.pauses++
    },
  }
  const clock = Object.assign(new SystemClock(), { monotonic: () => performance.now() })
  const queue = new SweepQueue(
    { clock, background: () => {}, isServing: () => true },
    { workersMax: 32, keysMax: 64, newThrottle: () => throttle },
    async ({ length }) => {
      batches.push({ at: performance.now() - from, keys: length, running: ++state.running })
      await new Promise((resolve) => setTimeout(resolve, BATCH_MS))
      state.running--
      state.swept += length
    },
  )
  const add = (keys: number): void => {
    for (let i = 0; i < keys; i++) queue.add({ partition: 3, bucket: 'b', key: `k${state.added++}` })
  }
  return { batches, state, add }
}

test('one worker pauses between small batches, until the keys have waited too long', async () => {
  const { batches, state, add } = begin()
  add(20_000)
  await vi.runAllTimersAsync()
  const early = batches.filter(({ at }) => at < PATIENCE_MS)
  expect(new Set(early.map(({ keys, running }) => `${keys} ${running}`))).toEqual(new Set(['32 1']))
  expect(state).toMatchObject({ pauses: early.length, swept: 20_000 })
  for (const { at, keys, running } of batches.slice(early.length)) {
    expect(keys).toBeLessThanOrEqual(64)
    expect(running).toBeLessThanOrEqual(2 ** ((at - PATIENCE_MS) / DOUBLING_MS))
  }
})

test('an urgent cleanup has no pauses', async () => {
  const { state, add } = begin(true)
  add(400)
  await vi.runAllTimersAsync()
  expect(state).toMatchObject({ pauses: 0, swept: 400 })
})

test.each([1000, 10_000])('the queue levels off at %d keys a second, which one worker cannot sweep', async (rate) => {
  const { state, add } = begin()
  for (let second = 0; second < 30; second++) {
    add(rate)
    await vi.advanceTimersByTimeAsync(1000)
    expect(state.added - state.swept).toBeLessThan(8 * rate)
  }
})
