import { expect, test } from 'vitest'
import { SteadyTime } from '../../../src/dynamo/repair/steady-time.ts'

function steadyTime() {
  const clock = { at: 0, offsetMs: 1_000_000 }
  const time = new SteadyTime({ now: () => clock.at + clock.offsetMs, monotonic: () => clock.at }, 500, 60_000)
  return { clock, time }
}

test('a step forward is believed only after it has lasted', () => {
  const { clock, time } = steadyTime()
  clock.offsetMs += 3_600_000
  clock.at = 60_000
  expect(time.now()).toBe(1_060_000)
  clock.at = 60_001
  expect(time.now()).toBe(4_660_001)
})

test('a step back is believed at once, and the peak stays', () => {
  const { clock, time } = steadyTime()
  time.tick(true)
  clock.offsetMs -= 10_000
  expect([time.now(), time.peakMs]).toEqual([990_000, 1_000_000])
})

test('an unconfirmed clock does not raise the peak', () => {
  const { time } = steadyTime()
  time.tick(false)
  expect(time.peakMs).toBe(0)
})

test('drift is followed', () => {
  const { clock, time } = steadyTime()
  for (let reading = 0; reading < 10; reading++) {
    clock.offsetMs += 400
    expect(time.now()).toBe(clock.offsetMs)
  }
})
