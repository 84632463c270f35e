// Sets and maps in shared chunks give the same bytes, JSON and errors as the plain way, and share what has not changed.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { MalformedBytes } from '../../../../src/core/bytes.ts'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import {
  type Carrier,
  change,
  type Collection,
  type ElementChange,
  MAP,
  remember,
  removesOrReplaces,
  SET,
  sizeOf,
} from '../../../../src/extensions/data-types/model/collection.ts'
import * as plain from './plain-collection.ts'

const actorOf = (n: number): string => `00001${n.toString(16).padStart(11, '0')}`
const by = (actor: number, counter: number): Carrier => ({
  dot: { actor: actorOf(actor), counter },
  timestamp: 2 ** 50 + (counter % 3),
})
const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at)

/** UTF-8 and UTF-16 order the first two differently. */
const ODD = [
  '😀',
  '\uffff',
  '',
  '\ufffd',
  '\ufeff',
  '\0',
  '"\\,',
  '\u2028',
  'é',
  'e\u0301',
  '__proto__',
  '€'.repeat(340),
]
const nameOf = (n: number): string => ODD[n] ?? `${ODD[Math.floor(n / 30) % ODD.length]}${n}`
const VALUES = ['1', 'null', '{"😀":["\\ud800"]}', JSON.stringify('é'.repeat(100))]
const HUGE_VALUE = JSON.stringify('x'.repeat(70_000))

const packed = (state: Collection, type = MAP): Collection => type.pack!(state)?.state ?? state
const putting = (numbers: number[], json: string): ElementChange => ({
  put: numbers.map((n) => [nameOf(n), json]),
  remove: [],
})
const mapOf = (count: number): Collection => packed(change(MAP.empty, putting(range(0, count), '1'), by(500, 1), null))

const numbers = fc.oneof(
  fc.array(fc.nat(340), { maxLength: 4 }),
  fc.tuple(fc.nat(250), fc.nat(90)).map(([from, count]) => range(from, count)),
)
const steps = fc.array(
  fc.record({
    op: fc.constantFrom('change', 'change', 'change', 'join', 'join', 'decode', 'clear', 'without'),
    from: fc.nat(3),
    other: fc.nat(5),
    actor: fc.nat(4),
    put: numbers,
    remove: numbers,
    value: fc.nat(20),
    isScoped: fc.boolean(),
    packs: fc.boolean(),
  }),
  { maxLength: 14, size: 'max' },
)

test.each([
  ['set', SET, plain.SET],
  ['map', MAP, plain.MAP],
])('a %s equals the plain one after any history, and earlier states do not change', async (kind, type, reference) => {
  const jsonOf = (value: number): string => (kind === 'set' ? '' : VALUES[value % VALUES.length]!)
  const expectSame = (state: Collection, model: plain.Collection): void => {
    expect(type.encode(state).toString('latin1')).toBe(reference.encode(model).toString('latin1'))
    expect(Buffer.concat(type.render(state)).toString()).toBe(reference.render(model))
    expect(sizeOf(state)).toEqual(plain.sizeOf(model))
  }
  await fc.assert(
    fc.property(fc.constantFrom(0, 200, 300), steps, (size, script) => {
      const first = plain.change(reference.empty, putting(range(0, size), jsonOf(0)), by(2, 1), null)
      const history = [{ state: packed(type.decode(reference.encode(first)), type), model: first }]
      for (const [at, step] of script.entries()) {
        let { state, model } = history[step.from % history.length]!
        const other = history[step.other % history.length]!
        const scope = step.isScoped ? other.model.seen : null
        const otherBytes = reference.encode(other.model)
        if (step.op === 'change') {
          const isHuge = kind === 'map' && step.value === 7 && step.put.length < 4
          const edit = {
            ...putting(step.put, isHuge ? HUGE_VALUE : jsonOf(step.value)),
            remove: step.remove.map(nameOf),
          }
          const held = model.elements
          const replaces = edit.put.some(([name, json]) => held.get(name)?.some((entry) => entry.json !== json))
          expect(removesOrReplaces(state, edit)).toBe(replaces || edit.remove.some((name) => held.has(name)))
          const carrier = by(step.actor, at + 2)
          state = remember(change(state, edit, carrier, scope), { id: actorOf(at), fingerprint: '0000abcd' }, at)
          model = { ...plain.change(model, edit, carrier, scope), updates: state.updates }
        } else if (step.op === 'join') {
          state = type.join(state, type.decode(otherBytes, state))
          model = reference.join(model, other.model)
        } else if (step.op === 'decode') {
          state = type.decode(otherBytes, state)
          model = other.model
        } else if (step.op === 'clear') {
          state = type.clear(state, scope)
          model = reference.clear(model, scope)
        } else {
          state = type.without(state, type.removalsOf(otherBytes))
          model = reference.without(model, reference.removalsOf(otherBytes))
        }
        if (step.packs) state = packed(state, type)
        // A state must refer neither to its input nor to its output.
        otherBytes.fill(0)
        type.encode(state).fill(0)
        history.unshift({ state, model })
      }
      for (const { state, model } of history) expectSame(state, model)
    }),
    { numRuns: 40 },
  )
})

