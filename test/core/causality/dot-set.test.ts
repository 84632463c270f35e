import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter, MalformedBytes } from '../../../src/core/bytes.ts'
import { type Dot, formatDot, parseDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import * as intervals from '../../../src/core/causality/intervals.ts'
import { anyDot, anyDots, ACTORS, spanFrom } from './arbitraries.ts'

function* dotsOf(set: DotSet): Generator<Dot> {
  for (const actor of set.actors()) {
    const bounds = set.of(actor)
    for (let i = 0; i < bounds.length; i += 2)
      for (let counter = bounds[i]!; counter <= bounds[i + 1]!; counter++) yield { actor, counter }
  }
}

const names = (set: DotSet): Set<string> => new Set(dotsOf(set).map(formatDot))
const naive = (dots: readonly Parameters<typeof formatDot>[0][]): Set<string> => new Set(dots.map(formatDot))

function encoded(set: DotSet): Buffer {
  const writer = new ByteWriter(8)
  set.encode(writer)
  return writer.finish()
}

function decoded(bytes: Uint8Array): DotSet {
  const reader = new ByteReader(bytes)
  const set = DotSet.decode(reader)
  reader.end()
  return set
}

/** Expects every actor to have intervals that are sorted, disjoint and not adjacent. */
function expectNormal(set: DotSet): void {
  for (const actor of set.actors()) {
    const list = set.of(actor)
    expect(list.length).toBeGreaterThan(0)
    for (let i = 0; i < list.length; i += 2) {
      expect(list[i + 1]).toBeGreaterThanOrEqual(list[i]!)
      if (i > 0) expect(list[i]).toBeGreaterThan(list[i - 1]! + 1)
    }
  }
}

describe('a dot set', () => {
  test('matches a plain Set in union, difference, intersection, subset and equality', async () => {
    await fc.assert(
      fc.property(anyDots, anyDots, (a, b) => {
        const [x, y] = [DotSet.of(...a), DotSet.of(...b)]
        const [m, n] = [naive(a), naive(b)]
        for (const [set, expected] of [
          [x, m],
          [x.union(y), m.union(n)],
          [x.subtract(y), m.difference(n)],
          [x.intersect(y), m.intersection(n)],
        ] as const) {
          expect(names(set)).toEqual(expected)
          expectNormal(set)
        }
        expect(x.isSubsetOf(y)).toBe(m.isSubsetOf(n))
        expect(x.intersect(y).isSubsetOf(x)).toBe(true)
        expect(x.equals(y)).toBe(m.size === n.size && m.isSubsetOf(n))
        expect(x.isEmpty).toBe(m.size === 0)
        const joined = x.clone()
        expect(joined.addAll(y)).toBe(!n.isSubsetOf(m))
        expect(joined.equals(y.union(x))).toBe(true)
        expect(names(x)).toEqual(m) // the operands are unchanged
      }),
    )
  })

  test('matches a plain Set in add, remove and has', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.boolean(), anyDot), { maxLength: 60 }), (moves) => {
        const set = DotSet.empty()
        const expected = new Set<string>()
        for (const [isAddition, dot] of moves) {
          const name = formatDot(dot)
          expect(set.has(dot)).toBe(expected.has(name))
          expect(isAddition ? set.add(dot) : set.remove(dot)).toBe(expected.has(name) !== isAddition)
          if (isAddition) expected.add(name)
          else expected.delete(name)
          expectNormal(set)
        }
        expect(names(set)).toEqual(expected)
      }),
    )
  })

  test('clipping keeps what a span covers; tops are the highest counters', async () => {
    const spans = fc.dictionary(fc.constantFrom(...ACTORS), fc.nat(26))
    await fc.assert(
      fc.property(anyDots, spans, (dots, limits) => {
        const span = spanFrom(limits)
        const expected = dots.filter(({ actor, counter }) => counter <= (limits[actor] ?? 0))
        const clipped = DotSet.of(...dots).clip(span)
        expect(names(clipped)).toEqual(naive(expected))
        expectNormal(clipped)
        const tops = DotSet.of(...dots).tops()
        const highest = (actor: string): number =>
          Math.max(0, ...dots.filter((dot) => dot.actor === actor).map(({ counter }) => counter))
        for (const actor of ACTORS) expect(tops.top(actor)).toBe(highest(actor))
        const raised = span.raised(tops)
        for (const actor of ACTORS) expect(raised.top(actor)).toBe(Math.max(limits[actor] ?? 0, highest(actor)))
        expect(raised.equals(tops.raised(span))).toBe(true)
        expect(raised.actors.toSorted()).toEqual(raised.actors)
        expect(raised.equals(span)).toBe(ACTORS.every((actor) => raised.top(actor) === span.top(actor)))
      }),
    )
  })

  test('isSubsetWith equals isSubsetOf the union with the dot', async () => {
    await fc.assert(
      fc.property(anyDots, anyDots, anyDot, (a, b, dot) => {
        const [x, y] = [DotSet.of(...a), DotSet.of(...b)]
        expect(x.isSubsetWith(y, dot)).toBe(x.isSubsetOf(y.union(DotSet.of(dot))))
        const widened = y.clone()
        widened.add(dot)
        expect(y.union(x).isSubsetWith(widened, dot)).toBe(x.isSubsetOf(widened))
      }),
    )
  })

  test('is not affected by changes to its copies', async () => {
    const move = fc.tuple(fc.nat(2), fc.constantFrom('add', 'remove', 'clone', 'join', 'union'), anyDot, fc.nat(2))
    await fc.assert(
      fc.property(fc.array(move, { maxLength: 40 }), (moves) => {
        const sets = [DotSet.empty(), DotSet.empty(), DotSet.empty()]
        const models = [new Set<string>(), new Set<string>(), new Set<string>()]
        for (const [at, kind, dot, other] of moves) {
          if (kind === 'add') {
            sets[at]!.add(dot)
            models[at]!.add(formatDot(dot))
          } else if (kind === 'remove') {
            sets[at]!.remove(dot)
            models[at]!.delete(formatDot(dot))
          } else if (kind === 'join') {
            sets[at]!.addAll(sets[other]!)
            models[at] = models[at]!.union(models[other]!)
          } else {
            sets[at] = kind === 'clone' ? sets[other]!.clone() : sets[at]!.union(sets[other]!)
            models[at] = kind === 'clone' ? new Set(models[other]) : models[at]!.union(models[other]!)
          }
          sets.forEach((set, i) => expect(names(set)).toEqual(models[i]))
          sets.forEach(expectNormal)
        }
      }),
    )
  })

  test('behaves the same with many actors as with few', async () => {
    const many = fc.record({
      actor: fc.integer({ min: 1, max: 40 }).map((n) => n.toString(16).padStart(16, '0')),
      counter: fc.integer({ min: 1, max: 6 }),
    })
    await fc.assert(
      fc.property(fc.array(many, { maxLength: 120 }), fc.array(many, { maxLength: 120 }), (a, b) => {
        const [x, y] = [DotSet.of(...a), DotSet.of(...b)]
        const [m, n] = [naive(a), naive(b)]
        for (const [set, expected] of [
          [x.union(y), m.union(n)],
          [x.subtract(y), m.difference(n)],
          [x.clip(y.tops()), naive(a.filter(({ actor, counter }) => counter <= y.tops().top(actor)))],
        ] as const) {
          expect(names(set)).toEqual(expected)
          expectNormal(set)
        }
        expect(x.isSubsetOf(y)).toBe(m.isSubsetOf(n))
        expect(x.subtract(y).isSubsetOf(x)).toBe(true)
        for (const dot of b) expect(x.has(dot)).toBe(m.has(formatDot(dot)))
      }),
    )
  })

  test('needs one interval per actor if it has no gaps, in whatever order the dots arrived', async () => {
    await fc.assert(
      fc.property(fc.shuffledSubarray([1, 2, 3, 4, 5, 6, 7, 8, 9], { minLength: 9 }), (order) => {
        const set = DotSet.of(...order.map((counter) => ({ actor: ACTORS[0], counter })))
        expect([set.intervalCount, set.actorCount]).toEqual([1, 1])
      }),
    )
    const union: number[] = []
    expect(intervals.appendUnion(union, 0, [1, 2], 0, 2, [3, 4], 0, 2)).toBe(2)
    expect(union).toEqual([1, 4])
  })
})

