// Healing steps back while clients are served, and loses no time while none is.
import { expect, it } from 'vitest'
import type { Clock } from '../../src/ports/clock.ts'
import { RepairThrottle } from '../../src/repair/throttle.ts'

function repairOptions(lateMs = 0): { work: (ms: number) => void; serve: () => void; restMs: () => Promise<number> } {
  let nowMs = 0
  const clock: Clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    after: (delayMs, callback) => {
      nowMs += delayMs + lateMs
      queueMicrotask(callback)
      return { cancel: () => undefined }
    },
  }
  const replica = { served: 0 }
  const throttle = new RepairThrottle({ clock, replica })
  return {
    work: (ms) => (nowMs += ms),
    serve: () => replica.served++,
    restMs: async () => {
      const before = nowMs
      await throttle.next()
      return nowMs - before
    },
  }
}

it('rests three times as long as it has worked where clients were served meanwhile, and never long', async () => {
  const { work, serve, restMs } = repairOptions()
  work(5)
  serve()
  expect(await restMs()).toBe(15)
  work(2)
  serve()
  expect(await restMs()).toBe(6)
  work(4000)
  serve()
  expect(await restMs()).toBe(300)
})

it('goes on at once where nobody asks', async () => {
  const { work, serve, restMs } = repairOptions()
  work(5)
  expect(await restMs()).toBe(0)
  serve()
  await restMs()
  work(5)
  expect(await restMs()).toBe(0)
})

it('rests longer on a machine that wakes it up late', async () => {
  const { work, serve, restMs } = repairOptions(3)
  const throttle: number[] = []
  for (let i = 0; i < 40; i++) {
    work(5)
    serve()
    throttle.push(await restMs())
  }
  expect(throttle[0]).toBe(15 + 3)
  // Of three milliseconds one is the timer's own.
  expect(throttle.at(-1)).toBeCloseTo(5 * (3 + 2 * 6) + 3, 0)
})
