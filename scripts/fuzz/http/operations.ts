// Generates nearly valid requests from the node's own OpenAPI document, so that new routes are fuzzed automatically.
// The method and route always belong to a documented operation. Only the JSON Schema features that the routes use are
// supported.

import * as fc from 'fast-check'
import { withoutReferences } from '../../harness/openapi.ts'
import { fieldText } from '../harnesses/context-harnesses.ts'
import { type Asked, oddText } from './requests.ts'

interface Schema {
  readonly type?: 'object' | 'array' | 'string' | 'integer' | 'number' | 'boolean' | 'null'
  readonly anyOf?: readonly Schema[]
  readonly enum?: readonly unknown[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly minItems?: number
  readonly maxItems?: number
  readonly pattern?: string
  readonly maxLength?: number
  readonly minimum?: number
  readonly exclusiveMinimum?: number
  readonly maximum?: number
}

interface Described {
  readonly parameters?: readonly {
    readonly in: 'path' | 'query' | 'header'
    readonly name: string
    readonly required: boolean
    readonly schema: Schema
  }[]
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> }
}

export interface Operation extends Described {
  readonly method: string
  readonly path: string
}

export async function operationsOf(port: number): Promise<readonly Operation[]> {
  const answer = await fetch(`http://127.0.0.1:${port}/openapi.json`)
  const { paths } = withoutReferences<{ paths: Record<string, Record<string, Described>> }>(await answer.text())
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, described]) => ({ ...described, method: method.toUpperCase(), path })),
  )
}

/** Membership changes get a low weight, because each one is recorded permanently and makes the next more expensive. */
export function nearlyRight(operations: readonly Operation[]): fc.Arbitrary<Asked> {
  const changesMembership = ({ method, path }: Operation): boolean => method !== 'GET' && path.includes('{member}')
  return fc.oneof(...operations.map((one) => ({ weight: changesMembership(one) ? 1 : 40, arbitrary: askedOf(one) })))
}

/** The document describes these options in prose only, so their schemas would yield no valid value. */
const OPTION_VALUES: ReadonlyMap<string, Schema> = new Map<string, Schema>([
  ...['r', 'w', 'sloppy', 'explain', 'values'].map((name) => [name, { enum: ['1'] }] as const),
  ['ttl', { enum: ['1h'] }],
  ['timeout', { enum: ['2s'] }],
  ['resolve', { enum: ['newest'] }],
  ['range', { enum: ['bytes=0-0', 'bytes=-1', 'bytes=99-'] }],
  ['content-encoding', { enum: ['gzip'] }],
])

export function askedOf({ method, path, parameters = [], requestBody }: Operation): fc.Arbitrary<Asked> {
  const given = (place: string): fc.Arbitrary<readonly [name: string, text: string][]> => {
    const here = parameters.filter((one) => one.in === place)
    const properties = Object.fromEntries(
      here.map(({ name, schema }) => [name, OPTION_VALUES.get(name.replace(/^quorate-/, '')) ?? schema]),
    )
    const required = here.filter((one) => one.required).map(({ name }) => name)
    return record({ properties, required }).map((values) =>
      Object.entries(values).flatMap(([name, value]) =>
        value === undefined ? [] : [[name, (typeof value === 'string' ? value : JSON.stringify(value)).toWellFormed()]],
      ),
    )
  }
  const [content] = Object.values(requestBody?.content ?? {})
  return fc
    .tuple(given('path'), given('query'), given('header'), content ? nearly(content.schema) : fc.constant(undefined))
    .map(([names, query, headers, body]) => {
      const where = names.reduce((text, [name, value]) => text.replace(`{${name}}`, encodeURIComponent(value)), path)
      const type = body === undefined ? [] : [['Content-Type', 'application/json'] as const]
      return {
        method,
        target: query.length === 0 ? where : `${where}?${new URLSearchParams([...query])}`,
        headers: [...headers.map(([name, text]) => [name, fieldText(Buffer.from(text)).trim()] as const), ...type],
        content: body === undefined ? null : Buffer.from(JSON.stringify(body)),
      }
    })
}

function nearly(schema: Schema): fc.Arbitrary<unknown> {
  return fc.oneof(
    { weight: 30, arbitrary: exactly(schema) },
    { weight: 1, arbitrary: fc.oneof(oddText, fc.jsonValue()) },
  )
}

function exactly(schema: Schema): fc.Arbitrary<unknown> {
  if (schema.anyOf) return fc.oneof(...schema.anyOf.map(exactly))
  if (schema.enum) return fc.constantFrom(...schema.enum)
  const { maxLength = 20, minimum: min = schema.exclusiveMinimum ?? 0, maximum: max = 2 ** 31 } = schema
  switch (schema.type) {
    case 'object':
      return record(schema)
    case 'array':
      return fc.array(nearly(schema.items ?? {}), { minLength: schema.minItems ?? 0, maxLength: schema.maxItems ?? 20 })
    case 'string':
      // Use few names so that requests collide. `node-0` is a member that exists, and `5s` a valid duration.
      return schema.pattern === undefined
        ? fc.constantFrom('node-0', 'node-0', 'b', '5s', 'x'.repeat(maxLength))
        : fc.stringMatching(new RegExp(schema.pattern))
    case 'integer':
      return fc.integer({ min, max })
    case 'number':
      return fc.oneof(fc.constantFrom(min, max), fc.double({ min, max, noNaN: true }))
    case 'boolean':
      return fc.boolean()
    default:
      return fc.constant(null)
  }
}

/** Usually omits optional properties: with all of them present, at least one would nearly always be invalid. */
function record({ properties = {}, required = [] }: Schema): fc.Arbitrary<Readonly<Record<string, unknown>>> {
  const optional = (value: fc.Arbitrary<unknown>): fc.Arbitrary<unknown> =>
    fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: value })
  return fc.record(
    Object.fromEntries(
      Object.entries(properties).map(([name, schema]) => [
        name,
        required.includes(name) ? nearly(schema) : optional(nearly(schema)),
      ]),
    ),
  )
}
