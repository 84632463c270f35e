// Refuses whatever a request for a step that cannot be undone has beyond what its route takes. Other routes ignore
// unknown parameters. Here one may ask for only a part of the step or for a trial, as `?field=` or `?dryRun=true` does,
// or be the rest of a value with an unencoded `&`. Ignoring it would destroy what the sender meant to keep.

import type { FastifyRequest, FastifySchema, preValidationHookHandler } from 'fastify'
import { plainName } from '../../../support/spelling/match.ts'
import { Refusal } from '../errors/problems.ts'
import type { RequestSchema } from '../errors/schema-mismatch.ts'
import { quoted } from '../errors/wording.ts'
import { refusalOfNearMiss } from '../errors/misspellings.ts'

/**
 * What clients and proxies add by themselves: cache busters, signatures, campaign tags, and ids of requests and traces.
 */
const INCIDENTAL = /^(?:_|x-|utm_)/i
const TRACING =
  /^(?:(?:x|client|parent)?(?:req|request|correlation|trace|span)id|rid|traceparent|tracestate|baggage|b3|sentrytrace)$/

export function isIncidental(parameter: string): boolean {
  return INCIDENTAL.test(parameter) || TRACING.test(plainName(parameter, /[-_.]/g))
}

/** What a delete of one key does, and what to use instead. */
export const DELETES_WHOLE_KEY =
  'a delete removes the whole key at once. Restrict it with a condition or a context, remove a part of a set or map with an update, or delay it with a touch'

/**
 * Returns the hook for a JSON route. A body that the route takes is left to its schema, which refuses unknown fields.
 * `advice` says what the route does, and what to use instead.
 */
export function refuseNarrowing(schema: FastifySchema, advice: string): preValidationHookHandler {
  const honoured = parametersOf(schema)
  return function checkNarrowing({ query, body }, _reply, done) {
    // Some libraries encode an empty object as an empty list, which passes too.
    const isEmpty = typeof body === 'object' ? Object.keys(body ?? {}).length === 0 : body === undefined
    const refusalOfBody = isEmpty || schema.body !== undefined ? undefined : unwantedBody(advice)
    done(refusalOfQuery(query, honoured, advice) ?? refusalOfBody)
  }
}

/** Returns a function that throws a `Refusal` for the query of a request that deletes keys. */
export function deleteQueryCheck(schema: FastifySchema): (request: Pick<FastifyRequest, 'query'>) => void {
  // `guards/replication-factor.ts` checks `?n=`.
  const honoured = [...parametersOf(schema), 'n']
  return ({ query }) => {
    const refusal = refusalOfQuery(query, honoured, DELETES_WHOLE_KEY)
    if (refusal !== undefined) throw refusal
  }
}

/** Throws a `Refusal` unless the body of a key's DELETE is one that libraries send in place of none. */
export function requireEmptyBody(body: unknown): void {
  if (!Buffer.isBuffer(body) || body.length === 0) return
  if (!/^(?:null|\{\s*\})?$/.test(body.toString().trim()))
    throw unwantedBody(`${DELETES_WHOLE_KEY}. The headers are If-Match and Quorate-Context`)
}

function parametersOf({ querystring }: FastifySchema): string[] {
  return Object.keys((querystring as RequestSchema | undefined)?.properties ?? {})
}

function refusalOfQuery(query: unknown, honoured: readonly string[], advice: string): Refusal | undefined {
  const parameter = Object.keys(query as object).find((name) => !honoured.includes(name) && !isIncidental(name))
  if (parameter === undefined) return undefined
  const detail = detailOf(`the query parameter ${quoted(parameter)}`, advice)
  return refusalOfNearMiss([parameter], honoured) ?? new Refusal('bad-query', detail, { fields: { parameter } })
}

function unwantedBody(advice: string): Refusal {
  return new Refusal('bad-body', detailOf('a body', advice))
}

function detailOf(what: string, advice: string): string {
  return `this route does not take ${what}, so nothing was changed; ${advice}`
}
