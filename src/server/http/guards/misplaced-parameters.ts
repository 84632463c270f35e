// Refuses a query parameter that names something which the route takes in another form: a field of its body, or an option
// that a write must not ignore. Many options may be query parameters, so a client may well put the others there too.
// Ignoring `?ifMatch=` would then report success for an unconditional write.

import type { onRequestHookHandler, RouteOptions } from 'fastify'
import { letters } from '../errors/misspellings.ts'
import { Refusal } from '../errors/problems.ts'
import type { RequestSchema } from '../errors/schema-mismatch.ts'
import { headerTitle, quoted } from '../errors/wording.ts'
import { type Option, OPTIONS } from '../options.ts'

/** A route describes its body by one schema, or by one for each media type. */
type BodySchema = RequestSchema & { readonly content?: Readonly<Record<string, { readonly schema: RequestSchema }>> }

/** The names that a route declares. */
type RouteNames = Readonly<Record<'headers' | 'parameters' | 'fields', readonly string[]>>

/** An `onRoute` hook, so that no route can be without the check. */
export function refuseMisplacedParameters(route: RouteOptions): void {
  const names = namesOf(route)
  const onlyInBody = names.fields.filter((field) => !names.parameters.includes(field))
  const formOfField = new Map(onlyInBody.map((field) => [letters(field), `${field} in the body`]))
  const formOfOption = isWrite(route, names) ? formsOfOptions(names) : new Map<string, string>()
  if (formOfField.size + formOfOption.size === 0) return
  const checkParameters: onRequestHookHandler = ({ query }, _reply, done) => {
    for (const parameter in query as object) {
      // The query's validator checks the route's own parameters, and their misspellings.
      if (names.parameters.includes(parameter) || names.parameters.includes(letters(parameter))) continue
      const form = formOfField.get(letters(parameter)) ?? formOfOption.get(wordsOf(parameter))
      if (form === undefined) continue
      const detail = `the query parameter ${quoted(parameter)} would have no effect; send ${form} instead`
      return done(new Refusal('bad-query', detail, { fields: { parameter } }))
    }
    done()
  }
  route.onRequest = [checkParameters, route.onRequest ?? []].flat()
}

/** A POST that has no write quorum and needs no admin rights only reads, as that of a change feed does. */
function isWrite({ method, config }: RouteOptions, { parameters }: RouteNames): boolean {
  return method !== 'GET' && method !== 'HEAD' && (parameters.includes('w') || config?.permission === 'admin')
}

/** For each name of an option that a write must not ignore, the form in which the route takes that option. */
function formsOfOptions(names: RouteNames): Map<string, string> {
  const forms = new Map<string, string>()
  for (const option of Object.values<Option<unknown>>(OPTIONS)) {
    const { header = [], field = [], synonyms } = option
    const form = formOf(option, names)
    if (synonyms === undefined || form === null) continue
    // A name such as `cas` stands for either of two options.
    for (const name of new Set([header, field, synonyms].flat().map(wordsOf)))
      forms.set(name, forms.has(name) ? `${forms.get(name)} or ${form}` : form)
  }
  return forms
}

/** Null if the option does not apply to the route. */
function formOf({ header = '', parameter = '', field = '', type }: Option<unknown>, names: RouteNames): string | null {
  if (!names.headers.includes(header)) return names.fields.includes(field) ? `${field} in the body` : null
  const asHeader = `the header ${headerTitle(header)}`
  return names.parameters.includes(parameter) ? `?${parameter}= or ${asHeader} (${type.wanted})` : asHeader
}

/** A name without its case, our header prefix and any separators. A leading `_` stays: it marks a library's own name. */
function wordsOf(name: string): string {
  return name
    .toLowerCase()
    .replace(/(?!^)[^a-z0-9]/g, '')
    .replace(/^x?quorate/, '')
}

function namesOf({ schema = {} }: RouteOptions): RouteNames {
  const { headers, querystring, body = {} } = schema as Record<string, BodySchema | undefined>
  const bodies = body.content === undefined ? [body] : Object.values(body.content).map((one) => one.schema)
  return {
    headers: Object.keys(headers?.properties ?? {}),
    parameters: Object.keys(querystring?.properties ?? {}),
    fields: bodies.flatMap(fieldsOf),
  }
}

/** The names at every depth, such as those of a batch's operations. */
function fieldsOf({ properties = {}, items, anyOf = [] }: RequestSchema): string[] {
  const nested = [...Object.values(properties), ...anyOf, ...(items === undefined ? [] : [items])]
  return [...Object.keys(properties), ...nested.flatMap(fieldsOf)]
}
