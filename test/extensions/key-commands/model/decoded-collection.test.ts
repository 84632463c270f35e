// The versions of a collection, against a map that is sorted and encoded as a whole.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { HASH, SET, SORTED_SET } from '../../../../src/extensions/key-commands/model/collections.ts'
import {
  Collection,
  type CollectionType,
  parseEntries,
} from '../../../../src/extensions/key-commands/model/decoded-collection.ts'
import { decodeFrom } from '../../../../src/extensions/key-commands/model/similar-values.ts'

type Value = string | number | true
type Model = ReadonlyMap<string, Value>

interface Version {
  readonly model: Model
  readonly collection: Collection<Value>
}

function plainJsonOf(text: string): unknown {
  const bytes = Buffer.from(text, 'latin1')
  return bytes.equals(Buffer.from(bytes.toString())) ? bytes.toString() : { base64: bytes.toString('base64') }
}

function entriesOf(type: CollectionType<Value>, model: Model): [string, Value][] {
  if (type.name !== 'zset') return [...model]
  return [...model].sort(([a, x], [b, y]) => (x !== y ? (x < y ? -1 : 1) : a < b ? -1 : 1))
}

/** The stored format. */
function plainBytesOf(type: CollectionType<Value>, model: Model): Buffer {
  const elements = entriesOf(type, model).map(([name, value]) => {
    if (value === true) return plainJsonOf(name)
    if (typeof value === 'string') return [plainJsonOf(name), plainJsonOf(value)]
    return [plainJsonOf(name), value === Infinity ? 'inf' : value === -Infinity ? '-inf' : value]
  })
  return Buffer.from(JSON.stringify(elements))
}

function modelWith(model: Model, changes: ReadonlyMap<string, Value | undefined>): Model {
  const next = new Map(model)
  for (const [name, value] of changes) {
    if (value === undefined) next.delete(name)
    else next.set(name, value)
  }
  return next
}

function expectSame(collection: Collection<Value>, model: Model, absent: Iterable<string>): void {
  const { type } = collection
  const bytes = plainBytesOf(type, model)
  expect(collection.byteLength).toBe(bytes.length)
  expect(collection.encode().toString('latin1')).toBe(bytes.toString('latin1'))
  const entries = entriesOf(type, model)
  expect(collection.size).toBe(entries.length)
  const wrong = entries.filter(
    ([name, value], rank) => collection.at(rank).name !== name || collection.get(name) !== value,
  )
  expect(wrong).toEqual([])
  for (const name of absent) expect(collection.has(name)).toBe(model.has(name))
  const [from, to] = [entries.length >> 2, entries.length >> 1]
  const slice = collection.members(from, to).map(({ name }) => name)
  expect(slice.join()).toBe(
    entries
      .slice(from, to)
      .map(([name]) => name)
      .join(),
  )
}

const NAMES = 700
const text = fc.oneof(
  fc.string({ unit: fc.constantFrom('"', '\\', ',', '[', ']', '\n', '\x01', '\xff', '\xc3\xa9', 'a'), maxLength: 4 }),
  fc.nat(20_000).map((length) => 'x'.repeat(length)),
)
const anyName = fc.oneof({ weight: 8, arbitrary: fc.nat(NAMES).map((at) => `m${at}`) }, { weight: 1, arbitrary: text })
const score = fc.oneof(
  fc.nat(10),
  fc.constantFrom(Infinity, -Infinity),
  fc.double({ noNaN: true }).map((number) => number + 0),
)

describe.for<readonly [string, CollectionType<Value>, fc.Arbitrary<Value>, (at: number) => Value]>([
  ['hash', HASH, text, String],
  ['set', SET, fc.constant(true), () => true],
  ['sorted set', SORTED_SET, score, (at) => (at * 7) % 10],
])('a %s', ([, type, anyValue, valueAt]) => {
  const modelOf = (size: number): Model => new Map(Array.from({ length: size }, (_, at) => [`m${at}`, valueAt(at)]))
  const few = fc.array(fc.tuple(anyName, fc.option(anyValue, { nil: undefined, freq: 2 })), { maxLength: 4 })
  // A run of neighbors empties or splits whole chunks.
  const run = fc
    .tuple(fc.nat(NAMES), fc.nat(130), fc.boolean())
    .map(([from, length, removes]) =>
      Array.from({ length }, (_, at) => [`m${from + at}`, removes ? undefined : valueAt(0)] as const),
    )
  const anyChanges = fc.oneof(few, few, run).map((entries) => new Map<string, Value | undefined>(entries))

  test('has the members and bytes of the plain encoder in each version, also after later ones were made from it', async () => {
    const steps = fc.array(fc.tuple(anyChanges, fc.nat(2)), { maxLength: 12, size: 'max' })
    await fc.assert(
      fc.property(fc.constantFrom(0, 3, NAMES, 2 * NAMES), steps, (size, all) => {
        const first = modelOf(size)
        const versions: Version[] = [{ model: first, collection: Collection.empty(type).with(first) }]
        for (const [changes, back] of all) {
          // Going back is what follows a command or a commit that has failed.
          const { model, collection }: Version = versions.at(-1 - back) ?? versions[0]
          versions.push({ model: modelWith(model, changes), collection: collection.with(changes) })
        }
        const names = new Set(all.flatMap(([changes]) => [...changes.keys()].slice(0, 4)))
        for (const { model, collection } of versions) expectSame(collection, model, names)
      }),
      { numRuns: 40 },
    )
  })

  test('is decoded from an earlier version', async () => {
    const short = few.map((entries) => new Map(entries.filter((entry) => entry.join().length < 100)))
    await fc.assert(
      fc.property(fc.array(fc.tuple(short, short), { maxLength: 4 }), (commits) => {
        let model = modelOf(3 * NAMES)
        let collection = Collection.empty(type).with(model)
        for (const [first, second] of commits) {
          model = modelWith(modelWith(model, first), second)
          collection = decodeFrom(collection, plainBytesOf(type, model)) as Collection<Value>
          expect(collection).not.toBeNull()
          expectSame(collection, model, [...first.keys(), ...second.keys()])
        }
      }),
      { numRuns: 30 },
    )
  })

  test('is not decoded from an earlier version if its bytes are malformed or repeat a member', async () => {
    const earlier = Collection.empty(type).with(modelOf(NAMES))
    const before = earlier.encode().toString()
    const element = JSON.stringify(type.jsonOf('m1', valueAt(1)))
    const inserted = fc.constantFrom('', ',', ']', '[', '"', ' ', '1', `,${element}`, `${element},`)
    const ends = earlier.chunks.map((chunk) => before.indexOf(Buffer.from(earlier.bytesOf(chunk)).toString()) - 1)
    const place = fc.oneof(fc.nat(before.length), fc.constantFrom(...ends, before.length - 1, before.length))
    await fc.assert(
      fc.property(place, fc.nat(2), inserted, (at, dropped, added) => {
        const bytes = Buffer.from(before.slice(0, at) + added + before.slice(at + dropped))
        const derived = decodeFrom(earlier, bytes)
        const entries = parseEntries(type, bytes)
        if (entries === null || new Map(entries).size < entries.length) expect(derived).toBeNull()
        else if (derived !== null) expectSame(derived, new Map(entries), ['m1'])
      }),
      { numRuns: 200 },
    )
  })
})