describe('retired actors', () => {
  const [first, middle] = ACTORS
  const anySet = fc.record({ retired: fc.constantFrom('', first, middle), dots: anyDots }).map(({ retired, dots }) => {
    const set = DotSet.retiredUpTo(retired)
    for (const dot of dots) set.add(dot)
    return set
  })
  // Includes a counter that is never generated, so a retired actor covers more than any explicit list of dots.
  const universe = ACTORS.flatMap((actor) => Array.from({ length: 25 }, (_, i) => ({ actor, counter: i + 1 })))
  const all = (holds: (dot: (typeof universe)[number]) => boolean): boolean => universe.every(holds)

  test('keep all their dots through every set operation', async () => {
    await fc.assert(
      fc.property(anySet, anySet, anyDot, (a, b, dot) => {
        expect(all((d) => a.union(b).has(d) === (a.has(d) || b.has(d)))).toBe(true)
        expect(all((d) => a.intersect(b).has(d) === (a.has(d) && b.has(d)))).toBe(true)
        expect(a.isSubsetOf(b)).toBe(all((d) => !a.has(d) || b.has(d)))
        expect(a.isSubsetWith(b, dot)).toBe(a.isSubsetOf(b.union(DotSet.of(dot))))
        expect(a.equals(b)).toBe(all((d) => a.has(d) === b.has(d)))
        const rest = a.subtract(b)
        if (a.retired <= b.retired) expect(all((d) => rest.has(d) === (a.has(d) && !b.has(d)))).toBe(true)
        else expect(all((d) => (rest.has(d) ? a.has(d) : !a.has(d) || b.has(d)))).toBe(true)
        const clipped = a.clip(b.tops())
        const isWithin = (d: (typeof universe)[number]): boolean => d.counter <= b.tops().top(d.actor)
        expect(all((d) => clipped.has(d) === (a.has(d) && (d.actor <= a.retired || isWithin(d))))).toBe(true)
        for (const set of [a.union(b), a.intersect(b), rest, clipped]) {
          expectNormal(set)
          expect(set.actors().every((actor) => actor > set.retired)).toBe(true)
          expect(decoded(encoded(set)).equals(set)).toBe(true)
        }
        const added = a.clone()
        expect(added.add(dot)).toBe(!a.has(dot))
        expect(added.equals(a.union(DotSet.of(dot)))).toBe(true)
      }),
    )
  })

  test('are encoded as a single entry', () => {
    const many = DotSet.of(...universe)
    expect(encoded(many.union(DotSet.retiredUpTo(middle))).length).toBeLessThan(encoded(many).length)
    expect(encoded(DotSet.retiredUpTo(middle))).toEqual(Buffer.from(`01${middle}00`, 'hex'))
  })
})

