// A collected byte string does not depend on how it was cut, owns its memory, and holds little more than has arrived.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteCollector } from '../../src/core/byte-collector.ts'
import { seededBytes } from '../helpers/seeded-bytes.ts'

const SOURCE = seededBytes(1 << 20)
const piecesOfAnyKind = fc.array(
  fc.record({ length: fc.constantFrom(0, 1, 700, 16_383, 16_384, 65_536), around: fc.constantFrom(0, 9, 200_000) }),
  { maxLength: 15 },
)

test('returns the bytes in order, in memory that no piece and no later result shares', async () => {
  const collector = new ByteCollector()
  await fc.assert(
    fc.property(piecesOfAnyKind, fc.constantFrom(0, 1 << 24), (plan, spare) => {
      const total = plan.reduce((sum, { length }) => sum + length, 0)
      const pieces = plan.map(({ length, around }) => {
        const piece = Buffer.allocUnsafeSlow(length + around).subarray(around)
        SOURCE.copy(piece, 0, collector.length, collector.length + length)
        collector.add(piece, total + spare)
        expect(collector.heldBytes).toBeLessThanOrEqual(2 * collector.length)
        return piece
      })
      expect(collector.firstByte).toBe(total > 0 ? SOURCE[0] : undefined)
      const whole = collector.take()
      expect([collector.length, collector.heldBytes]).toEqual([0, 0])
      for (const piece of pieces) piece.fill(0)
      collector.add(Buffer.alloc(100), 100)
      collector.take()
      expect(whole.equals(SOURCE.subarray(0, total))).toBe(true)
      if (total >= 1 << 16) expect(whole.buffer.byteLength).toBe(total)
    }),
  )
})

test('holds only the pieces themselves while a large value arrives', () => {
  const collector = new ByteCollector()
  for (let count = 1; count <= 10; count++) {
    collector.add(Buffer.alloc(1 << 16), 16 << 20)
    expect(collector.heldBytes).toBe(count << 16)
  }
})
