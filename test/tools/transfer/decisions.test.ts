// What a transfer writes into a key that holds values, and at which level it reads.

import { expect, test } from 'vitest'
import { strictPrimariesNeeded } from '../../../src/core/quorum/guarantee.ts'
import { effectiveQuorum } from '../../../src/core/quorum/level.ts'
import { readLevelsOf } from '../../../src/tools/transfer/buckets.ts'
import type { Value } from '../../../src/support/export-record.ts'
import { planWrite, type Policy } from '../../../src/tools/transfer/write-plan.ts'

/** Each letter is a value. An upper-case one has another expiry. */
function valuesOf(letters: string): Value[] {
  return letters.split('').map((letter) => ({
    bytes: Buffer.from(letter.toLowerCase()),
    contentType: 'text/plain',
    contentEncoding: null,
    meta: [],
    expiresAtMs: letter < 'a' ? 1 : null,
  }))
}

test.each([
  // The record, what is stored, and what happens under add, replace and keep.
  ['a', '', '+a', '+a', '+a'],
  ['ab', 'ba', 'unchanged', 'unchanged', 'unchanged'],
  ['a', 'b', '+a', '=a', 'kept'],
  ['a', 'ab', 'unchanged', '=a', 'kept'],
  ['ab', 'a', '+b', '+b', '+b'],
  ['aa', 'a', '+a', '+a', '+a'],
  ['a', 'A', '=a', '=a', 'kept'],
  ['a', 'Ab', 'unchanged', '=a', 'kept'],
  ['aA', 'Aa', 'unchanged', 'unchanged', 'unchanged'],
])('%j into a key that holds %j', (wanted, stored, ...expected) => {
  const plans = (['add', 'replace', 'keep'] satisfies Policy[]).map((policy) => {
    const plan = planWrite(valuesOf(wanted), valuesOf(stored), policy, (a, b) => a.expiresAtMs === b.expiresAtMs)
    if (plan.type !== 'write') return plan.type
    return (plan.replaces ? '=' : '+') + plan.values.map(({ bytes }) => bytes.toString()).join('')
  })
  expect(plans).toEqual(expected)
})

test('every read level overlaps every strict write, and the last one asks for no more than that', () => {
  for (let n = 1; n <= 7; n++) {
    const levels = ['one', 'quorum', 'all', 1, 2, 3, 5] as const
    for (const [r, w] of levels.flatMap((one) => levels.map((other) => [one, other] as const))) {
      const holders = strictPrimariesNeeded(n, effectiveQuorum(r, n), effectiveQuorum(w, n))
      const counts = readLevelsOf(n, r, w).map((level) => effectiveQuorum(level, n))
      expect([Math.min(...counts), counts.at(-1)]).toEqual([n - holders + 1, n - holders + 1])
      expect(counts[0]).toBeGreaterThan(n / 2)
    }
  }
})
