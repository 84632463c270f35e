// Headers that are designed to cause regex backtracking must be parsed in linear time.

import { describe, expect, it } from 'vitest'
import { parseEntityTags } from '../../../src/server/http/entity-tags.ts'
import { prefersRepresentation } from '../../../src/server/http/requests/request-headers.ts'

/** Far more than a header may have. A linear parser needs milliseconds for it, and a quadratic one runs into the timeout. */
const LENGTH = 1 << 22

const filled = (before: string, piece: string, after: string): string =>
  before + piece.repeat(LENGTH / piece.length) + after

describe('entity tags', () => {
  for (const [what, text] of [
    ['whitespace before an invalid tag', filled('"a",', ' ', 'x')],
    ['whitespace after a tag', filled('"a"', '\t', 'x')],
    ['commas', filled('', ',', 'x')],
    ['quotes', filled('', '"', '')],
    ['tags without a comma', filled('', '"a" ', '')],
  ] as const) {
    it(`are parsed in linear time: ${what}`, () => {
      expect(parseEntityTags(text)).toBeNull()
    })
  }

  it('may be surrounded by whitespace', () => {
    const two = [
      { weak: false, tag: 'a' },
      { weak: true, tag: 'b' },
    ]
    expect(parseEntityTags(' \t"a" \t, ,\tW/"b"\t ')).toEqual(two)
    expect(parseEntityTags('"a"W/"b"')).toBeNull()
  })
})

describe('preferences', () => {
  for (const [what, text] of [
    ['an unterminated quote', filled('return=representation, x="', '\\"', '')],
    ['a quote that ends in a backslash', filled('"', '\\"', '\\')],
    ['whitespace before an invalid value', filled('return=', ' ', 'x y')],
    ['whitespace after the name', filled('return', ' ', 'x')],
    ['quotes', filled('"', '""', '')],
  ] as const) {
    it(`are parsed in linear time: ${what}`, () => {
      expect(prefersRepresentation({ prefer: text })).toBe(false)
    })
  }

  it('are parsed correctly at ordinary lengths', () => {
    for (const prefer of [
      'return=representation',
      'a, return = "representation" ; x=1',
      'return, return=representation',
    ])
      expect(prefersRepresentation({ prefer }), prefer).toBe(true)
    for (const prefer of [
      'return',
      'return=',
      'return=minimal, return=representation',
      'x="return=representation"',
      '"a',
    ])
      expect(prefersRepresentation({ prefer }), prefer).toBe(false)
  })
})
