// When the memory and disk budgets count as full, and that they do not flap.

import { describe, expect, test } from 'vitest'
import type { Clock } from '../../../src/support/ports/clock.ts'
import { DiskBudget, reserveOf } from '../../../src/dynamo/storage/space/disk-budget.ts'
import { MemoryBudget } from '../../../src/dynamo/storage/space/memory-budget.ts'
import { MeteredDisk } from '../../../src/dynamo/storage/space/metered-disk.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { CrashDisk } from './crash-disk.ts'

const MIB = 1 << 20

interface Process {
  data: number
  /** Released by data but not yet garbage-collected. */
  garbage: number
  /** Collected, but kept resident by the allocator. */
  kept: number
  rest: number
}

function memory(bytesMax: number, collect: (() => void) | null = null): { budget: MemoryBudget; state: Process } {
  const state: Process = { data: 0, garbage: 0, kept: 0, rest: 100 * MIB }
  const budget = new MemoryBudget({
    bytesMax,
    collectGarbage: collect,
    dataBytes: () => state.data,
    processMemory: () => {
      const buffers = state.data + state.garbage
      return { buffers, heap: state.rest / 2, resident: buffers + state.kept + state.rest }
    },
  })
  return { budget, state }
}

describe('memory', () => {
  test('is full when data plus overhead nears the budget, until 5% is free', () => {
    const { budget, state } = memory(300 * MIB)
    state.data = 179 * MIB
    expect(budget.refresh(0)).toBe('has-room')
    state.data = 180 * MIB
    expect(budget.refresh(1)).toBe('full')
    state.data = 168 * MIB
    expect(budget.refresh(1000)).toBe('full')
    state.data = 165 * MIB
    expect(budget.refresh(2000)).toBe('has-room')
  })

  test('has room for repair a little beyond that, whatever garbage the process holds', () => {
    const { budget, state } = memory(300 * MIB)
    budget.refresh(0)
    state.data = 187 * MIB
    expect([budget.refresh(1) === 'full', budget.hasRoomForRepair(1, 0, 0)]).toEqual([true, true])
    expect(budget.hasRoomForRepair(1, 2 * MIB, 0)).toBe(false)
    state.data = 188 * MIB
    expect(budget.hasRoomForRepair(2, 0, 0)).toBe(false)
    state.data = 150 * MIB
    state.garbage = 60 * MIB
    expect([budget.refresh(1000) === 'full', budget.hasRoomForRepair(1000, 0, 0)]).toEqual([true, true])
  })

  test('does not count tombstones against repair, up to an eighth of the budget', () => {
    const { budget, state } = memory(300 * MIB)
    budget.refresh(0)
    state.data = 220 * MIB
    expect(budget.hasRoomForRepair(1, 0, 30 * MIB)).toBe(false)
    expect(budget.hasRoomForRepair(1, 0, 35 * MIB)).toBe(true)
    state.data = 230 * MIB
    expect(budget.hasRoomForRepair(1, 0, 200 * MIB)).toBe(false)
  })

  test('lets repair add 1 MiB to a storage that starts far above its budget', () => {
    const { budget, state } = memory(300 * MIB)
    state.data = 400 * MIB
    expect(budget.hasRoomForRepair(0, 0, 0)).toBe(true)
    state.data += MIB
    expect(budget.hasRoomForRepair(1, 0, 0)).toBe(false)
  })

  test('counts released memory as free once it is collected, even if the allocator keeps it', () => {
    const { budget, state } = memory(300 * MIB)
    state.data = 190 * MIB
    expect(budget.refresh(0)).toBe('full')
    state.data = 100 * MIB
    state.garbage = 90 * MIB
    for (let now = 0; now < 20_000; now += 250) expect(budget.refresh(now)).toBe('full')
    state.garbage = 0
    state.kept = 90 * MIB
    expect(budget.refresh(20_000)).toBe('has-room')
    // New data that reuses the kept memory is not counted twice.
    for (let now = 21_000; budget.refresh(now) === 'has-room'; now += 1000) {
      state.data += 5 * MIB
      state.kept = Math.max(0, state.kept - 5 * MIB)
    }
    expect(state.data).toBeGreaterThanOrEqual(175 * MIB)
    expect(state.data).toBeLessThanOrEqual(190 * MIB)
  })

  test('forces a rate-limited collection when released data has not been collected', () => {
    let asked = 0
    const { budget, state } = memory(300 * MIB, () => {
      asked++
    })
    state.data = 190 * MIB
    for (let now = 0; now < 5000; now += 100) expect(budget.refresh(now)).toBe('full')
    expect(asked).toBe(0)
    state.data = 100 * MIB
    state.garbage = 90 * MIB
    for (let now = 5000; now < 26_000; now += 100) expect(budget.refresh(now)).toBe('full')
    expect(asked).toBe(5)
    state.garbage = 0
    expect(budget.refresh(27_000)).toBe('has-room')
  })

  test('forces collections above the budget, and backs off while they do not help', () => {
    const asked: number[] = []
    let now = 0
    const { budget, state } = memory(300 * MIB, () => void asked.push(now / 1000))
    const pass = (seconds: number): void => {
      for (const end = now + seconds * 1000; now < end; now += 1000) budget.refresh(now)
    }
    state.rest = 289 * MIB
    pass(100)
    expect(asked).toEqual([])
    state.rest = 301 * MIB
    pass(300)
    expect(asked).toEqual([100, 105, 115, 135, 175, 255])
    state.rest = 250 * MIB
    pass(100)
    state.rest = 301 * MIB
    pass(25)
    expect(asked.slice(6)).toEqual([500, 505, 515])
  })

  test('forces collections while it stays full, since the heap does not shrink by itself', () => {
    const asked: number[] = []
    let now = 0
    const { budget, state } = memory(300 * MIB, () => void asked.push(now / 1000))
    state.rest = 140 * MIB
    state.data = 145 * MIB
    for (; now < 250_000; now += 1000) expect(budget.refresh(now)).toBe('full')
    expect(asked).toEqual([30, 60, 120, 240])
    state.data -= 20 * MIB
    state.garbage = 20 * MIB
    budget.refresh(now)
    expect(asked.at(-1)).toBe(250)
  })

  test('notices a shrinking heap while the allocator keeps released memory', () => {
    const { budget, state } = memory(300 * MIB)
    state.rest = 140 * MIB
    state.data = 150 * MIB
    expect(budget.refresh(0)).toBe('full')
    state.data = 135 * MIB
    state.kept = 15 * MIB
    expect(budget.refresh(1000)).toBe('full')
    state.rest = 100 * MIB
    let now = 2000
    while (budget.refresh(now) === 'full') now += 1000
    expect(now).toBeLessThan(60_000)
  })

  test('estimates request garbage near its peaks, and does not flap', () => {
    const { budget, state } = memory(300 * MIB)
    const random = new SeededRandom('garbage')
    let [changes, wasFull, resident] = [0, false, 0]
    for (let now = 0; now < 600_000; now += 100) {
      // A sawtooth of 40 MiB, collected every seven seconds or so.
      const garbage = (((now / 1000) % 7) / 7) * 40 * MIB
      state.rest = 100 * MIB + garbage + random.integer(0, 5 * MIB)
      const isFull = budget.refresh(now) === 'full'
      if (!isFull) state.data += 0.2 * MIB
      if (isFull !== wasFull) changes++
      wasFull = isFull
      resident = Math.max(resident, state.data + state.rest)
    }
    expect(changes).toBeLessThanOrEqual(3)
    expect(resident).toBeLessThan(1.05 * 300 * MIB)
    expect(state.data).toBeGreaterThan(130 * MIB)
  })

  test('grants data a minimum when the budget is too small for the process', () => {
    const { budget, state } = memory(64 * MIB)
    state.data = 15 * MIB
    expect(budget.refresh(0)).toBe('has-room')
    expect(budget.isTooSmall).toBe(true)
    state.data = 16 * MIB
    expect(budget.refresh(1)).toBe('full')
    state.data = 15 * MIB
    expect(budget.refresh(2)).toBe('has-room')
    expect(memory(300 * MIB).budget.isTooSmall).toBe(false)
  })

  test('applies to data alone when process memory is not sampled', () => {
    let data = 999
    const budget = new MemoryBudget({
      bytesMax: 1000,
      dataBytes: () => data,
      processMemory: null,
      collectGarbage: null,
    })
    expect(budget.refresh(0)).toBe('has-room')
    data = 1000
    expect(budget.refresh(0)).toBe('full')
    data = 951
    expect(budget.refresh(0)).toBe('full')
    data = 950
    expect(budget.refresh(0)).toBe('has-room')
  })
})

