// The patterns of KEYS and the scans, and the limit on their work.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Glob } from '../../../src/server/resp/glob.ts'

const matches = (pattern: string, text: string): boolean => new Glob(Buffer.from(pattern)).matches(text)

it('matches what the equivalent regular expression does', async () => {
  const tokens = { a: 'a', b: 'b', '*': '.*', '?': '.', '[a-b]': '[a-b]', '[^a]': '[^a]', '\\*': '\\*' }
  const patterns = fc.array(fc.constantFrom(...Object.entries(tokens)), { maxLength: 7 })
  const texts = fc.string({ unit: fc.constantFrom('a', 'b', '*'), maxLength: 8 })
  await fc.assert(
    fc.property(patterns, texts, (pattern, text) => {
      const expression = new RegExp(`^${pattern.map(([, source]) => source).join('')}$`)
      expect(matches(pattern.map(([token]) => token).join(''), text)).toBe(expression.test(text))
    }),
    { numRuns: 3000 },
  )
})

it('matches bytes, and knows the literal start of a pattern', () => {
  expect([matches('?', 'é'), matches('??', 'é'), matches('é*', 'été')]).toEqual([false, true, true])
  expect(new Glob(Buffer.from('sess\\*:[ab]*')).prefix).toBe('sess*:')
})

it.for([`${'a*'.repeat(2000)}b*`, `*${'a'.repeat(4000)}b`, `${'*'.repeat(4000)}b*`, '*aaab*'])(
  'stays within the limit for pattern %# on a long text',
  (pattern) => {
    expect(matches(pattern, 'a'.repeat(1 << 20))).toBe(false)
  },
)

it('limits the comparisons for all the items of one call, and starts afresh in the next', () => {
  const glob = new Glob(Buffer.from(`*${'?'.repeat(500)}b*`))
  const filter = (count: number): string[] => glob.filter(Array<string>(count).fill('a'.repeat(1000)), String)
  expect(() => filter(200)).toThrow(/the pattern needs more than/)
  expect(filter(10)).toEqual([])
})
