// Explains why a value does not match a request schema: which field, what it must be, and what was given. A validator's
// own errors describe one branch of a union at a time ("must be equal to constant"), so this walks the schema instead.

import { Value } from 'typebox/value'
import { meantName } from '../../../support/spelling/match.ts'
import { nearMissOf } from './misspellings.ts'
import { quoted } from './wording.ts'

/** The JSON Schema keywords that request schemas use. */
export interface RequestSchema {
  readonly type?: string
  readonly const?: unknown
  readonly anyOf?: readonly RequestSchema[]
  readonly properties?: Readonly<Record<string, RequestSchema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: unknown
  readonly items?: RequestSchema
  readonly minimum?: number
  readonly exclusiveMinimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly minItems?: number
  readonly maxItems?: number
  /** The valid values, worded to follow "must be", where the keywords cannot describe them, as for a pattern. */
  readonly 'x-expected'?: string
}

export interface Mismatch {
  readonly detail: string
  /** Set if the cause is properties that the schema does not have. */
  readonly unknownProperties?: readonly string[]
}

const NAMED_PROPERTIES_MAX = 5

/** `value` does not match `schema`. Unknown properties are reported before other causes. */
export function explainMismatch(schema: RequestSchema, value: unknown): Mismatch {
  const all = mismatches(schema, value, '')
  return all.find((one) => one.unknownProperties !== undefined) ?? all[0] ?? wrongValue(schema, value, '')
}

function matches(schema: RequestSchema, value: unknown): boolean {
  return Value.Check(schema, value)
}

function mismatches(schema: RequestSchema, value: unknown, path: string): Mismatch[] {
  if (matches(schema, value)) return []
  if (Array.isArray(value)) {
    const { items } = schema
    const index = items === undefined ? -1 : value.findIndex((item) => !matches(items, item))
    if (items !== undefined && index >= 0) return mismatches(items, value[index], `${path}[${index}]`)
  } else if (typeof value === 'object' && value !== null) {
    const branch = (schema.anyOf ?? [schema]).find(({ type }) => type === 'object')
    if (branch !== undefined) return mismatchesOfObject(branch, new Map(Object.entries(value)), path)
  }
  return [wrongValue(schema, value, path)]
}

function mismatchesOfObject(schema: RequestSchema, given: ReadonlyMap<string, unknown>, path: string): Mismatch[] {
  const { properties = {}, required = [] } = schema
  const known = Object.keys(properties)
  const unknown = schema.additionalProperties === false ? [...given.keys()].filter((name) => !known.includes(name)) : []
  if (unknown.length > 0) return [unknownProperties(unknown, known, path)]
  return Object.entries(properties).flatMap(([name, property]) => {
    const at = path === '' ? name : `${path}.${name}`
    if (given.has(name)) return mismatches(property, given.get(name), at)
    return required.includes(name) ? [{ detail: `${at} is missing; it must be ${expected(property)}` }] : []
  })
}

function unknownProperties(names: readonly string[], known: readonly string[], path: string): Mismatch {
  const shown = names.slice(0, NAMED_PROPERTIES_MAX).map((name) => {
    const nearest = nearMissOf(name, known) ?? meantName(name, known)
    return nearest === undefined ? quoted(name) : `${quoted(name)} (did you mean ${nearest}?)`
  })
  if (names.length > shown.length) shown.push(`and ${names.length - shown.length} more`)
  const what = `unknown ${names.length === 1 ? 'property' : 'properties'} ${shown.join(', ')}`
  const detail = `${what}${path === '' ? '' : ` in ${path}`}; the valid ones are: ${known.join(', ')}`
  return { detail, unknownProperties: names }
}

function wrongValue(schema: RequestSchema, value: unknown, path: string): Mismatch {
  const given = path === '' && (value === null || value === undefined) ? 'none' : quoted(value)
  return { detail: `${path === '' ? 'the body' : path} must be ${expected(schema)} (got ${given})` }
}

function expected(schema: RequestSchema): string {
  if (schema['x-expected'] !== undefined) return schema['x-expected']
  if (schema.anyOf !== undefined) {
    const words = schema.anyOf.flatMap((one) => (typeof one.const === 'string' ? [one.const] : []))
    const others = schema.anyOf.filter((one) => typeof one.const !== 'string').map(expected)
    return [...others, ...(words.length > 0 ? [`one of: ${words.join(', ')}`] : [])].join(', or ')
  }
  switch (schema.type) {
    case 'integer':
      return `an integer${range(schema)}`
    case 'number':
      return `a number${range(schema)}`
    case 'string':
      return `a string${size(schema.minLength, schema.maxLength, 'characters')}`
    case 'array':
      return `an array${size(schema.minItems, schema.maxItems, 'items')}`
    case 'boolean':
      return 'true or false'
    case 'object':
      return 'a JSON object'
    default:
      return String(schema.type)
  }
}

function range({ minimum, exclusiveMinimum, maximum }: RequestSchema): string {
  if (minimum !== undefined && maximum !== undefined) return ` from ${minimum} to ${maximum}`
  const bounds = [
    minimum === undefined ? '' : ` at least ${minimum}`,
    exclusiveMinimum === undefined ? '' : ` greater than ${exclusiveMinimum}`,
    maximum === undefined ? '' : ` at most ${maximum}`,
  ]
  return bounds.filter((bound) => bound !== '').join(' and')
}

function size(min: number | undefined, max: number | undefined, unit: string): string {
  if (max === undefined) return min === undefined ? '' : ` of at least ${min} ${unit}`
  return ` of ${min === undefined ? 'at most ' : min === max ? '' : `${min} to `}${max} ${unit}`
}