describe('the encoding of a dot set', () => {
  test('round-trips, and equal sets have equal bytes', async () => {
    await fc.assert(
      fc.property(anyDots, (dots) => {
        const set = DotSet.of(...dots)
        const bytes = encoded(set)
        expect(decoded(bytes).equals(set)).toBe(true)
        expect(encoded(DotSet.of(...[...dots].reverse()))).toEqual(bytes)
      }),
    )
  })

  test('is canonical: input either re-encodes identically or throws MalformedBytes', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 40 }), corrupted()), (bytes) => {
        let set: DotSet
        try {
          set = decoded(bytes)
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedBytes)
          return
        }
        expectNormal(set)
        expect(encoded(set)).toEqual(Buffer.from(bytes))
      }),
      { numRuns: 3000 },
    )
  })

  test('rejects unsorted actors, adjacent intervals, actors without intervals and counters above 2^53', () => {
    const actor = (n: number): string => n.toString(16).padStart(16, '0')
    for (const hex of [
      `02${actor(2)}010000${actor(1)}010000`,
      `02${actor(1)}010000${actor(1)}010000`,
      `02${actor(1)}010000${actor(2)}00`,
      `02${actor(1)}00${actor(1)}010000`,
      `01${actor(1)}0200000000`,
      `01${actor(1)}01ffffffffffffff0f00`,
      `01${actor(1)}018000`,
      `ffffffffffffff7f`,
    ]) {
      expect(() => decoded(Buffer.from(hex, 'hex'))).toThrow(MalformedBytes)
    }
    expect(() => encoded(DotSet.of({ actor: 'A0B1C2D3E4F50617', counter: 1 }))).toThrow(RangeError)
  })
})

function corrupted(): fc.Arbitrary<Uint8Array> {
  return fc.tuple(anyDots, fc.nat(), fc.nat(255)).map(([dots, at, byte]) => {
    const bytes = Buffer.from(encoded(DotSet.of(...dots)))
    bytes[at % bytes.length] = byte
    return new Uint8Array(bytes)
  })
}

test('the public form of a dot round-trips, and no other spelling parses', async () => {
  await fc.assert(
    fc.property(anyDot, (dot) => {
      expect(parseDot(formatDot(dot))).toEqual(dot)
    }),
  )
  for (const bad of [
    '',
    'a-1',
    '0000000000000001-0',
    '0000000000000001-01',
    '000000000000000A-1',
    '0000000000000001-9007199254740992',
    ' 0000000000000001-1',
  ]) {
    expect(parseDot(bad)).toBeNull()
  }
})
