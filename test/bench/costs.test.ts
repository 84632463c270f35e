// Checks that the sizing benchmark recovers known costs from totals computed with them.

import { expect, test } from 'vitest'
import { costOf, requestCostOf } from '../../scripts/bench/sizing/costs.ts'

test('derives the per-record and per-byte cost from two totals', () => {
  const totalOf = (records: number, bytes: number) => ({ records, bytes, total: records * 40 + bytes * 1.5 })
  const { each, perByte } = costOf(totalOf(1000, 100_000), totalOf(50, 400_000))
  expect(each).toBeCloseTo(40)
  expect(perByte).toBeCloseTo(1.5)
})

test('separates the fixed cost of a request from the cost per replica', () => {
  const totalOf = (bytes: number, copies: number) => ({
    ...{ bytes, copies },
    total: 30 + 0.01 * bytes + copies * (20 + 0.002 * bytes),
  })
  const cost = requestCostOf([totalOf(100, 1), totalOf(100, 3)], [totalOf(8000, 1), totalOf(8000, 3)])
  expect(cost.once.each).toBeCloseTo(30)
  expect(cost.once.perByte).toBeCloseTo(0.01)
  expect(cost.copy.each).toBeCloseTo(20)
  expect(cost.copy.perByte).toBeCloseTo(0.002)
  expect(() => requestCostOf([totalOf(100, 1)], [])).toThrow('two')
})
