// The values that hold Redis's collections, and the memory of what they decode to.

import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import {
  collectionTypeOf,
  decodeCollection,
  encodeHash,
  encodeSet,
  encodeSortedSet,
  HASH,
  SET,
  SORTED_SET,
} from '../../../src/core/atomic/collections.ts'
import { DECODED_BYTES_MAX, DecodedValues } from '../../../src/core/atomic/decoded-values.ts'
import type { Content } from '../../../src/core/causality/version.ts'

const contentOf = (contentType: string, bytes: string | Uint8Array): Content => ({
  contentType,
  meta: [],
  bytes: Buffer.from(bytes),
})

test('any members and scores come back as they were stored', () => {
  const member = fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes).toString('latin1'))
  const entries = fc.uniqueArray(fc.tuple(member, fc.double({ noNaN: true })), {
    minLength: 1,
    selector: ([one]) => one,
  })
  fc.assert(
    fc.property(entries, (scored) => {
      const members = scored.map(([one]) => one)
      expect(decodeCollection(SET, encodeSet(members))?.members).toEqual(members)
      const scores = decodeCollection(SORTED_SET, encodeSortedSet(scored))?.values
      expect(scores).toEqual(new Map(scored.map(([one, score]) => [one, score === 0 ? 0 : score])))
    }),
  )
})

test('a sorted set that was written out of order is read in order', () => {
  const content = contentOf(SORTED_SET.contentType, '[["b",1],["top","inf"],["a",1],["c",-2]]')
  expect(decodeCollection(SORTED_SET, content)?.members).toEqual(['c', 'a', 'b', 'top'])
})

test.for([
  ['application/json', '["a"]'],
  [SET.contentType, '[]'],
  [SET.contentType, '["a",{"base64":"YQ=="}]'],
  [SET.contentType, '[1]'],
  [SET.contentType, '["a"'],
  [SORTED_SET.contentType, '[["a","1"]]'],
  [SORTED_SET.contentType, '[["a",1],["a",2]]'],
  [HASH.contentType, '[["a",1]]'],
] as const)('a value of the type %s with the text %s is a string', ([contentType, text]) => {
  expect(collectionTypeOf(contentOf(contentType, text))).toBeNull()
})

test('a large value is decoded once, whichever copy of its bytes is read', () => {
  const { contentType, bytes } = encodeHash(Array.from({ length: 1000 }, (_, at) => [`field ${at}`, 'x']))
  const stored = contentOf(contentType, Buffer.concat([bytes, Buffer.from(' ')]))
  const first = decodeCollection(HASH, stored)
  expect(first?.members).toHaveLength(1000)
  expect(decodeCollection(HASH, contentOf(contentType, stored.bytes))).toBe(first)
  expect(decodeCollection(SET, contentOf(SET.contentType, stored.bytes))).toBeNull()
  stored.bytes[Buffer.from(bytes).indexOf('"x"') + 1] = 0x79
  expect(decodeCollection(HASH, { ...stored })?.values.get('field 0')).toBe('y')
})

test('the least recently read value is forgotten when the decoded values reach their limit', () => {
  const values = new DecodedValues<number>(() => 0)
  const decode = vi.fn(() => 0)
  const isDecoded = (fill: number): boolean => {
    decode.mockClear()
    values.get(contentOf('', Buffer.alloc(DECODED_BYTES_MAX / 4, fill)), decode)
    return decode.mock.calls.length > 0
  }
  expect([1, 2, 1, 3, 1, 2].map(isDecoded)).toEqual([true, true, false, true, false, true])
})

test('the number of members is remembered for longer than the members', () => {
  const values = new DecodedValues<number>((count) => count)
  const decode = vi.fn(() => DECODED_BYTES_MAX)
  for (const fill of [1, 2, 1, 2, 1])
    expect(values.countMembers(contentOf('', Buffer.alloc(10_000, fill)), decode)).toBe(DECODED_BYTES_MAX)
  expect(decode).toHaveBeenCalledTimes(2)
})
