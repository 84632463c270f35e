// The fields of an object in a decoded request body, and the refusal of an invalid field.

import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

export type Fields = Readonly<Record<string, unknown>>

export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

export function badField(name: string, wanted: string, given: unknown): Refusal {
  const detail =
    given === undefined
      ? `${name} is missing; it must be ${wanted}`
      : `${name} must be ${wanted} (got ${quoted(given)})`
  return new Refusal('bad-body', detail, { fields: { property: name } })
}
