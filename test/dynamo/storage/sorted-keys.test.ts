// The sorted pages of an ordered bucket's index, against a plain sorted list.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { keyOf } from '../../../scripts/harness/load/key-space.ts'
import { compareUtf8 } from '../../../src/core/key-order.ts'
import { SortedKeys } from '../../../src/dynamo/storage/memtable/sorted-keys.ts'

const text = fc.string({ unit: fc.constantFrom('a', 'b', '\0', 'é', '\uffff', '😀'), maxLength: 4 })
const key = fc.tuple(text, fc.constantFrom(1, 200, 1000)).map(([start, length]) => start + 'x'.repeat(length))
const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

test('ranges match a sorted list in both directions, while pages split and merge', async () => {
  const steps = fc.array(fc.tuple(key, fc.boolean()), { size: 'large' })
  await fc.assert(
    fc.property(steps, text, text, (changes, from, to) => {
      const [keys, model] = [new SortedKeys(), new Set<string>()]
      for (const [at, [one, isAdded]] of changes.entries()) {
        const gone = [...model][at % model.size] ?? one
        if (isAdded || at < changes.length / 2) keys.add(Buffer.from(one))
        else keys.delete(Buffer.from(gone))
        if (isAdded || at < changes.length / 2) model.add(one)
        else model.delete(gone)
      }
      const expected = [...model].filter((one) => byBytes(one, from) >= 0 && byBytes(one, to) < 0).sort(byBytes)
      const range = (isDescending: boolean): string[] => [
        ...keys.range(Buffer.from(from), Buffer.from(to), isDescending),
      ]
      expect([range(false), range(true).reverse()]).toEqual([expected, expected])
      for (const one of model) keys.delete(Buffer.from(one))
      expect(keys.bytes).toBe(new SortedKeys().bytes)
    }),
  )
})

test('a range without deleted keys matches a sorted list, while runs of keys are marked, restored and removed', async () => {
  const keyAt = (at: number): Buffer => Buffer.from(String(at).padStart(2, '0').padEnd(700, 'x'))
  const step = fc.tuple(fc.constantFrom('live', 'deleted', 'deleted', 'gone'), fc.nat(60), fc.nat(30), fc.boolean())
  await fc.assert(
    fc.property(fc.array(step, { minLength: 8 }), (steps) => {
      const [keys, model] = [new SortedKeys(), new Map<string, string>()]
      for (const [state, from, more, isDescending] of steps) {
        for (let at = from; at <= from + more; at++) {
          if (state === 'gone') keys.delete(keyAt(at))
          else keys.add(keyAt(at), state === 'deleted')
          model.set(String(keyAt(at)), state)
        }
        for (const omitsDeleted of [true, false]) {
          const states = omitsDeleted ? ['live'] : ['live', 'deleted']
          const expected = [...model.keys()].filter((one) => states.includes(model.get(one)!)).sort()
          const found = [...keys.range(Buffer.of(), Buffer.of(0xff), isDescending, omitsDeleted)]
          expect(isDescending ? found.reverse() : found).toEqual(expected)
        }
      }
    }),
  )
})

test('a range that skips ahead matches a sorted list, within a page and across pages', async () => {
  const keyAt = (at: number): Buffer => Buffer.from(String(at).padStart(3, '0').padEnd(500, 'x'))
  const place = fc.nat(150)
  const skips = fc.array(fc.constantFrom(0, 1, 2, 5, 40), { minLength: 1 })
  await fc.assert(
    fc.property(
      fc.uniqueArray(place, { minLength: 60 }),
      place,
      place,
      skips,
      fc.boolean(),
      (stored, a, b, lengths, isDescending) => {
        const keys = new SortedKeys()
        for (const at of stored) keys.add(keyAt(at))
        let [from, to] = [Math.min(a, b), Math.max(a, b)]
        const range = keys.range(keyAt(from), keyAt(to), isDescending)
        let found = range.next().value
        for (let step = 0; ; step++) {
          const left = stored.filter((at) => at >= from && at < to)
          if (left.length === 0) return found === undefined
          const next = isDescending ? Math.max(...left) : Math.min(...left)
          expect(found).toBe(String(keyAt(next)))
          const length = lengths[step % lengths.length]!
          if (isDescending) to = Math.max(0, next - length)
          else from = next + 1 + length
          found = range.next(length === 0 ? undefined : keyAt(isDescending ? to : from)).value
        }
      },
    ),
  )
})

test('text is compared as its UTF-8 bytes', async () => {
  await fc.assert(fc.property(text, text, (a, b) => Math.sign(compareUtf8(a, b)) === byBytes(a, b)))
})

test('random keys take at most ten bytes beyond their own', () => {
  const keys = new SortedKeys()
  for (let at = 0; at < 50_000; at++) keys.add(Buffer.from(keyOf(at)))
  expect(keys.bytes / 50_000).toBeLessThan(11 + 10)
})
