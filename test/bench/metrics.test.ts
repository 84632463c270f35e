// Checks the benchmarks' statistics, so that no result is reported as better than it is.

import { expect, test } from 'vitest'
import { median, percentileOf, windowOf } from '../../scripts/bench/parts/metrics.ts'
import { isAtRest, kibibytes } from '../../scripts/bench/parts/proc.ts'
import { fateOf, versionAfterChurn } from '../../scripts/bench/parts/tasks.ts'

test('computes the median of odd, even and empty lists', () => {
  expect(median([3, 1, 2])).toBe(2)
  expect(median([4, 1, 2, 3])).toBe(2.5)
  expect(median([])).toBeNaN()
})

test('percentiles of a histogram window round up to the bucket bound', () => {
  const bounds = [1, 2, 4]
  const before = { bounds, counts: [5, 0, 0, 1], count: 6, sum: 9 }
  const after = { bounds, counts: [1003, 1, 1, 1], count: 1006, sum: 99 }
  const window = windowOf(before, after)
  expect(window).toMatchObject({ counts: [998, 1, 1, 0], count: 1000, sum: 90 })
  expect(percentileOf(window, 50)).toBe(1)
  expect(percentileOf(window, 99.8)).toBe(1)
  expect(percentileOf(window, 99.9)).toBe(2)
  expect(percentileOf(window, 100)).toBe(4)
  expect(percentileOf(before, 100)).toBe(Infinity)
  expect(percentileOf(windowOf(after, after), 50)).toBeNaN()
  expect(() => windowOf({ ...before, bounds: [1] }, after)).toThrow('different')
})

test('a process is idle when its CPU use is low and its memory is stable', () => {
  const still = Array.from({ length: 5 }, () => ({ rss: 100e6, cpu: 0.01 }))
  expect(isAtRest(still)).toBe(true)
  expect(isAtRest([...still, { rss: 103e6, cpu: 0 }])).toBe(false)
  expect(isAtRest([...still, { rss: 100e6, cpu: 0.9 }])).toBe(false)
  expect(kibibytes('VmPeak:\t 9 kB\nVmRSS:\t  123 kB\n', 'VmRSS')).toBe(123)
  expect(() => kibibytes('VmRSS: 1 kB\n', 'Pss')).toThrow('Pss')
})

test('churn assigns the documented share of keys to each outcome', () => {
  const counts: Record<string, number> = {}
  for (let index = 0; index < 20_000; index++) {
    const fate = fateOf(index)
    counts[fate] = (counts[fate] ?? 0) + 1
    expect(versionAfterChurn(index)).toBe({ kept: 1, overwritten: 2, deleted: -1, expired: -1 }[fate])
  }
  const shares = ['kept', 'overwritten', 'deleted', 'expired'].map((fate) => Math.round((counts[fate] ?? 0) / 200))
  for (const [index, share] of [50, 30, 10, 10].entries())
    expect(Math.abs((shares[index] ?? 0) - share)).toBeLessThan(2)
})
