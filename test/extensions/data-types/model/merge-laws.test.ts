// The merge laws, on states that three replicas reach by random edits and exchanges, and the values against a model that
// keeps every operation.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { NONE_RETIRED } from '../../../../src/core/causality/actor.ts'
import type { Dot } from '../../../../src/core/causality/dot.ts'
import { change, MAP, SET } from '../../../../src/extensions/data-types/model/collection.ts'
import { COUNTER, type Counter, valueOf } from '../../../../src/extensions/data-types/model/counter.ts'
import type { DataType } from '../../../../src/extensions/data-types/model/data-type.ts'
import {
  add,
  attemptsWith,
  compact,
  EMPTY_TALLY,
  INCREMENTS_REMEMBERED,
  joinTallies,
  sumOf,
} from '../../../../src/extensions/data-types/model/tally.ts'

const hex = (n: number): string => n.toString(16).padStart(16, '0')
const steps = fc.array(
  fc.record({
    at: fc.nat(2),
    op: fc.constantFrom('add', 'add', 'remove', 'clear', 'pull', 'pull'),
    n: fc.nat(5),
  }),
  { maxLength: 40, size: 'max' },
)
type Step = { readonly at: number; readonly op: string; readonly n: number }

/** The model: which additions a replica knows, and which of them it knows to be removed. */
interface Known {
  readonly added: ReadonlyMap<number, number>
  readonly removed: ReadonlySet<number>
}

interface Subject<State> {
  readonly type: DataType<State>
  /** Returns the new state and the id of the addition, if it is one. */
  readonly edit: (state: State, step: Step, dot: Dot) => readonly [State, number | null]
  readonly expected: (live: readonly (readonly [id: number, n: number])[]) => unknown
  readonly overwrites: boolean
}

async function check<State>({ type, edit, expected, overwrites }: Subject<State>): Promise<void> {
  await fc.assert(
    fc.property(steps, fc.tuple(fc.nat(), fc.nat(), fc.nat()), (script, picks) => {
      const replicas = [0, 1, 2].map(() => ({
        state: type.empty,
        known: { added: new Map(), removed: new Set() } as Known,
      }))
      const states = [type.empty]
      for (const [index, step] of script.entries()) {
        const replica = replicas[step.at]!
        const added = new Map(replica.known.added)
        const removed = new Set(replica.known.removed)
        if (step.op === 'pull') {
          const other = replicas[step.n % 3]!
          replica.state = type.join(replica.state, other.state)
          for (const [id, n] of other.known.added) added.set(id, n)
          for (const id of other.known.removed) removed.add(id)
        } else if (step.op === 'clear') {
          replica.state = type.clear(replica.state, null)
          for (const id of added.keys()) removed.add(id)
        } else {
          const [state, id] = edit(replica.state, step, { actor: hex(step.at + 1), counter: index + 1 })
          replica.state = state
          if (overwrites) for (const [other, n] of added) if (n === step.n) removed.add(other)
          if (id !== null) added.set(id, step.n)
        }
        replica.known = { added, removed }
        const live = [...added].filter(([id]) => !removed.has(id)).sort(([a], [b]) => a - b)
        expect(JSON.parse(Buffer.concat(type.render(replica.state)).toString())).toEqual(expected(live))
        states.push(type.decode(type.encode(replica.state)))
      }
      const [a, b, c] = picks.map((pick) => states[pick % states.length]!) as [State, State, State]
      const { join, encode } = type
      expect(encode(join(a, b))).toEqual(encode(join(b, a)))
      expect(encode(join(join(a, b), c))).toEqual(encode(join(a, join(b, c))))
      expect(encode(join(a, a))).toEqual(encode(a))
    }),
    { numRuns: 300 },
  )
}

