// Parses option values such as `3M`, `2,000/s`, `8KB`, `30min` and `5%`. Sizes and times take the same units as a
// node's settings. Text that could mean something else is refused.

import { InvalidArgumentError } from 'commander'
import { SIZE_UNITS, unquote } from '../../../support/config/units.ts'
import { durationMsOf } from '../../../support/duration.ts'

type Units = Readonly<Record<string, number>>
type Parser = (text: string) => number

const COUNTS: Units = { '': 1, k: 1e3, thousand: 1e3, m: 1e6, million: 1e6, bn: 1e9, billion: 1e9 }
const SIZES: Units = Object.fromEntries(SIZE_UNITS)
const BITS: Units = { '': 1, k: 1e3, kbit: 1e3, m: 1e6, mbit: 1e6, g: 1e9, gbit: 1e9 }

export const count: Parser = among(COUNTS, 'a count, such as 250000 or 3M')
export const size: Parser = among(SIZES, 'a size, such as 800, 8KB or 16GiB')
export const percentage: Parser = among({ '': 0.01, '%': 0.01 }, 'a percentage, such as 5%')
export const factor: Parser = among({ '': 1, x: 1 }, 'a number, such as 2.5')

const perSecond = among(COUNTS, 'a rate per second, such as 2000 or 2k/s')
export const rate: Parser = (text) => perSecond(unquote(text).replace(/\/s$/, ''))

const bits = among(BITS, 'a rate in bits per second, such as 1Gbit')
/** `Gbps` means bits. `GBps` is refused, because a capital B may mean bytes. */
export const bitRate: Parser = (text) => bits(unquote(text).replace(/(?:bps|\/s)$/, ''))

/** Returns seconds. */
export function time(text: string): number {
  const ungrouped = unquote(text).replace(/^\d{1,3}(?:[,_]\d{3})+(?!\d)/, (digits) => digits.replaceAll(/[,_]/g, ''))
  const ms = durationMsOf(ungrouped, 1000)
  if (ms === null) throw new InvalidArgumentError('Not a time, such as 90s, 30min, 12h or 7d.')
  return ms / 1000
}

function among(units: Units, expected: string): Parser {
  const known = new Map(Object.entries(units))
  return (text) => {
    // A comma is accepted only as a thousands separator.
    const match = /^(\d{1,3}(?:[,_]\d{3})+|\d+)(\.\d+)?\s*([a-z%]*)$/i.exec(unquote(text))
    const unit = known.get((match?.[3] ?? '').toLowerCase())
    if (match === null || unit === undefined) throw new InvalidArgumentError(`Not ${expected}.`)
    return Number((match[1] ?? '').replaceAll(/[,_]/g, '') + (match[2] ?? '')) * unit
  }
}
