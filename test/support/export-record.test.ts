import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { quotedBytesOf } from '../../src/support/export-record.ts'

test('the counted size of a text is that of its JSON string', async () => {
  const codePoint = fc.oneof(fc.nat(0x7f), fc.nat(0xffff), fc.nat(0x10ffff))
  const text = fc.string({ unit: codePoint.map((code) => String.fromCodePoint(code).toWellFormed()), size: 'medium' })
  await fc.assert(
    fc.property(text, (one) => {
      expect(quotedBytesOf(Buffer.from(one))).toBe(Buffer.byteLength(JSON.stringify(one)))
    }),
  )
})
