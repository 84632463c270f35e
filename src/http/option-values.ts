// The spellings of levels, booleans and durations in requests. Each parser returns undefined for text that it does not
// understand; ranges are the caller's concern.

import { DURATION_UNITS } from '../config/units.ts'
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

/**
 * Returns whole milliseconds. A number without a unit counts in `bareUnitMs`, and is not accepted if that is absent.
 */
export function parseDurationMs(text: string, bareUnitMs?: number): number | undefined {
  const [, amount, unit] = /^([0-9]{1,15}(?:\.[0-9]{1,20})?) ?([a-z]{0,12})$/.exec(text.toLowerCase()) ?? []
  if (amount === undefined || unit === undefined) return undefined
  const unitMs = unit === '' ? bareUnitMs : DURATION_UNITS.get(unit)
  return unitMs === undefined ? undefined : Math.round(Number(amount) * unitMs)
}
