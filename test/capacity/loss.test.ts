import { describe, expect, it } from 'vitest'
import { type Loss, lossOfOne } from '../../src/capacity/loss.ts'
import type { CostModel } from '../../src/capacity/measured.ts'
import { planFor, type CapacityQuery } from '../../src/capacity/plan.ts'
import { COST_MODEL, QUESTION } from './example.ts'

/** Three nodes hold ten million items of 900 bytes each. */
function lossWith(costModel: Partial<CostModel>, writesPerSecond = 0, more: Partial<CapacityQuery> = {}): Loss {
  const useCase = { ...QUESTION.useCase, writesPerSecond }
  const query = { ...QUESTION, useCase, nodes: 3, costModel: { ...COST_MODEL, ...costModel }, ...more }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return lossOfOne(answer.plan, query)
}

describe('a node that comes back empty', () => {
  it('is filled in a fourth of the time, beside clients', () => {
    // 9 GB over half of a network of 125 MB/s take 144 s.
    expect(lossWith({}).rebuildSeconds.calm).toBeCloseTo(4 * 144, 6)
    expect(lossWith({ rebuild: { each: 100e-6, perByte: 0 } }).rebuildSeconds.calm).toBeCloseTo(4 * 1000, 6)
  })

  it('shares that fourth with them', () => {
    // Three copies of 1000 writes a second, on the two nodes that are left: 0.15 of a core each.
    const cost = { each: 100e-6, perByte: 0 }
    const writeCpu = { once: { each: 0, perByte: 0 }, copy: cost }
    expect(lossWith({ writeCpu, rebuild: cost }, 1000).rebuildSeconds.calm).toBeCloseTo((4 * 1000) / 0.85, 6)
  })

  it('waits longest where every rest is as long as one may be', () => {
    // 34,332 pages of 256 KiB, and each of 1024 partitions asked for at both others: three at once, then 0.3 s.
    expect(lossWith({}).rebuildSeconds.busy).toBeCloseTo(144 + (34_332 + 2048) / 10, 0)
  })

  it('leaves as many to be lost meanwhile as the quorums bear', () => {
    expect(lossWith({}).spareNodes).toBe(0)
    expect(lossWith({}, 0, { copies: 5, nodes: 6 }).spareNodes).toBe(1)
    expect(lossWith({}, 0, { copies: 2 }).spareNodes).toBe(-1)
  })
})
