// Compiles the routes' schemas into validators for JSON bodies and queries. Headers and names are checked by
// `request-headers.ts` and the service, which have their own error codes. Every validation error is a `Refusal` that
// names its field.

import type { Server } from 'node:http'
import { fastify, type FastifyHttpOptions, type FastifyInstance, type FastifySchemaCompiler } from 'fastify'
import { Compile } from 'typebox/compile'
import { refusalOfNearMiss } from '../errors/misspellings.ts'
import { Refusal } from '../errors/problems.ts'
import { explainMismatch, type RequestSchema } from '../errors/schema-mismatch.ts'

type Validate = (value: unknown) => true | { readonly value: unknown } | { readonly error: Refusal }

/** A validator is compiled by its first request, because a node uses few of them and should start quickly. */
export const compileValidator: FastifySchemaCompiler<RequestSchema> = ({ schema, httpPart }) => {
  if (httpPart !== 'body' && httpPart !== 'querystring') return () => true
  let validate: Validate | null = null
  return (value) => (validate ??= httpPart === 'body' ? bodyValidator(schema) : queryValidator(schema))(value)
}

/** Creates an application that validates with these compilers, and never loads fastify's own, ajv among them. */
export function validatingFastify(options: FastifyHttpOptions<Server>): FastifyInstance {
  const replaced = (): never => {
    throw new Error('a default schema compiler of fastify was used')
  }
  const compilersFactory = { buildValidator: replaced, buildSerializer: replaced }
  const app = fastify({ ...options, schemaController: { compilersFactory } })
  app.setValidatorCompiler(compileValidator)
  app.setSerializerCompiler(() => JSON.stringify)
  return app
}

function bodyValidator(schema: RequestSchema): Validate {
  const validator = Compile(schema)
  return (value) => {
    if (validator.Check(value)) return { value }
    const { detail, unknownProperties: properties } = explainMismatch(schema, value)
    if (properties === undefined) return { error: new Refusal('bad-body', detail) }
    return { error: new Refusal('unknown-property', detail, { fields: { properties } }) }
  }
}

function queryValidator(schema: RequestSchema): Validate {
  const validator = Compile(schema)
  const { properties = {} } = schema
  const known = Object.keys(properties)
  const acceptsEmpty = validator.Check({})
  return (query) => {
    if (acceptsEmpty && isEmpty(query)) return true
    const value: Record<string, unknown> = typeof query === 'object' ? { ...query } : {}
    const nearMiss = refusalOfNearMiss(Object.keys(value), known)
    if (nearMiss !== null) return { error: nearMiss }
    for (const name of known) {
      const given = value[name]
      if (Array.isArray(given))
        return { error: new Refusal('bad-query', `${name} is given ${given.length} times in the query; give it once`) }
      // Only digits become a number: "1e2" and "" stay text and fail.
      if (properties[name]?.type === 'integer' && typeof given === 'string' && /^[0-9]{1,9}$/.test(given))
        value[name] = Number(given)
    }
    return validator.Check(value)
      ? { value }
      : { error: new Refusal('bad-query', explainMismatch(schema, value).detail) }
  }
}

/** Most requests have no query, so this allocates nothing. */
function isEmpty(query: unknown): boolean {
  if (typeof query === 'object') for (const _ in query) return false
  return true
}
