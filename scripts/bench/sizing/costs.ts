// Derives a fixed cost per record and a cost per byte from totals measured with two record sizes.

import type { Cost, RequestCost } from '../../../src/capacity/measured.ts'

/** The measured `total` cost of `records` records whose keys and values add up to `bytes`. */
export interface Total {
  readonly records: number
  readonly bytes: number
  readonly total: number
}

/** Solves `total = each * records + perByte * bytes` for the two measurements. */
export function costOf(a: Total, b: Total): Cost {
  const determinant = a.records * b.bytes - b.records * a.bytes
  return {
    each: (a.total * b.bytes - b.total * a.bytes) / determinant,
    perByte: (a.records * b.total - b.records * a.total) / determinant,
  }
}

/** The measured `total` cost of one request for a record of size `bytes` that involves `copies` replicas. */
export interface Request {
  readonly bytes: number
  readonly copies: number
  readonly total: number
}

/**
 * Splits a request's cost into a fixed and a per-replica part. Each list has two measurements, fewer replicas first.
 */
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
  if (few === undefined || more === undefined)
    throw new Error('two measurements are needed to find the cost per replica')
  const copy = (more.total - few.total) / (more.copies - few.copies)
  return { bytes: few.bytes, copy, once: few.total - few.copies * copy }
}
