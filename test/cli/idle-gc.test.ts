import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { collectGarbage } from '../../src/cli/engine-flags.ts'
import { collectGarbageWhenIdle } from '../../src/cli/idle-gc.ts'

vi.mock('../../src/cli/engine-flags.ts', () => ({ collectGarbage: vi.fn() }))

/** The microseconds of CPU time that each poll adds. */
let usedEachSecond = 0

beforeEach(() => {
  vi.useFakeTimers()
  let user = 0
  vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: (user += usedEachSecond), system: 0 }))
})

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

it('does not collect in a process that is always nearly idle, or always busy', () => {
  for (const used of [50_000, 900_000]) {
    usedEachSecond = used
    const watch = collectGarbageWhenIdle()
    vi.advanceTimersByTime(600_000)
    watch.stop()
  }
  expect(collectGarbage).not.toHaveBeenCalled()
})

it('collects once after a burst of work', () => {
  usedEachSecond = 900_000
  const watch = collectGarbageWhenIdle()
  vi.advanceTimersByTime(10_000)
  usedEachSecond = 1000
  vi.advanceTimersByTime(14_000)
  expect(collectGarbage).not.toHaveBeenCalled()
  vi.advanceTimersByTime(60_000)
  watch.stop()
  expect(collectGarbage).toHaveBeenCalledTimes(1)
})
