// The spellings of levels, booleans and durations in requests. Each parser returns undefined for text that it does not
// understand; ranges are the caller's concern.

import type { Level } from '../core/membership/bucket-settings.ts'

export function parseLevel(text: string): Level | undefined {
  const word = text.toLowerCase()
  if (word === 'one' || word === 'quorum' || word === 'all') return word
  return /^-?[0-9]{1,15}$/.test(text) ? Number(text) : undefined
}

export const BOOLEAN_SPELLINGS = '?1, ?0, true, false, 1, 0'

export function parseBoolean(text: string): boolean | undefined {
  const word = text.toLowerCase()
  if (word === '?1' || word === 'true' || word === '1') return true
  return word === '?0' || word === 'false' || word === '0' ? false : undefined
}

const UNITS: readonly (readonly [ms: number, names: RegExp])[] = [
  [1, /^(?:ms|msec|milliseconds?)$/],
  [1000, /^(?:s|secs?|seconds?)$/],
  [60_000, /^(?:m|mins?|minutes?)$/],
  [3_600_000, /^(?:h|hrs?|hours?)$/],
  [86_400_000, /^(?:d|days?)$/],
]

/**
 * Returns whole milliseconds. A number without a unit counts in `bareUnitMs`, and is not accepted if that is absent.
 */
export function parseDurationMs(text: string, bareUnitMs?: number): number | undefined {
  const [, amount, unit] = /^([0-9]{1,15}(?:\.[0-9]{1,20})?) ?([a-z]{0,12})$/.exec(text.toLowerCase()) ?? []
  if (amount === undefined || unit === undefined) return undefined
  const unitMs = unit === '' ? bareUnitMs : UNITS.find(([, names]) => names.test(unit))?.[0]
  return unitMs === undefined ? undefined : Math.round(Number(amount) * unitMs)
}
