import { expect, it } from 'vitest'
import { expiryOf } from '../../../src/core/causality/steady-record.ts'

it('expiryOf stops at the end of the buffer if the expiry is truncated', () => {
  const bytes = Buffer.alloc(18)
  bytes[0] = 8 | 32
  bytes[9] = 1
  bytes[17] = 0x80
  expect(expiryOf(bytes, 0)).toBe(0)
})
