// Refuses a query parameter that names a field of the route's body, unless the route reads it from the query too. Options may
// be query parameters, so a client may well put a field there, and ignoring it would carry out another request than was meant.

import type { onRequestHookHandler, RouteOptions } from 'fastify'
import { letters } from './misspellings.ts'
import { Refusal } from '../errors/problems.ts'
import type { RequestSchema } from '../errors/schema-mismatch.ts'
import { quoted } from '../errors/wording.ts'

/** A route describes its body by one schema, or by one for each media type. */
type BodySchema = RequestSchema & { readonly content?: Readonly<Record<string, { readonly schema: RequestSchema }>> }

/** An `onRoute` hook, so that no route can be without the check. */
export function refuseBodyFieldsInQuery(route: RouteOptions): void {
  const { body, querystring } = (route.schema ?? {}) as { body?: BodySchema; querystring?: RequestSchema }
  if (body === undefined) return
  const parameters = Object.keys(querystring?.properties ?? {})
  const schemas = body.content === undefined ? [body] : Object.values(body.content).map(({ schema }) => schema)
  const onlyInBody = schemas.flatMap(fieldsOf).filter((field) => !parameters.includes(field))
  if (onlyInBody.length === 0) return
  const fields = new Map(onlyInBody.map((field) => [letters(field), field]))
  const checkBodyFields: onRequestHookHandler = ({ query }, _reply, done) => {
    for (const parameter in query as object) {
      const field = fields.get(letters(parameter))
      if (field === undefined) continue
      const detail = `the query parameter ${quoted(parameter)} would have no effect; send ${field} in the body instead`
      return done(new Refusal('bad-query', detail, { fields: { parameter } }))
    }
    done()
  }
  route.onRequest = [checkBodyFields, route.onRequest ?? []].flat()
}

/** The names at every depth, such as those of a batch's operations. */
function fieldsOf({ properties = {}, items, anyOf = [] }: RequestSchema): string[] {
  const nested = [...Object.values(properties), ...anyOf, ...(items === undefined ? [] : [items])]
  return [...Object.keys(properties), ...nested.flatMap(fieldsOf)]
}
