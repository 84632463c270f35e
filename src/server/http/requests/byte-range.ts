// Range requests (RFC 9110, section 14) for a single range of bytes. A server may ignore Range, and this one does for
// several ranges, other units and malformed headers.

import type { IncomingHttpHeaders } from 'node:http'
import { isNamed, type Validators } from './conditions.ts'

/** Both positions are inclusive. */
export interface ByteRange {
  readonly first: number
  readonly last: number
}

const SINGLE_RANGE = /^bytes=[\t ,]*(?:(\d+)-(\d*)|-(\d+))[\t ,]*$/i

/** Returns the range that the request asks for, or null if the whole value should be sent. */
export function selectRange(
  headers: IncomingHttpHeaders,
  length: number,
  validators: Validators,
): ByteRange | 'unsatisfiable' | null {
  const match = SINGLE_RANGE.exec(headers.range ?? '')
  if (match === null || !isCurrent(headers['if-range'], validators)) return null
  const [, from, to, suffix] = match
  if (suffix !== undefined) {
    if (Number(suffix) === 0) return 'unsatisfiable'
    // Content-Range cannot describe the end of an empty value.
    return length === 0 ? null : { first: Math.max(0, length - Number(suffix)), last: length - 1 }
  }
  const first = Number(from)
  const last = to === '' ? Infinity : Number(to)
  if (last < first) return null
  return first >= length ? 'unsatisfiable' : { first, last: Math.min(last, length - 1) }
}

/**
 * If-Range holds only for the exact strong tag (section 13.1.5). A date is a weak validator here: two values of one
 * second have the same, and a client would join their parts.
 */
function isCurrent(ifRange: string | string[] | undefined, validators: Validators): boolean {
  if (ifRange === undefined) return true
  const tag = /^"([^"]*)"$/.exec(String(ifRange))?.[1]
  return tag !== undefined && isNamed(validators, tag)
}
