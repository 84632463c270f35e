// The limits that planning goes by are those that a node keeps.

import { describe, expect, it } from 'vitest'
import { HINT_BYTES_MAX, limitsOf, processBudget } from '../../src/capacity/machine.ts'
import { READ_ALL_RATE } from '../../src/capacity/traffic.ts'
import { DEFAULT_REPAIR_OPTIONS, DEFAULT_LIMITS } from '../../src/node/options.ts'
import { MemoryBudget } from '../../src/storage/memory-budget.ts'
import { COST_MODEL, GIB, QUESTION } from './example.ts'

const machineOf = (memoryBytes: number) => ({ ...QUESTION.machine, memoryBytes })

describe('memory for data', () => {
  it.each([4, 8, 16])('on a machine with %i GiB ends where the node refuses writes', (gibibytes) => {
    const machine = machineOf(gibibytes * GIB)
    const costModel = { ...COST_MODEL, processBytes: 300e6 }
    const rest = costModel.processBytes + HINT_BYTES_MAX
    const isFullWith = (data: number): boolean =>
      new MemoryBudget({
        bytesMax: processBudget(machine),
        dataBytes: () => data,
        processMemory: () => ({ resident: data + rest, buffers: data, heap: rest }),
        collectGarbage: null,
      }).isFullAt(0)
    const { memoryBytes } = limitsOf(machine, 800, costModel)
    expect(isFullWith(memoryBytes * 0.999)).toBe(false)
    expect(isFullWith(memoryBytes * 1.001)).toBe(true)
  })

  it('is what records can be addressed in, however much there is, but for large values', () => {
    expect(limitsOf(machineOf(64 * GIB), 800, COST_MODEL).memoryBytes).toBe(16 * GIB)
    expect(limitsOf(machineOf(64 * GIB), 2 ** 20, COST_MODEL).memoryBytes).toBeGreaterThan(50 * GIB)
  })

  it('leaves room for as many hints as a node keeps', () => {
    expect(HINT_BYTES_MAX).toBe(DEFAULT_LIMITS.hintBytesMax)
    expect(limitsOf(machineOf(GIB / 4), 800, COST_MODEL).memoryBytes).toBe(0)
  })
})

it('counts reads that ask all homes as often as a node makes them', () => {
  expect(READ_ALL_RATE).toBe(DEFAULT_REPAIR_OPTIONS.readAllRate)
})
