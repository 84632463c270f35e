import { describe, expect, it } from 'vitest'
import { demandIn } from '../../../src/tools/capacity/demand.ts'
import { QUESTION } from './example.ts'

const { useCase } = QUESTION
const HOUR = 3600
const DAY = 24 * HOUR

describe('demand', () => {
  it('compounds growth monthly for both items and requests', () => {
    const carts = { ...useCase, items: 3e6, writesPerSecond: 2000, readsPerSecond: 10_000, monthlyGrowth: 0.05 }
    expect(demandIn(carts, 0)).toMatchObject({ items: 3e6, writesPerSecond: 2000, readsPerSecond: 10_000 })
    // 1.05^12 = 1.7959
    const later = demandIn(carts, 12)
    expect(later.items / 3e6).toBeCloseTo(1.7959, 3)
    expect(later.writesPerSecond).toBeCloseTo(3591.7, 0)
    expect(later.itemBytes).toBe(900)
  })

  it('applies the peak factor to requests but not to items', () => {
    const busy = demandIn({ ...useCase, writesPerSecond: 10, readsPerSecond: 100, peakFactor: 3 }, 0)
    expect(busy).toMatchObject({ items: 10e6, writesPerSecond: 30, readsPerSecond: 300, expiriesPerSecond: 0 })
  })

  it('derives the number of expiring items from their creation rate and lifetime', () => {
    const sessions = { ...useCase, items: null, writesPerSecond: 100, createsPerSecond: 20, peakFactor: 2 }
    // A short lifetime uses the peak rate, and a long one the average rate.
    expect(demandIn({ ...sessions, lifetimeSeconds: HOUR / 2 }, 0).items).toBe(20 * 2 * 1800)
    expect(demandIn({ ...sessions, lifetimeSeconds: 7 * DAY }, 0).items).toBe(20 * 7 * DAY)
    // 18 hours at the peak rate are capped at a whole day's creations.
    expect(demandIn({ ...sessions, lifetimeSeconds: 18 * HOUR }, 0).items).toBe(20 * DAY)
    expect(demandIn({ ...sessions, lifetimeSeconds: HOUR }, 0).expiriesPerSecond).toBe(40)
    // By default, every write creates an item.
    expect(demandIn({ ...sessions, createsPerSecond: null, lifetimeSeconds: HOUR }, 0).items).toBe(100 * 2 * HOUR)
  })
})
