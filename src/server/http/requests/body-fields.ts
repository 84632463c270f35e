// The fields of an object in a decoded request body, and the refusal of an invalid field.

import { keptDigitsOf } from '../../../core/exact-json.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

export type Fields = Readonly<Record<string, unknown>>

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

/**
 * Whether JSON can hold a decoded number as it was sent. The MessagePack decoder rounds a 64-bit integer beyond 2^53,
 * so a number in that range is not exact. The JSON decoder keeps the digits of such numbers (`batch/formats.ts`).
 */
export function isExactNumber(value: number): boolean {
  return Math.abs(value) <= Number.MAX_SAFE_INTEGER || (Math.abs(value) > 2 ** 64 && Number.isFinite(value))
}

const DIGITS_SHOWN_MAX = 80

export function badField(name: string, wanted: string, given: unknown): Refusal {
  const detail =
    given === undefined
      ? `${name} is missing; it must be ${wanted}`
      : `${name} must be ${wanted} (got ${keptDigitsOf(given)?.slice(0, DIGITS_SHOWN_MAX) ?? quoted(given)})`
  return new Refusal('bad-body', detail, { fields: { property: name } })
}
