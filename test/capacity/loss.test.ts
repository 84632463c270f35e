import { describe, expect, it } from 'vitest'
import { type NodeLoss, lossOfOne } from '../../src/capacity/loss.ts'
import type { CostModel } from '../../src/capacity/measured.ts'
import { planFor, type CapacityQuery } from '../../src/capacity/plan.ts'
import { COST_MODEL, QUESTION } from './example.ts'

/** Three nodes hold ten million items of 900 bytes each. */
function lossWith(costModel: Partial<CostModel>, writesPerSecond = 0, more: Partial<CapacityQuery> = {}): NodeLoss {
  const useCase = { ...QUESTION.useCase, writesPerSecond }
  const query = { ...QUESTION, useCase, nodes: 3, costModel: { ...COST_MODEL, ...costModel }, ...more }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return lossOfOne(answer.plan, query)
}

describe('a node that returns with an empty disk', () => {
  it('rebuilds at a quarter of full speed while clients are active', () => {
    // 9 GB at half of 125 MB/s take 144 s.
    expect(lossWith({}).rebuildSeconds.calm).toBeCloseTo(4 * 144, 6)
    expect(lossWith({ rebuild: { each: 100e-6, perByte: 0 } }).rebuildSeconds.calm).toBeCloseTo(4 * 1000, 6)
  })

  it('shares the CPU with client requests during the rebuild', () => {
    // 1000 writes per second with three copies, on the two remaining nodes, take 0.15 of a core each.
    const cost = { each: 100e-6, perByte: 0 }
    const writeCpu = { once: { each: 0, perByte: 0 }, copy: cost }
    expect(lossWith({ writeCpu, rebuild: cost }, 1000).rebuildSeconds.calm).toBeCloseTo((4 * 1000) / 0.85, 6)
  })

  it('takes longest if every throttle pause has the maximum length', () => {
    // 34,332 pages of 256 KiB, plus a request to both peers for each of 1024 partitions, with 0.3 s after every three.
    expect(lossWith({}).rebuildSeconds.busy).toBeCloseTo(144 + (34_332 + 2048) / 10, 0)
  })

  it('leaves as many spare nodes as the quorums allow', () => {
    expect(lossWith({}).spareNodes).toBe(0)
    expect(lossWith({}, 0, { copies: 5, nodes: 6 }).spareNodes).toBe(1)
    expect(lossWith({}, 0, { copies: 2 }).spareNodes).toBe(-1)
  })
})