describe('decoding beside a similar state', () => {
  const similar = packed(change(mapOf(200), putting([50, 150], '2'), by(7, 5), null))

  test('accepts and refuses the same damaged bytes as the plain way', async () => {
    const outcomeOf = (recode: () => Buffer): string => {
      try {
        return recode().toString('latin1')
      } catch (error) {
        if (error instanceof MalformedBytes) return 'malformed'
        throw error
      }
    }
    const { length } = MAP.encode(similar)
    const offsets = fc.oneof(fc.nat(50), fc.nat(length - 1))
    await fc.assert(
      fc.property(offsets, fc.option(fc.nat(255)), (offset, byte) => {
        const intact = MAP.encode(similar)
        const bytes = byte === null ? intact.subarray(0, offset) : intact.fill(byte, offset, offset + 1)
        const expected = outcomeOf(() => plain.MAP.encode(plain.MAP.decode(bytes)))
        expect(outcomeOf(() => MAP.encode(MAP.decode(bytes, similar)))).toBe(expected)
      }),
      { numRuns: 400 },
    )
  })

  test.each([
    ['listed', similar.seen],
    ['retired', DotSet.retiredUpTo(actorOf(500))],
  ])('refuses a known chunk with an unseen dot of a %s actor', (_, seen) => {
    const bytes = MAP.encode({ ...similar, seen: DotSet.of(by(500, 1).dot) })
    expect(() => MAP.decode(bytes, { ...similar, seen })).toThrow('unseen dot')
  })

  test('follows actor indexes from one byte to two and back', () => {
    let crowded = similar
    for (const n of range(10, 130)) crowded = change(crowded, { put: [[`z${n}`, '1']], remove: [] }, by(n, 1), null)
    const encoded = [crowded, similar].map((state) => plain.MAP.encode({ ...state, elements: new Map(state.elements) }))
    for (const bytes of encoded) expect(MAP.encode(MAP.decode(bytes, similar)).equals(bytes)).toBe(true)
  })
})

describe('a large map', () => {
  test('keeps all other chunks when the changes of two new actors are decoded and joined', () => {
    const base = mapOf(2000)
    const [a, b] = [1, 2].map((n) => MAP.encode(change(base, putting([800 * n], '2'), by(n, 1), null)))
    const { chunks } = MAP.join(MAP.decode(a!, base), MAP.decode(b!, base)).elements
    expect(chunks.length).toBeGreaterThan(30)
    expect(chunks.filter((chunk) => !base.elements.chunks.includes(chunk))).toHaveLength(2)
  })

  test('does not fragment when another node appends one field at a time', () => {
    let state = mapOf(200)
    for (const n of range(100, 200)) {
      const next = change(state, { put: [[`\uffffz${n}`, '1']], remove: [] }, by(1, n), null)
      state = packed(MAP.decode(MAP.encode(next), state))
    }
    expect(state.elements.size).toBe(400)
    expect(state.elements.chunks.length).toBeLessThan(15)
  })
})
