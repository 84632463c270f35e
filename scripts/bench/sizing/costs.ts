// From totals to costs: what was measured of records of two sizes, as so much for each record and so much for each byte. Pure.

import type { Cost, RequestCost } from '../../../src/capacity/measured.ts'

/** So many records with so many bytes of keys and values together came to this. */
export interface Total {
  readonly records: number
  readonly bytes: number
  readonly total: number
}

/** The only cost with which both totals agree. */
export function costOf(a: Total, b: Total): Cost {
  const determinant = a.records * b.bytes - b.records * a.bytes
  return {
    each: (a.total * b.bytes - b.total * a.bytes) / determinant,
    perByte: (a.records * b.total - b.records * a.total) / determinant,
  }
}

/** One request on a record of so many bytes that so many copies took part in. */
export interface Request {
  readonly bytes: number
  readonly copies: number
  readonly total: number
}

/** Of two sizes, each with few copies and then with more. */
export function requestCostOf(small: readonly Request[], large: readonly Request[]): RequestCost {
  const [ofSmall, ofLarge] = [splitOf(small), splitOf(large)]
  const lineOf = (part: 'copy' | 'once'): Cost =>
    costOf(
      { records: 1, bytes: ofSmall.bytes, total: ofSmall[part] },
      { records: 1, bytes: ofLarge.bytes, total: ofLarge[part] },
    )
  return { once: lineOf('once'), copy: lineOf('copy') }
}

interface Split {
  readonly bytes: number
  readonly copy: number
  readonly once: number
}

function splitOf([few, more]: readonly Request[]): Split {
  if (few === undefined || more === undefined) throw new Error('it takes two to tell one copy from the rest')
  const copy = (more.total - few.total) / (more.copies - few.copies)
  return { bytes: few.bytes, copy, once: few.total - few.copies * copy }
}