describe('disk', () => {
  test('reserves 32 MiB or three checkpoints, but at most 15% of a small disk', () => {
    expect(reserveOf(1000 * MIB, 0)).toBe(32 * MIB)
    expect(reserveOf(1000 * MIB, 16 * MIB)).toBe(48 * MIB)
    expect(reserveOf(64 * MIB, 2 * MIB)).toBeCloseTo(9.6 * MIB)
  })

  async function budgetOf(capacity: number, bytesMax: number | null) {
    const crash = new CrashDisk()
    crash.capacity = capacity
    const disk = new MeteredDisk(crash)
    const state = { now: 0, pending: 0 }
    const clock: Clock = { now: () => 0, monotonic: () => state.now, after: () => ({ cancel: () => {} }) }
    const budget = new DiskBudget({ disk, clock, bytesMax, rangeBytes: () => 0, pendingBytes: () => state.pending })
    await budget.queryFreeSpace()
    const file = await disk.open('a', 'create')
    return { crash, disk, state, budget, file }
  }

  test.each([
    ['a budget', Infinity, 1000],
    ['a file system', 1000, null],
  ])('%s is full at its reserve, until 1.5 times the reserve is free', async (_what, capacity, bytesMax) => {
    const { state, budget, file } = await budgetOf(capacity, bytesMax)
    await file.append([Buffer.alloc(840)])
    expect(budget.refresh(state.now)).toBe('has-room')
    // Pending bytes count as used.
    state.pending = 20
    expect(budget.refresh(state.now)).toBe('full')
    state.pending = 0
    expect(budget.refresh(state.now)).toBe('full')
    await file.truncate(780)
    await budget.queryFreeSpace()
    expect(budget.refresh(state.now)).toBe('full')
    await file.truncate(770)
    await budget.queryFreeSpace()
    expect(budget.refresh(state.now)).toBe('has-room')
    expect(budget.metrics).toMatchObject({ usedBytes: 770, reserveBytes: 150 })
  })

  test('is full from the refusal of a value until that value fits, unless the value is outsized', async () => {
    const { budget, file } = await budgetOf(Infinity, 1000)
    await file.append([Buffer.alloc(700)])
    budget.noteRefused(500)
    expect(budget.refresh(0)).toBe('has-room')
    budget.noteRefused(70)
    expect(budget.refresh(0)).toBe('full')
    await file.truncate(600)
    expect(budget.refresh(0)).toBe('has-room')
  })

  test('queries the file system at most once a second, and again after a removal', async () => {
    const { crash, disk, state, budget } = await budgetOf(1000, null)
    let asked = 0
    const { space } = crash
    crash.space = () => (asked++, space.call(crash))
    for (let i = 0; i < 100; i++) expect(budget.refresh(state.now)).toBe('has-room')
    expect(asked).toBe(0)
    state.now += 1000
    for (let i = 0; i < 100; i++) budget.refresh(state.now)
    expect(asked).toBe(1)
    await budget.queryFreeSpace()
    await disk.remove('a')
    budget.refresh(state.now)
    expect(asked).toBe(2)
  })

  test('imposes no limit when the file system does not report its space', async () => {
    const { crash, state, budget } = await budgetOf(10, null)
    crash.space = () => Promise.reject(new Error('ENOSYS'))
    await budget.queryFreeSpace()
    expect([budget.refresh(state.now) === 'full', budget.size, budget.metrics.freeBytes]).toEqual([false, Infinity, 0])
  })

  test('tracks existing files, appends, truncations, renames and removals', async () => {
    const crash = new CrashDisk()
    const found = await crash.open('quarantine-x', 'create')
    await found.append([Buffer.alloc(7)])
    const disk = new MeteredDisk(crash)
    await disk.list()
    await disk.measureRest()
    expect(disk.usedBytes).toBe(7)
    const file = await disk.open('a.tmp', 'create')
    await file.append([Buffer.alloc(100), Buffer.alloc(5)])
    expect(disk.usedBytes).toBe(112)
    crash.capacity = 120
    await expect(file.append([Buffer.alloc(100)])).rejects.toMatchObject({ code: 'ENOSPC' })
    expect(disk.usedBytes).toBe(112)
    await file.truncate(50)
    expect(disk.usedBytes).toBe(57)
    await disk.rename('a.tmp', 'quarantine-x')
    expect(disk.usedBytes).toBe(50)
    await file.append([Buffer.alloc(1)])
    expect(disk.usedBytes).toBe(51)
    await disk.remove('quarantine-x')
    expect(disk.usedBytes).toBe(0)
    await file.append([Buffer.alloc(1)])
    expect(disk.usedBytes).toBe(0)
  })
})
