import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { HybridClock, hybridFromMs, msFromHybrid, timestampAfter } from '../../../src/core/causality/hybrid-clock.ts'

const BOUND_MS = 500
const wall = fc.integer({ min: 1_000_000, max: 1_002_000 })
const event = fc.oneof(
  fc.record({ op: fc.constant('tick' as const), wall, time: wall.map(hybridFromMs) }),
  fc.record({ op: fc.constant('observe' as const), wall, time: fc.oneof(wall.map(hybridFromMs), fc.maxSafeNat()) }),
  fc.record({ op: fc.constant('read' as const), wall, time: fc.constant(0) }),
)

describe('hybrid time', () => {
  test('never goes back, never trails the wall clock, and leads the greatest wall time by at most the bound', async () => {
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 60 }), (events) => {
        const clock = new HybridClock()
        let last = 0
        let greatestWall = 0
        for (const { op, wall: wallMs, time } of events) {
          greatestWall = Math.max(greatestWall, wallMs)
          if (op === 'tick') {
            const timestamp = clock.tick(wallMs, time, BOUND_MS)
            expect(timestamp).toBeGreaterThan(last)
            expect(timestamp).toBeGreaterThan(time)
          } else if (op === 'observe') {
            const isTaken = clock.observe(time, wallMs, BOUND_MS)
            expect(isTaken).toBe(time <= hybridFromMs(wallMs + BOUND_MS))
            if (isTaken) expect(clock.read(wallMs)).toBeGreaterThanOrEqual(time)
          }
          const now = clock.read(wallMs)
          expect(now).toBeGreaterThanOrEqual(Math.max(last, hybridFromMs(wallMs)))
          // Ticks may exceed the bound by two units per event.
          expect(now).toBeLessThanOrEqual(hybridFromMs(greatestWall + BOUND_MS) + 2 * events.length)
          last = now
        }
      }),
    )
  })

  test('restarts from the wall clock after a step back, and only then', () => {
    const clock = new HybridClock(BOUND_MS)
    clock.tick(9000)
    expect(msFromHybrid(clock.read(8600))).toBe(9000)
    expect(msFromHybrid(clock.read(1000))).toBe(1000)
    expect(msFromHybrid(clock.read(900))).toBe(1000)
  })

  test('issues a timestamp later than the context, but does not follow a context that is far ahead', () => {
    const clock = new HybridClock()
    const runaway = hybridFromMs(9e9)
    expect(clock.tick(1000, runaway)).toBe(timestampAfter(runaway))
    expect(msFromHybrid(clock.read(1000))).toBe(1000)
    const near = hybridFromMs(1400)
    expect(clock.tick(1000, near)).toBe(timestampAfter(near))
    expect(clock.read(1000)).toBe(timestampAfter(near))
  })
})
