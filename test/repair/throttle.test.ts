// Repair pauses while clients are being served, and runs at full speed otherwise.
import { expect, it } from 'vitest'
import type { Clock } from '../../src/ports/clock.ts'
import { RepairThrottle, TimeSlicer } from '../../src/repair/throttle.ts'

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

it('pauses three times as long as it worked if clients were served, up to a limit', async () => {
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

it('does not pause without client requests', async () => {
  const { work, serve, restMs } = repairOptions()
  work(5)
  expect(await restMs()).toBe(0)
  serve()
  await restMs()
  work(5)
  expect(await restMs()).toBe(0)
})

it('pauses longer when timers fire late', async () => {
  const { work, serve, restMs } = repairOptions(3)
  const throttle: number[] = []
  for (let i = 0; i < 40; i++) {
    work(5)
    serve()
    throttle.push(await restMs())
  }
  expect(throttle[0]).toBe(15 + 3)
  // One of the three milliseconds counts as normal timer latency.
  expect(throttle.at(-1)).toBeCloseTo(5 * (3 + 2 * 6) + 3, 0)
})

it('shortens slices while clients are served, unless the event loop is busy anyway', async () => {
  let [nowMs, pauseMs] = [0, 1]
  const after: Clock['after'] = (_delayMs, callback) => {
    nowMs += pauseMs
    queueMicrotask(callback)
    return { cancel: () => undefined }
  }
  const replica = { served: 0 }
  const turns = new TimeSlicer({ now: () => nowMs, monotonic: () => nowMs, after }, replica)
  const slice = async (): Promise<number> => {
    await turns.next()
    let work = 1
    while (!turns.isOver(1)) work++
    return work
  }
  const whole = await slice()
  replica.served++
  expect(await slice()).toBeLessThan(whole / 4)
  expect(await slice(), 'a client was served a moment ago').toBeLessThan(whole / 4)
  pauseMs = 20
  expect(await slice()).toBe(whole)
  pauseMs = 1
  nowMs += 2000
  expect(await slice()).toBe(whole)
})
