// The amount and the sum of an increment in JSON. Both are signed 64-bit integers, and a JSON number is exact only up
// to 2^53, so larger ones are strings of digits.

import { parseInt64 } from '../../../extensions/key-commands/model/steps.ts'
import { keptDigitsOf, parseKeepingDigits } from '../../../core/exact-json.ts'
import { badField, isFields } from './body-fields.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

const BODY_BYTES_MAX = 1024
const RANGE = 'a whole number from -9223372036854775808 to 9223372036854775807'
const WANTED = `${RANGE}, as a string of digits beyond 2^53`

/** Throws a `Refusal`. An absent amount is 1. */
export function readAmount(by: unknown): bigint {
  if (by === undefined) return 1n
  if (typeof by === 'number' && Number.isSafeInteger(by)) return BigInt(by)
  const digits = keptDigitsOf(by)
  const amount = digits === null ? (typeof by === 'string' ? parseInt64(by) : null) : integerIn(digits)
  if (amount === null) throw badField('by', WANTED, by)
  return amount
}

/** The integer that a JSON number stands for, as `1.0` and `1e3` do. Null if it has a fraction, however small. */
function integerIn(digits: string): bigint | null {
  if (!Number.isSafeInteger(Number(digits))) return parseInt64(digits)
  const [, whole = '', fraction = '', exponent = '0'] = /(\d+)(?:\.(\d+))?(?:e(.+))?/i.exec(digits) ?? []
  const afterPoint = (whole + fraction).slice(Math.max(0, whole.length + Number(exponent)))
  return /[1-9]/.test(afterPoint) ? null : BigInt(Number(digits))
}

/** The amount of a single request, from its body or from `?by=`. Throws a `Refusal`. */
export function readIncrement(body: Buffer, inQuery: string | undefined): bigint {
  const inBody = amountInBody(body)
  if (inQuery === undefined) return readAmount(inBody)
  const amount = parseInt64(inQuery)
  if (amount === null)
    throw badParameter(`by must be ${RANGE}, without a plus sign or leading zeros (got ${quoted(inQuery)})`)
  const bodyAmount = inBody === undefined ? amount : readAmount(inBody)
  if (bodyAmount === amount) return amount
  throw badParameter(`the query parameter by (${amount}) contradicts the body's (${bodyAmount}); send only one of them`)
}

function badParameter(detail: string): Refusal {
  return new Refusal('bad-query', detail, { fields: { parameter: 'by' } })
}

/** Reads `{"by": n}` whatever its Content-Type, as `curl -d` calls everything a form. */
function amountInBody(body: Buffer): unknown {
  if (body.length === 0) return undefined
  const text = body.toString('utf8', 0, BODY_BYTES_MAX)
  const fields = body.length > BODY_BYTES_MAX ? undefined : parseJson(text)
  if (!isFields(fields))
    throw new Refusal('bad-body', `the body must be a JSON object such as {"by": 1}, or empty (got ${quoted(text)})`)
  const unknown = Object.keys(fields).find((name) => name !== 'by')
  if (unknown !== undefined) {
    const detail = `unknown property ${quoted(unknown)}; the only property is by`
    throw new Refusal('unknown-property', detail, { fields: { properties: [unknown] } })
  }
  return fields['by']
}

function parseJson(text: string): unknown {
  try {
    return parseKeepingDigits(text.replace(/^\uFEFF/, ''))
  } catch {
    return undefined
  }
}
