import { expect, test } from 'vitest'
import { AdaptiveTimeout } from '../../src/link/adaptive-timeout.ts'
import { ProbeOrder } from '../../src/link/probe-order.ts'
import { PauseDetector } from '../../src/link/pause-detector.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'

test('who answers quickly gets the least; who answers slowly as much more as his answers take', () => {
  const quick = new AdaptiveTimeout(1500)
  const slow = new AdaptiveTimeout(1500)
  const random = new SeededRandom(1)
  for (let i = 0; i < 200; i++) {
    quick.answered(0.2 + random.next())
    slow.answered(400 + 400 * random.next())
  }
  expect(quick.maxMs).toBeLessThan(1505)
  expect(slow.maxMs).toBeGreaterThan(2300)
  expect(slow.usualMs).toBeGreaterThan(800)
  // One late answer in a hundred is no reason to wait for long.
  quick.answered(300)
  expect(quick.maxMs).toBeLessThan(1800)
})

test('who was given up wrongly gets more time for a while, and never more than three times the least', () => {
  const adaptiveTimeout = new AdaptiveTimeout(1500)
  for (let i = 0; i < 100; i++) adaptiveTimeout.answered(1)
  adaptiveTimeout.noteFalseTimeout(20_000)
  expect(adaptiveTimeout.maxMs).toBeGreaterThan(2500)
  expect(adaptiveTimeout.maxMs).toBeLessThan(3000)
  for (let i = 0; i < 20; i++) adaptiveTimeout.noteFalseTimeout(20_000)
  expect(adaptiveTimeout.maxMs).toBe(4500)
  for (let i = 0; i < 300; i++) adaptiveTimeout.answered(1)
  expect(adaptiveTimeout.maxMs).toBeLessThan(1600)
})

test('everybody has his turn once a round, also when members come and go', () => {
  const probeOrder = new ProbeOrder(new SeededRandom(1))
  const present = new Set(Array.from({ length: 10 }, (_, i) => `node-${i}`))
  const turns = Array.from({ length: 10 }, () => probeOrder.next(present, 4))
  for (const turn of turns) expect(new Set(turn).size).toBe(4)
  expect(new Set(turns.slice(0, 5).flat())).toEqual(present)
  present.delete('node-3')
  present.add('node-10')
  const later = Array.from({ length: 5 }, () => probeOrder.next(present, 4)).flat()
  expect(later).toContain('node-10')
  expect(later).not.toContain('node-3')
  expect(probeOrder.next(new Set(['a', 'b']), 4)).toEqual(['a', 'b'])
})

test('after this process stood still for long, nothing heard before counts, whoever asks first', () => {
  const pauseDetector = new PauseDetector(2000, 0)
  expect([pauseDetector.isOver(1900), pauseDetector.isSince(100, 2000)]).toEqual([false, true])
  // A request is read before any timer runs.
  expect(pauseDetector.isSince(1950, 20_000)).toBe(false)
  expect(pauseDetector.isOver(20_001)).toBe(true)
  expect([pauseDetector.isSince(1950, 20_002), pauseDetector.isSince(20_001.5, 20_002)]).toEqual([false, true])
  expect(pauseDetector.isOver(20_500)).toBe(false)
})
