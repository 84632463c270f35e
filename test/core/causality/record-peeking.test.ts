// What a scan reads from a record's bytes agrees with the record.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { EMPTY_RECORD } from '../../../src/core/causality/record.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { peekDot, peekExpiry } from '../../../src/core/causality/record-peeking.ts'
import { listedKeyOf, listedKeyOfEntry } from '../../../src/dynamo/replica/listed-key.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { keyedToken } from '../at-most-once/keyed-token.ts'

const TOKEN = keyedToken('7777777777777777', 5)
const anyVersion = fc.record({
  dot: fc.record({ actor: fc.constant('0101010101010101'), counter: fc.integer({ min: 1, max: 2 ** 40 }) }),
  timestamp: fc.maxSafeNat(),
  expiresAtMs: fc.option(fc.maxSafeNat()),
  token: fc.constantFrom(null, TOKEN),
  content: fc.option(
    fc.record({
      contentType: fc.constantFrom('text/plain', 'text/uncommon'),
      meta: fc.subarray<[string, string]>([['name', 'value']]),
      bytes: fc.uint8Array(),
    }),
  ),
})

function peek(parts: Partial<typeof EMPTY_RECORD>): unknown[] {
  const bytes = Buffer.concat([Buffer.from('key'), encodeRecord({ ...EMPTY_RECORD, ...parts })])
  return [peekDot(bytes, 3), peekExpiry(bytes, 3)]
}

test('a record shows its dot and expiry exactly if it is nothing but one version', async () => {
  await fc.assert(
    fc.property(anyVersion, (only) => {
      const versions = [only]
      expect(peek({ versions })).toEqual([only.dot, only.content ? (only.expiresAtMs ?? Infinity) : -1])
      const dot = { ...only.dot, counter: only.dot.counter + 1 }
      for (const more of [
        { versions: [only, { ...only, dot }] },
        { past: DotSet.of(dot) },
        { span: DotSet.of(dot).tops() },
      ])
        expect(peek({ versions, ...more })).toEqual([null, -1])
    }),
  )
})

test('a record is listed alike whether it is decoded or not', async () => {
  await fc.assert(
    fc.property(anyVersion, fc.constantFrom(-1, 0, 1), (only, afterExpiryMs) => {
      const record = { ...EMPTY_RECORD, versions: [only] }
      const entry = { bucket: 'b', key: 'k', hash: { hi: 1, lo: 2 }, lsn: 0, bytes: encodeRecord(record) }
      const nowMs = Math.max(0, (only.expiresAtMs ?? 0) + afterExpiryMs)
      expect(listedKeyOfEntry(VALUE_FORMATS, entry, nowMs)).toEqual(listedKeyOf(VALUE_FORMATS, entry, record, nowMs))
    }),
  )
})
