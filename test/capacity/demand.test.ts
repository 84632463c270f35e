import { describe, expect, it } from 'vitest'
import { demandIn } from '../../src/capacity/demand.ts'
import { QUESTION } from './example.ts'

const { useCase } = QUESTION
const HOUR = 3600
const DAY = 24 * HOUR

describe('demand', () => {
  it('grows by compound interest, items and requests alike', () => {
    const carts = { ...useCase, items: 3e6, writesPerSecond: 2000, readsPerSecond: 10_000, monthlyGrowth: 0.05 }
    expect(demandIn(carts, 0)).toMatchObject({ items: 3e6, writesPerSecond: 2000, readsPerSecond: 10_000 })
    // 1.05 to the twelfth is 1.7959.
    const later = demandIn(carts, 12)
    expect(later.items / 3e6).toBeCloseTo(1.7959, 3)
    expect(later.writesPerSecond).toBeCloseTo(3591.7, 0)
    expect(later.itemBytes).toBe(900)
  })

  it('takes requests at their peak, and items as they are', () => {
    const busy = demandIn({ ...useCase, writesPerSecond: 10, readsPerSecond: 100, peakFactor: 3 }, 0)
    expect(busy).toMatchObject({ items: 10e6, writesPerSecond: 30, readsPerSecond: 300, expiriesPerSecond: 0 })
  })

  it('counts what expires by rate and lifetime', () => {
    const sessions = { ...useCase, items: null, writesPerSecond: 100, createsPerSecond: 20, peakFactor: 2 }
    // Short lives: as many as are made in one at the peak. Long ones: as many as on average.
    expect(demandIn({ ...sessions, lifetimeSeconds: HOUR / 2 }, 0).items).toBe(20 * 2 * 1800)
    expect(demandIn({ ...sessions, lifetimeSeconds: 7 * DAY }, 0).items).toBe(20 * 7 * DAY)
    // No 18 hours have more than a day.
    expect(demandIn({ ...sessions, lifetimeSeconds: 18 * HOUR }, 0).items).toBe(20 * DAY)
    expect(demandIn({ ...sessions, lifetimeSeconds: HOUR }, 0).expiriesPerSecond).toBe(40)
    // All writes make items where nobody says otherwise.
    expect(demandIn({ ...sessions, createsPerSecond: null, lifetimeSeconds: HOUR }, 0).items).toBe(100 * 2 * HOUR)
  })
})
