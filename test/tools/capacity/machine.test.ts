// Checks that the planner's limits match those that a node enforces.

import { describe, expect, it } from 'vitest'
import { HINT_BYTES_MAX, limitsOf, processBudget } from '../../../src/tools/capacity/machine.ts'
import { READ_ALL_RATE } from '../../../src/tools/capacity/traffic.ts'
import { DEFAULT_REPAIR_OPTIONS, DEFAULT_LIMITS } from '../../../src/server/node/options.ts'
import { MemoryBudget } from '../../../src/dynamo/storage/space/memory-budget.ts'
import { COST_MODEL, GIB, QUESTION } from './example.ts'

const machineOf = (memoryBytes: number) => ({ ...QUESTION.machine, memoryBytes })

describe('memory for data', () => {
  it.each([4, 8, 16])('ends where a node with %i GiB starts to refuse writes', (gibibytes) => {
    const machine = machineOf(gibibytes * GIB)
    const costModel = { ...COST_MODEL, processBytes: 300e6 }
    const rest = costModel.processBytes + HINT_BYTES_MAX
    const isFullWith = (data: number): boolean =>
      new MemoryBudget({
        bytesMax: processBudget(machine),
        dataBytes: () => data,
        processMemory: () => ({ resident: data + rest, buffers: data, heap: rest }),
        collectGarbage: null,
      }).refresh(0) === 'full'
    const { memoryBytes } = limitsOf(machine, 800, costModel)
    expect(isFullWith(memoryBytes * 0.999)).toBe(false)
    expect(isFullWith(memoryBytes * 1.001)).toBe(true)
  })

  it('is capped at the addressable 16 GiB, except for large values', () => {
    expect(limitsOf(machineOf(64 * GIB), 800, COST_MODEL).memoryBytes).toBe(16 * GIB)
    expect(limitsOf(machineOf(64 * GIB), 2 ** 20, COST_MODEL).memoryBytes).toBeGreaterThan(50 * GIB)
  })

  it("reserves the node's default hint limit", () => {
    expect(HINT_BYTES_MAX).toBe(DEFAULT_LIMITS.hintBytesMax)
    expect(limitsOf(machineOf(GIB / 4), 800, COST_MODEL).memoryBytes).toBe(0)
  })
})

it("assumes the node's default rate of reads that ask all primary replicas", () => {
  expect(READ_ALL_RATE).toBe(DEFAULT_REPAIR_OPTIONS.readAllRate)
})
