// Deadlines on the coarse clock are never early and at most one tick late, and cancelled ones cost no timers.

import { expect, test, vi } from 'vitest'
import { CoarseClock } from '../../../src/dynamo/link/coarse-clock.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'

const TICK_MS = 8

function clocks() {
  const time = new VirtualTime()
  const process = new SimulatedProcess(time, 'node')
  return { time, process, timers: vi.spyOn(process.clock, 'after'), clock: new CoarseClock(process.clock) }
}

test('each deadline that is not cancelled expires once, within a tick', async () => {
  const { time, clock } = clocks()
  const random = new SeededRandom('deadlines')
  const lateMs: number[] = []
  let kept = 0
  for (let i = 0; i < 2000; i++) {
    const delayMs = random.pick([0, 3, 20, 500, 5000])
    const dueAt = time.now + delayMs
    const timer = clock.after(delayMs, () => lateMs.push(time.now - dueAt))
    if (random.chance(0.7)) timer.cancel()
    else kept++
    await time.runFor(random.pick([0, 0.3, 5, 200]))
  }
  await time.runFor(6000)
  expect(lateMs).toHaveLength(kept)
  expect(lateMs.filter((ms) => ms < -0.01 || ms > TICK_MS + 0.01)).toEqual([])
})

test('after a pause, deadlines expire in order, and one can cancel a later one', async () => {
  const { time, process, clock } = clocks()
  const expired: number[] = []
  const [, cancelled] = [90, 60, 30].map((delayMs) => clock.after(delayMs, () => expired.push(delayMs)))
  clock.after(10, () => cancelled.cancel())
  process.pause(1000)
  await time.runFor(2000)
  expect(expired).toEqual([30, 90])
})

test('deadlines that are cancelled one after the other share a short timer, which is not set again', async () => {
  const { time, timers, clock } = clocks()
  for (let i = 0; i < 50; i++) {
    clock.after(60_000, () => {}).cancel()
    await time.runFor(1)
  }
  await time.runFor(70_000)
  expect(timers).toHaveBeenCalledOnce()
  expect(timers.mock.calls[0][0]).toBeLessThan(1000)
})
