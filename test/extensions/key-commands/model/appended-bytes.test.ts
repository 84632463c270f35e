// Appends that share their memory.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { appendedBytes } from '../../../../src/extensions/key-commands/model/appended-bytes.ts'
import { applyStep, type Cell, EMPTY, GET } from '../../../../src/extensions/key-commands/model/steps.ts'

test('many appends to a large value copy it only a few times', () => {
  const [large, tail] = [1_000_000, 10].map((length) => ({ ...EMPTY, bytes: Buffer.alloc(length) }))
  let cell: Cell = applyStep({ revision: 0, value: null }, { ...GET, op: 'put', content: large }, 0).cell
  const copies = new Set<unknown>()
  for (let at = 0; at < 1000; at++) {
    cell = applyStep(cell, { ...GET, op: 'append', content: tail, by: 1n << 20n }, 0).cell
    copies.add(cell.value?.content.bytes.buffer)
  }
  expect([cell.value?.content.bytes.length, copies.size]).toEqual([1_010_000, 2])
})

test('no value changes, whichever earlier one is extended', async () => {
  const appends = fc.array(fc.tuple(fc.nat(2), fc.constantFrom(0, 1, 9000, 20_000)), { maxLength: 20 })
  await fc.assert(
    fc.property(appends, (all) => {
      const values: Uint8Array[] = [Buffer.alloc(16_000)]
      const expected = [Buffer.alloc(16_000)]
      for (const [at, [back, length]] of all.entries()) {
        const [from, tail] = [Math.max(0, at - back), Buffer.alloc(length, at + 1)]
        values.push(appendedBytes(values[from]!, tail))
        expected.push(Buffer.concat([expected[from]!, tail]))
      }
      expect(values.findIndex((value, at) => !expected[at]!.equals(value))).toBe(-1)
    }),
  )
})
