// Reads the body of every route that takes JSON. `curl -d` labels whatever it sends as a form, so a body with that
// type, or with none, is read as JSON too. Invariant: no parsed body has a `__proto__` or `constructor.prototype` key.

import type { FastifyBodyParser, FastifyInstance } from 'fastify'
import { exceededLimit } from '../../../core/json-shape.ts'
import { messageOf } from '../../../errors.ts'
import type { BodyBudget } from './body-budget.ts'
import { readBody } from './body.ts'
import type { Decoder } from './decoder.ts'
import { callerOf } from '../connections/incoming-request.ts'
import { JSON_BODY_LIMITS } from '../limits.ts'
import { Refusal } from '../errors/problems.ts'
import { escapeText } from '../../../support/escape-text.ts'
import { quoted } from '../errors/wording.ts'

export const JSON_TYPE: RegExp = /^application\/(?:[\w.-]+\+)?json\s*(?:;|$)/i
export const UNDECLARED_TYPE: RegExp = /^(?:application\/x-www-form-urlencoded\s*(?:;|$)|$)/i

export function takeJsonBody(app: FastifyInstance, bytesMax: number, budget: BodyBudget, decoder: Decoder): void {
  const parseJson = app.getDefaultJsonParser('error', 'error')
  const parse: FastifyBodyParser<Buffer> = (request, body, done) => {
    // An empty body may have any type. A route that needs a body says so in its schema.
    if (body.length === 0) return done(null, null)
    const type = request.headers['content-type'] ?? ''
    const text = body.toString()
    const isJson = JSON_TYPE.test(type) || (UNDECLARED_TYPE.test(type) && /^\s*'?[{[]/.test(text))
    if (!isJson) return done(notJson(type, text))
    if (exceededLimit(body, JSON_BODY_LIMITS) !== null) return done(tooComplex())
    void parseJson(request, text, (error, value) => done(error === null ? null : malformedJson(text), value))
  }
  app.decorateRequest('reserveBody', null)
  app.addHook('onRequest', function openBodyBudget(request, reply, done) {
    if (request.method !== 'GET') request.reserveBody = budget.openFor(reply.raw)
    done()
  })
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (request, _payload, done) => {
    readBody(request.raw, bytesMax, request.reserveBody, (refusal, body) => {
      if (body === undefined) done(refusal)
      else decoder.run(body.length, callerOf(request.raw), () => parse(request, body, done)).catch(done)
    })
  })
}

function tooComplex(): Refusal {
  const { depth, items } = JSON_BODY_LIMITS
  return new Refusal('bad-body', `the body has more than ${depth} levels or ${items} array elements and object members`)
}

function notJson(type: string, text: string): Refusal {
  const detail = UNDECLARED_TYPE.test(type)
    ? `the body must be a JSON object such as {"name": "value"}, not form fields or text (got ${quoted(text)})`
    : `Content-Type must be application/json (got ${quoted(type)})`
  return new Refusal('unsupported-media-type', detail)
}

/** Throws a `Refusal`. A key `__proto__` becomes an own property. */
export function decodeJson(text: string, parse: (json: string) => unknown = JSON.parse): unknown {
  try {
    return parse(text.replace(/^\uFEFF/, ''))
  } catch (error) {
    throw new Refusal('bad-body', `the body is not valid JSON: ${escapeText(messageOf(error))}`)
  }
}

/** Fastify's parser does not pass on why it failed. */
function malformedJson(text: string): Refusal {
  try {
    decodeJson(text)
  } catch (refusal) {
    if (refusal instanceof Refusal) return refusal
  }
  return new Refusal('bad-body', 'the body must not have a property named __proto__ or constructor.prototype')
}
