// Headers of the maximum length that are designed to cause regex backtracking must be parsed in linear time.

import { describe, expect, it } from 'vitest'
import { parseEntityTags } from '../../src/http/conditions.ts'
import { prefersRepresentation } from '../../src/http/request-headers.ts'
import { HTTP_LIMITS } from '../../src/http/limits.ts'

const LENGTH = HTTP_LIMITS.headerBytesMax
const CPU_MS_MAX = 50

/** Returns the minimum of three runs, in this thread's CPU time, so that other load on the machine does not count. */
function cpuMs(act: () => void): number {
  const once = (): number => {
    const before = process.threadCpuUsage()
    act()
    const { user, system } = process.threadCpuUsage(before)
    return (user + system) / 1000
  }
  return Math.min(once(), once(), once())
}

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
      expect(cpuMs(() => parseEntityTags(text))).toBeLessThan(CPU_MS_MAX)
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
      expect(cpuMs(() => prefersRepresentation({ prefer: text }))).toBeLessThan(CPU_MS_MAX)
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
