// Checks that the sizing benchmark recovers known costs from totals computed with them.

import { expect, test } from 'vitest'
import { costOf } from '../../../scripts/bench/sizing/costs.ts'

test('derives the per-record and per-byte cost from two totals', () => {
  const totalOf = (records: number, bytes: number) => ({ records, bytes, total: records * 40 + bytes * 1.5 })
  const { each, perByte } = costOf(totalOf(1000, 100_000), totalOf(50, 400_000))
  expect(each).toBeCloseTo(40)
  expect(perByte).toBeCloseTo(1.5)
})
