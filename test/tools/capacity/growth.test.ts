// The planner's cost of a request in clusters of different sizes.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { growthFactor, growthOf } from '../../../src/tools/capacity/growth.ts'
import { MEASURED, MEASURED_ROWS } from '../../../src/tools/capacity/measured.ts'
import { NODES_MAX, planFor } from '../../../src/tools/capacity/plan.ts'
import { QUESTION } from './example.ts'

it('the curve rises from the cost on three nodes, through that of the larger cluster, towards the unshared cost', async () => {
  const cost = fc.integer({ min: 1, max: 2000 })
  await fc.assert(
    fc.property(cost, cost, cost, fc.integer({ min: 1, max: NODES_MAX }), (base, larger, unshared, nodes) => {
      const growth = growthOf(base, { nodes: 12, cost: larger }, unshared)
      const costOn = (size: number): number => base * growthFactor(growth, size)
      expect(costOn(3)).toBe(base)
      expect(costOn(12)).toBeCloseTo(Math.max(base, Math.min(larger, unshared)))
      expect(costOn(nodes)).toBeGreaterThanOrEqual(base)
      expect(costOn(nodes)).toBeLessThanOrEqual(costOn(nodes + 1) + 1e-9)
      expect(costOn(nodes)).toBeLessThanOrEqual(Math.max(base, unshared) + 1e-9)
    }),
  )
})

describe.each([
  ['get', 'readsPerSecond'],
  ['put', 'writesPerSecond'],
] as const)("the planned CPU time of the benchmark's %s", (operation, rate) => {
  function microsecondsOn(nodes: number, bytes = 111): number {
    const useCase = { ...QUESTION.useCase, items: 10_000, keyBytes: 0, valueBytes: bytes, [rate]: 1000 }
    const safety = { ...QUESTION.safety, loseNodes: 0 }
    const answer = planFor({ ...QUESTION, useCase, safety, nodes, copies: 3, costModel: MEASURED })
    if (answer.type !== 'plan') throw new Error(answer.type)
    return answer.plan.load.cores * nodes * 1000
  }

  /** The cost of a `size` row on the reference core. */
  const measured = (row: keyof typeof MEASURED_ROWS): number =>
    (MEASURED_ROWS[`http-${operation}-96`] * MEASURED_ROWS[row]) / MEASURED_ROWS[`size-3-${operation}`]

  it.each([
    [3, `size-3-${operation}`],
    [12, `size-12-${operation}-1536`],
  ] as const)('is the measured one, without a margin, on %i nodes', (nodes, row) => {
    const ratio = microsecondsOn(nodes) / measured(row)
    expect(ratio).toBeGreaterThanOrEqual(1)
    expect(ratio).toBeLessThanOrEqual(1.1)
  })

  it('rises with the size, and stays below that of a request that shares nothing', () => {
    // These sizes divide the partitions' replicas evenly.
    const costs = [3, 6, 12, 24, 96, 256].map((nodes) => Number(microsecondsOn(nodes, 0).toFixed(3)))
    expect(costs).toEqual(costs.toSorted((a, b) => a - b))
    expect(costs.at(-1)).toBeLessThanOrEqual(measured(`size-12-${operation}-12`))
  })
})