describe('joins are commutative, associative and idempotent, and give the model’s value', () => {
  test.each([
    ['set', SET],
    ['map', MAP],
  ])('%s', async (name, type) => {
    await check({
      type,
      overwrites: true,
      edit: (state, { op, n }, dot) => {
        const put = [[`${n}`, name === 'map' ? `${dot.counter}` : '']] as const
        const edit = op === 'add' ? { put, remove: [] } : { put: [], remove: [`${n}`] }
        return [change(state, edit, { dot, timestamp: dot.counter }, null), op === 'add' ? dot.counter : null]
      },
      expected: (live) =>
        name === 'map'
          ? Object.fromEntries(live.map(([id, n]) => [n, id]))
          : [...new Set(live.map(([, n]) => `${n}`))].sort(),
    })
  })

  test('counter, where several replicas may take the same idempotent increment', async () => {
    const amountOf = (n: number): number => (-7) ** n
    await check<Counter>({
      type: COUNTER,
      overwrites: false,
      edit: (counter, { op, n }, dot) => {
        const token = op === 'add' ? hex(n) : null
        const added = compact(counter.added, NONE_RETIRED, 0, dot)
        if (token !== null && attemptsWith(added, token, 0).length > 0) return [counter, null]
        return [{ ...counter, added: add(added, dot, BigInt(amountOf(n)), token, 0) }, token ? -1 - n : dot.counter]
      },
      expected: (live) => live.reduce((sum, [, n]) => sum + amountOf(n), 0),
    })
  })
})

describe('a tally', () => {
  const tallyOf = (actor: number, count: number): typeof EMPTY_TALLY => {
    let tally = EMPTY_TALLY
    for (let i = 1; i <= count; i++) tally = add(tally, { actor: hex(actor), counter: i }, 1n, hex(i), 0)
    return tally
  }

  test('folds retired shares once, on any node and whatever arrives later', () => {
    const [a, b, c] = [tallyOf(1, 3), tallyOf(2, 5), tallyOf(3, 6)]
    const early = compact(joinTallies(a, c), hex(1), 0, null)
    const late = compact(joinTallies(a, b), hex(2), 0, null)
    expect(late.shares).toEqual([])
    expect(sumOf([early, late, a, b].reduce(joinTallies))).toBe(6n)
  })

  test('keeps duplicates discounted after it has forgotten their first attempts, in a bounded list', () => {
    const count = INCREMENTS_REMEMBERED + 100
    const second = tallyOf(2, count)
    const both = compact(joinTallies(tallyOf(1, count), second), NONE_RETIRED, 0, { actor: hex(2), counter: count + 1 })
    expect(both.attempts).toHaveLength(INCREMENTS_REMEMBERED)
    expect(sumOf(both)).toBe(BigInt(count))
    expect(sumOf(joinTallies(both, second))).toBe(BigInt(count))
  })

  test('discounts duplicates that it learns of after it has subtracted others', () => {
    const firsts = (actor: number, parity: number): typeof EMPTY_TALLY => {
      let tally = EMPTY_TALLY
      for (let i = 1 + parity; i <= 600; i += 2) tally = add(tally, { actor: hex(actor), counter: i }, 1n, hex(i), 0)
      return tally
    }
    const [a, b, retries] = [firsts(1, 0), firsts(2, 1), tallyOf(3, 600)]
    const early = compact(joinTallies(a, retries), NONE_RETIRED, 0, { actor: hex(3), counter: 601 })
    const late = compact(joinTallies(early, b), NONE_RETIRED, 0, { actor: hex(3), counter: 602 })
    expect(sumOf(joinTallies(early, b))).toBe(600n)
    expect(late.attempts).toHaveLength(600)
    for (const older of [retries, early]) {
      expect(sumOf(joinTallies(older, late))).toBe(600n)
      expect(sumOf([early, older, b].reduce(joinTallies))).toBe(600n)
    }
  })

  test('encodes amounts of any size', async () => {
    await fc.assert(
      fc.property(fc.bigInt(-(2n ** 70n), 2n ** 70n), (amount) => {
        const added = add(EMPTY_TALLY, { actor: hex(1), counter: 1 }, amount, hex(1), 0)
        expect(valueOf(COUNTER.decode(COUNTER.encode({ added, deleted: EMPTY_TALLY })))).toBe(amount)
      }),
    )
  })
})
