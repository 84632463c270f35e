// Headers and query parameters whose values are more than text. Such a parameter has two schemas. The validator takes
// any text, because the route parses it, accepts several spellings (`true`, `1`, `?1`) and has its own error codes. The
// OpenAPI document shows the type of the parsed value, so that a generated client takes `true` or `2`.

import type { FastifySchema } from 'fastify'
import { type TSchema, Type } from 'typebox'

const PARSED = 'x-parsed'

type Parameter = Type.TOptional<Type.TString>

/** An optional parameter that its route parses to a value of `parsed`. */
export function parameterOf(parsed: TSchema, description: string): Parameter {
  return Type.Optional(Type.String({ description, [PARSED]: parsed }))
}

/** A parameter for `readFlag`. */
export function flagParameter(description: string): Parameter {
  return parameterOf(Type.Boolean(), description)
}

/** Returns a route's schema as the OpenAPI document shows it. */
export function withParameterTypes(schema: FastifySchema): FastifySchema {
  const documented = { ...schema }
  for (const place of ['headers', 'querystring'] as const) {
    const parameters = schema[place]
    if (!Type.IsObject(parameters)) continue
    const entries = Object.entries(parameters.properties).map(([name, one]) => [name, parsedSchemaOf(one)] as const)
    documented[place] = { ...parameters, properties: Object.fromEntries(entries) }
  }
  return documented
}

function parsedSchemaOf(parameter: TSchema & { readonly description?: string; readonly [PARSED]?: TSchema }): TSchema {
  const { description, [PARSED]: parsed } = parameter
  return parsed === undefined ? parameter : { ...parsed, description }
}
