// Compares the shortcuts for long lists of token tombstones with sorting them and encoding each entry.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts'
import {
  compareTokenTombstones,
  latestTombstones,
  uniteTokenTombstones,
} from '../../../src/core/at-most-once/attempts.ts'
import type { TokenTombstone } from '../../../src/core/at-most-once/tokens.ts'
import { decodeTokenTombstones, encodeTokenTombstones } from '../../../src/core/at-most-once/token-tombstone-bytes.ts'

const ACTORS = ['a', 'b', 'c'].map((digit) => digit.repeat(16))

function tokenOf([n, supersedesDuplicates]: [number, boolean]): TokenTombstone {
  const id = (n >> 1).toString(16).padStart(16, '0')
  const dot = { actor: ACTORS[n % 3]!, counter: n + 1 }
  return {
    id,
    kind: 'keyed' as const,
    fingerprint: '01234567',
    dot,
    timestamp: (n * 37) % 50,
    replaces: n % 5 === 0,
    supersedesDuplicates,
  }
}

const lists = (minLength: number) =>
  fc
    .uniqueArray(fc.tuple(fc.nat(400), fc.boolean()), { selector: ([n]) => n, minLength })
    .map((entries) => entries.map(tokenOf).sort(compareTokenTombstones))

function plainUnion(all: TokenTombstone[], max: number): TokenTombstone[] {
  return [...Map.groupBy(all, ({ dot }) => dot.counter).values()]
    .map((same) => same.find((token) => token.supersedesDuplicates) ?? same[0]!)
    .sort((a, b) => b.timestamp - a.timestamp || compareTokenTombstones(a, b))
    .slice(0, max)
    .sort(compareTokenTombstones)
}

function encode(tokens: readonly TokenTombstone[], actors: string[]): Buffer {
  const writer = new ByteWriter()
  encodeTokenTombstones(writer, tokens, actors)
  return writer.finish()
}

test('a list that is merged, cut and stored repeatedly equals the plain result', async () => {
  const step = fc.record({
    added: fc.oneof(lists(0), lists(60)),
    max: fc.oneof(fc.nat(127), fc.constant(127)),
    actors: fc.constantFrom(ACTORS.slice(1), ACTORS.slice(0, 2)),
  })
  await fc.assert(
    fc.property(lists(70), fc.array(step), (first, steps) => {
      let held: readonly TokenTombstone[] = first
      for (const { added, max, actors } of steps) {
        const expected = plainUnion([...held, ...added], max)
        const bytes = encode(latestTombstones(uniteTokenTombstones(held, added), max), actors)
        const entries = expected.map((token) => encode([token], actors).subarray(1))
        expect(bytes.toString('hex', 1)).toBe(Buffer.concat(entries).toString('hex'))
        held = decodeTokenTombstones(new ByteReader(bytes), actors)
        expect(held).toEqual(expected)
      }
    }),
  )
})

test('the same bytes name other actors under another table', () => {
  const tokens = Array.from({ length: 100 }, (_, n) => tokenOf([3 * n, true]))
  const decoded = decodeTokenTombstones(new ByteReader(encode(tokens, [ACTORS[0]!])), [ACTORS[1]!])
  expect(new Set(decoded.map(({ dot }) => dot.actor))).toEqual(new Set([ACTORS[1]]))
})

test('a list with one entry too many loses the one that sorting would drop', async () => {
  const property = fc.property(lists(2), (tokens) => {
    const max = tokens.length - 1
    expect(latestTombstones(tokens, max)).toEqual(plainUnion(tokens, max))
  })
  await fc.assert(property)
})
