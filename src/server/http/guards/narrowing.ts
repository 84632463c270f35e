// Refuses a request that asks for only a part, or a trial, of a step that cannot be undone. Unknown parameters are
// usually ignored, but ignoring `?prefix=` or `?dryRun=true` here would destroy what the sender meant to keep.

import type { FastifySchema, preValidationHookHandler } from 'fastify'
import { BOOLEAN } from '../option-values.ts'
import { Refusal } from '../errors/problems.ts'
import type { RequestSchema } from '../errors/schema-mismatch.ts'
import { quoted } from '../errors/wording.ts'
import { refusalOfNearMiss } from '../errors/misspellings.ts'

const NARROWING = /^(?:prefix|start|end|keys?|match|pattern|filter|limit|dryrun)$/
const TRIAL = /^dryrun$/
/**
 * What clients and proxies add by themselves: cache busters, signatures, campaign tags, and ids of requests and traces.
 */
const INCIDENTAL = /^(?:_|x-|utm_)/i
const TRACING =
  /^(?:(?:x|client|parent)?(?:req|request|correlation|trace|span)id|rid|traceparent|tracestate|baggage|b3|sentrytrace)$/

export function isIncidental(parameter: string): boolean {
  return INCIDENTAL.test(parameter) || TRACING.test(parameter.toLowerCase().replace(/[-_.]/g, ''))
}

/**
 * Returns a hook that refuses query parameters and body fields that would narrow the request. Parameters in the route's
 * schema pass. `advice` says what the route does, and what to use instead.
 */
export function refuseNarrowing(schema: FastifySchema, advice: string): preValidationHookHandler {
  const honoured = Object.keys((schema.querystring as RequestSchema | undefined)?.properties ?? {})
  const refusalOfQuery = (query: object): Refusal | undefined => {
    const parameter = Object.keys(query).find((name) => isOneOf(NARROWING, name) && !honoured.includes(name))
    return parameter === undefined ? undefined : refusalOfParameter(parameter, advice)
  }
  const refusalOfBody = (body: unknown): Refusal | undefined => {
    // Some libraries encode an empty object as an empty list.
    if (Array.isArray(body) && body.length > 0) return new Refusal('bad-body', detailOf('a list in the body', advice))
    const field = namesIn(body).find((name) => isOneOf(NARROWING, name))
    if (field === undefined) return undefined
    return new Refusal('bad-body', detailOf(`the field ${quoted(field)}`, advice))
  }
  return function checkNarrowing({ query, body }, _reply, done) {
    done(refusalOfQuery(query as object) ?? refusalOfBody(body))
  }
}

/**
 * Returns a hook that refuses only `dryRun`, for a step on one key, which has no parts. `dryRun=false` asks for what
 * the route does, so it passes.
 */
export function refuseTrial(advice: string): preValidationHookHandler {
  return function checkTrial({ query }, _reply, done) {
    for (const [parameter, value] of Object.entries(query as object)) {
      if (isOneOf(TRIAL, parameter) && BOOLEAN.parse(String(value)) !== false)
        return done(refusalOfParameter(parameter, advice))
    }
    done()
  }
}

/**
 * Refuses every unknown parameter that is not incidental, for a route whose query selects what it destroys. The
 * parameter may be meant as a filter, or be the rest of a value with an unencoded `&`.
 */
export function refusalOfUnknownParameter(query: object, honoured: readonly string[], advice: string): Refusal | null {
  const parameter = Object.keys(query).find((name) => !honoured.includes(name) && !isIncidental(name))
  if (parameter === undefined) return null
  return refusalOfNearMiss([parameter], honoured) ?? refusalOfParameter(parameter, advice)
}

function refusalOfParameter(parameter: string, advice: string): Refusal {
  const detail = detailOf(`the query parameter ${quoted(parameter)}`, advice)
  return new Refusal('bad-query', detail, { fields: { parameter } })
}

function detailOf(what: string, advice: string): string {
  return `this route does not take ${what}, so nothing was changed; ${advice}`
}

/** Ignores case and word separators. Each part of a name such as `keys[0]` or `where[prefix]` counts. */
function isOneOf(names: RegExp, name: string): boolean {
  const parts = name.toLowerCase().split('[')
  return parts.some((part) => names.test(part.replace(/[^a-z0-9]/g, '')))
}

/** Returns the property names at every depth. `JSON_BODY_LIMITS` bounds the recursion. */
function namesIn(json: unknown): string[] {
  if (typeof json !== 'object' || json === null) return []
  return [...Object.keys(json), ...Object.values(json).flatMap(namesIn)]
}
