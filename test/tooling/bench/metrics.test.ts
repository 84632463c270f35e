// Checks the benchmarks' statistics, so that no result is reported as better than it is.

import { expect, test } from 'vitest'
import { median, percentileOf, spreadOf, windowOf } from '../../../scripts/harness/statistics.ts'

test('the spread is half the interquartile range, which one outlier does not change', () => {
  expect(spreadOf([110, 80, 100, 90, 5000])).toBeCloseTo(0.1)
  expect(spreadOf([90, 110])).toBeCloseTo(0.05)
})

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
