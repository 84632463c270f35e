import { describe, expect, it } from 'vitest'
import { type NodeLoss, lossOfOne } from '../../../src/tools/capacity/loss.ts'
import type { CostModel } from '../../../src/tools/capacity/measured.ts'
import { planFor, type CapacityQuery } from '../../../src/tools/capacity/plan.ts'
import { COST_MODEL, QUESTION } from './example.ts'

/** Three nodes hold ten million items of 900 bytes each. */
function lossWith(costModel: Partial<CostModel>, writesPerSecond = 0, more: Partial<CapacityQuery> = {}): NodeLoss {
  const useCase = { ...QUESTION.useCase, writesPerSecond }
  const query = { ...QUESTION, useCase, nodes: 3, costModel: { ...COST_MODEL, ...costModel }, ...more }
  const answer = planFor(query)
  if (answer.type !== 'plan') throw new Error(answer.type)
  return lossOfOne(answer.plan, query)
}

it('hints run out only if there are writes', () => {
  expect(lossWith({}, 1000).hintSeconds).toBeGreaterThan(0)
  expect(lossWith({}, 0).hintSeconds).toBeNull()
})

describe('a node that returns with an empty disk', () => {
  it('rebuilds as fast as the network allows if records cost little', () => {
    // 9 GB at half of 125 MB/s take 144 s.
    expect(lossWith({}).rebuildSeconds.calm).toBeCloseTo(144, 6)
  })

  // There are 34,332 full pages of 256 KiB, and a last one for each of 1024 partitions.
  const pages = 34_332 + 1024
  const cpuSeconds = 1000 + pages * 0.0005
  const waitSeconds = pages * 0.002
  const costly = { rebuild: { each: 100e-6, perByte: 0 } }

  it('does not pause under a light load', () => {
    expect(lossWith(costly).rebuildSeconds.calm).toBeCloseTo(cpuSeconds + waitSeconds, 1)
  })

  it('gets a sixteenth of the time under a heavy load', () => {
    expect(lossWith(costly).rebuildSeconds.busy).toBeCloseTo(16 * cpuSeconds + waitSeconds, 1)
  })

  it('leaves as many spare nodes as the quorums allow', () => {
    expect(lossWith({}).spareNodes).toBe(0)
    expect(lossWith({}, 0, { copies: 5, nodes: 6 }).spareNodes).toBe(1)
    expect(lossWith({}, 0, { copies: 2 }).spareNodes).toBe(-1)
  })
})
