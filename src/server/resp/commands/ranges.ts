// Reads the scores and ranges in commands on sorted sets, and finds the members in a range by binary search.

import type { Collection } from '../../../extensions/key-commands/model/decoded-collection.ts'
import { countWhile, type Member } from '../../../extensions/key-commands/model/member-list.ts'
import { ReplyError } from '../reply.ts'
import { integerOf } from './arguments.ts'
import { NOT_A_FLOAT } from './floats.ts'

export type SortedSet = Collection<number>
export type RangeKind = 'byrank' | 'byscore' | 'bylex'
/** Returns the rank of the first member in the range, and the rank after the last, which is not lower. */
export type Range = (set: SortedSet) => readonly [from: number, to: number]

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const HEXADECIMAL = /^[+-]?0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i
const INFINITY = /^[+-]?inf(?:inity)?$/i

/** As C's `strtod`, but NaN unless the number is the whole text. */
function doubleOf(text: string): number {
  if (DECIMAL.test(text)) return Number(text)
  const sign = text.startsWith('-') ? -1 : 1
  const [, whole, fraction = '', power = '0'] = HEXADECIMAL.exec(text) ?? []
  if (whole === undefined) return INFINITY.test(text) ? sign * Infinity : NaN
  return sign * Number.parseInt(whole + fraction, 16) * 2 ** (Number(power) - 4 * fraction.length)
}

export function scoreOf(text: string): number {
  const score = doubleOf(text)
  const isTooLarge = !Number.isFinite(score) && !INFINITY.test(text)
  const isTooSmall = score === 0 && /^[+-]?(?:[0.]*[1-9]|0x[0.]*[1-9a-f])/i.test(text)
  if (isTooLarge || isTooSmall) throw NOT_A_FLOAT
  return score
}

/** Whether a member comes before one end of a range. An upper end lies just after the members that it includes. */
type End = (member: Member<number>) => boolean

/** Redis is more lenient here than with a score: the number may be missing or out of range, or follow white space. */
function scoreEndOf(text: string, isUpper: boolean): End {
  const [number = ''] = text.replace(/^\(/, '').split('\0', 1)
  const bound = number === '' ? 0 : doubleOf(number.replace(/^[\t-\r ]+/, ''))
  if (Number.isNaN(bound)) throw new ReplyError('ERR min or max is not a float')
  const isAfterEqual = isUpper !== text.startsWith('(')
  return ({ value }) => isBefore(value, bound, isAfterEqual)
}

function lexicalEndOf(text: string, isUpper: boolean): End {
  if (text === '-' || text === '+') return () => text === '+'
  if (!/^[[(]/.test(text)) throw new ReplyError('ERR min or max not valid string range item')
  return ({ name }) => isBefore(name, text.slice(1), isUpper !== text.startsWith('('))
}

function isBefore<Ordered extends number | string>(value: Ordered, bound: Ordered, isAfterEqual: boolean): boolean {
  return isAfterEqual ? value <= bound : value < bound
}

/** The number of members before `end`. */
export function rankOf(set: SortedSet, end: End): number {
  return countWhile(set.size, (rank) => end(set.at(rank)))
}

function rankRangeOf(start: number, stop: number, isReversed: boolean): Range {
  return ({ size: length }) => {
    const from = Math.min(start < 0 ? Math.max(0, length + start) : start, length)
    const to = Math.max(from, Math.min((stop < 0 ? length + stop : stop) + 1, length))
    return isReversed ? [length - to, length - from] : [from, to]
  }
}

/** `start` and `stop` are in the direction of reading. */
export function rangeOf(kind: RangeKind, start: Buffer, stop: Buffer, isReversed: boolean = false): Range {
  if (kind === 'byrank') return rankRangeOf(Number(integerOf(start)), Number(integerOf(stop)), isReversed)
  const endOf = kind === 'byscore' ? scoreEndOf : lexicalEndOf
  const lower = endOf((isReversed ? stop : start).toString('latin1'), false)
  const upper = endOf((isReversed ? start : stop).toString('latin1'), true)
  return (set) => {
    const from = rankOf(set, lower)
    return [from, Math.max(from, rankOf(set, upper))]
  }
}
