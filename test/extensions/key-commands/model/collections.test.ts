// The values that hold Redis's collections, and the memory of what they decode to.

import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import {
  collectionTypeOf,
  decodeCollection,
  encodeHash,
  encodeSet,
  encodeSortedSet,
  HASH,
  SET,
  SORTED_SET,
} from '../../../../src/extensions/key-commands/model/collections.ts'
import type { Collection } from '../../../../src/extensions/key-commands/model/decoded-collection.ts'
import { DECODED_BYTES_MAX, DecodedValues } from '../../../../src/extensions/key-commands/model/decoded-values.ts'
import type { Content } from '../../../../src/core/causality/version.ts'

const namesIn = (collection: Collection<unknown> | null) => collection?.members().map(({ name }) => name)

const contentOf = (contentType: string, bytes: string | Uint8Array): Content => ({
  contentType,
  meta: [],
  bytes: Buffer.from(bytes),
})

test('any members and scores come back as they were stored', async () => {
  const member = fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes).toString('latin1'))
  const entries = fc.uniqueArray(fc.tuple(member, fc.double({ noNaN: true })), {
    minLength: 1,
    selector: ([one]) => one,
  })
  await fc.assert(
    fc.property(entries, (scored) => {
      const members = scored.map(([one]) => one)
      expect(namesIn(decodeCollection(SET, encodeSet(members)))).toEqual(members)
      const scores = decodeCollection(SORTED_SET, encodeSortedSet(scored))?.members()
      expect(new Map(scores?.map(({ name, value }) => [name, value]))).toEqual(
        new Map(scored.map(([one, score]) => [one, score === 0 ? 0 : score])),
      )
    }),
  )
})

test('a sorted set that was written out of order is read in order', () => {
  const content = contentOf(SORTED_SET.contentType, '[["b",1],["top","inf"],["a",1],["c",-2]]')
  expect(namesIn(decodeCollection(SORTED_SET, content))).toEqual(['c', 'a', 'b', 'top'])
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
  expect(first?.size).toBe(1000)
  expect(decodeCollection(HASH, contentOf(contentType, stored.bytes))).toBe(first)
  expect(decodeCollection(SET, contentOf(SET.contentType, stored.bytes))).toBeNull()
  stored.bytes[Buffer.from(bytes).indexOf('"x"') + 1] = 0x79
  expect(decodeCollection(HASH, { ...stored })?.get('field 0')).toBe('y')
})

/** A hash of one field, of which two fit into the decoded values and three do not. */
const largeHash = (fill: number): Content => encodeHash([['field', String(fill).repeat(DECODED_BYTES_MAX / 8)]])

/** Returns a function that says how many fields of hashes `work` has parsed. */
function parseCounter(): (work: () => unknown) => number {
  const entryOf = vi.spyOn(HASH, 'entryOf')
  onTestFinished(() => entryOf.mockRestore())
  return (work) => {
    entryOf.mockClear()
    work()
    return entryOf.mock.calls.length
  }
}

test('the least recently read value is forgotten when the decoded values reach their limit', () => {
  const values = new DecodedValues()
  const parsedIn = parseCounter()
  const parsed = [1, 2, 1, 3, 1, 2].map((fill) => parsedIn(() => values.get(HASH, largeHash(fill))))
  expect(parsed).toEqual([1, 1, 0, 1, 0, 1])
})

test('the number of members is remembered for longer than the members', () => {
  const values = new DecodedValues()
  const parsedIn = parseCounter()
  const count = (fill: number): void => expect(values.countMembers(HASH, largeHash(fill))).toBe(1)
  expect([1, 2, 3, 1, 2, 3].map((fill) => parsedIn(() => count(fill)))).toEqual([1, 1, 1, 0, 0, 0])
})

test('the versions of a busy collection do not displace a quiet one', () => {
  const values = new DecodedValues()
  values.get(HASH, largeHash(1))
  let busy = values.get(HASH, largeHash(2)) as Collection<string>
  for (let version = 0; version < 4; version++) {
    busy = busy.with(new Map([['version', String(version)]]))
    values.add(busy, busy.encode())
  }
  expect(parseCounter()(() => values.get(HASH, largeHash(1)))).toBe(0)
})

test('a new version of a large value is decoded from an earlier one, by parsing only what is near its changes', () => {
  const values = new DecodedValues()
  const fields = new Map(Array.from({ length: 10_000 }, (_, at) => [`field ${at}`, 'x']))
  values.get(HASH, encodeHash(fields))
  const parsedIn = parseCounter()
  for (const at of [0, 5000, 9999]) {
    fields.delete(`field ${at}`)
    fields.set(`field ${at}`, 'moved').set('field 77', `changed ${at}`)
    const content = encodeHash(fields)
    expect(parsedIn(() => values.get(HASH, content))).toBeLessThan(250)
    expect(namesIn(values.get(HASH, content))).toEqual([...fields.keys()])
  }
})
