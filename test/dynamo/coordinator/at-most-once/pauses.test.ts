import { expect, test } from 'vitest'
import { Pauses } from '../../../../src/dynamo/coordinator/at-most-once/pauses.ts'
import { SimulatedProcess } from '../../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../../src/simulator/machines/virtual-clock.ts'

function begin(cpuShare: number): { pauses: Pauses; time: VirtualTime; stall: (ms: number) => Promise<void> } {
  const time = new VirtualTime()
  const process = new SimulatedProcess(time, 'node')
  const pauses = new Pauses(process.clock, () => time.now * cpuShare)
  pauses.start()
  const stall = async (ms: number): Promise<void> => {
    process.pause(ms)
    await time.runFor(ms)
  }
  return { pauses, time, stall }
}

test('a request that arrives while the backlog of a pause drains counts as sent when the pause began', async () => {
  const { pauses, time, stall } = begin(0)
  await time.runFor(1000)
  expect(pauses.heldSince(900)).toBeNull()
  await stall(500)
  await time.runFor(5000)
  expect([900, 1600, 2100].map((arrivedAt) => pauses.heldSince(arrivedAt))).toEqual([900, 1000, null])
})

test('a busy process has paused only if one event loop iteration takes a second', async () => {
  const { pauses, stall } = begin(1)
  await stall(500)
  expect(pauses.endedSince(0)).toBe(false)
  await stall(1500)
  expect(pauses.endedSince(0)).toBe(true)
})

test('a process that pauses again and again neither forgets a waiting request nor lets new ones grow ever older', async () => {
  const { pauses, time, stall } = begin(0)
  for (let i = 0; i < 100; i++) await stall(400)
  expect(pauses.heldSince(100)).toBe(0)
  expect(pauses.heldSince(time.now)).toBeGreaterThan(time.now - 3000)
})
