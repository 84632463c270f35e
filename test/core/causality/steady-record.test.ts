import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { sameDot } from '../../../src/core/causality/dot.ts'
import { EMPTY_RECORD } from '../../../src/core/causality/record.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { expiryOf, startsWithDot, steadyDotAt } from '../../../src/core/causality/steady-record.ts'
import { version } from '../../dynamo/replica/memory-primary.ts'

it('startsWithDot and steadyDotAt agree with the encoded dot', async () => {
  const dot = fc.record({
    actor: fc.constantFrom('0000100000000001', 'f000100000000001', '00001000f0000001'),
    counter: fc.constantFrom(1, 127, 129, 2 ** 32 + 1),
  })
  await fc.assert(
    fc.property(dot, dot, (held, asked) => {
      const bytes = encodeRecord({ ...EMPTY_RECORD, versions: [version(held, null)] })
      expect(startsWithDot(bytes, asked)).toBe(sameDot(held, asked))
      expect(steadyDotAt(Buffer.concat([Buffer.alloc(3), bytes]), 3)).toEqual(held)
    }),
    { numRuns: 500 },
  )
})

it('expiryOf stops at the end of the buffer if the expiry is truncated', () => {
  const bytes = Buffer.alloc(18)
  bytes[0] = 8 | 32
  bytes[9] = 1
  bytes[17] = 0x80
  expect(expiryOf(bytes, 0)).toBe(0)
})
