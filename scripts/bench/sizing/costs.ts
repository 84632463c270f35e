// Derives a fixed cost per record and a cost per byte from totals measured with two record sizes.

import type { Cost } from '../../../src/tools/capacity/measured.ts'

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
