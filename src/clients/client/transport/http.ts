// The requests and responses that the client exchanges with nodes, and how their parts are encoded.

import { isUtf8 } from 'node:buffer'
import { type Failure, failureOf, type Fields, isRecord } from '../operations.ts'
import type { Method } from '../api/types.ts'
import { CLIENT_PORT_HINTS, PORT_DESCRIPTIONS, wrongPortOf } from '../errors/wrong-port.ts'

export const GATEWAY_STATUSES: readonly number[] = [502, 503, 504]
/** The start of the `type` of each problem that a node sends. */
export const PROBLEM_TYPE_PREFIX = 'urn:quorate:error:'

export interface HttpRequest {
  readonly method: Method
  readonly path: string
  /** Each character of a value is one byte; see `encodeHeader`. */
  readonly headers?: Record<string, string>
  readonly body?: Uint8Array | string | undefined
  /** If set, the request is sent without the client's token. */
  readonly isAnonymous?: boolean
  /**
   * For a long poll: returns the same request without its wait. It is used after waiting for a token, when too little
   * time is left for the whole poll.
   */
  readonly withoutWait?: (() => HttpRequest) | undefined
}

export interface HttpResponse {
  readonly ok: true
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

/** Removes the brackets that a URL puts around an IPv6 address. Sockets and certificates use the bare address. */
export function hostOf(hostname: string): string {
  return hostname.replace(/^\[(.*)\]$/, '$1')
}

/** The path under which a proxy serves the node's routes, without a final slash. */
export function prefixOf({ pathname }: URL): string {
  return pathname.replace(/(?<!\/)\/+$/, '')
}

export function bucketPath(bucket: string): string {
  return `/v1/buckets/${encodeURIComponent(bucket)}`
}

export function kvPath(bucket: string, key: string): string {
  return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

export function headerOf({ headers }: Pick<HttpResponse, 'headers'>, name: string): string | undefined {
  const value = headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}

/** Parses the body. Returns undefined if it is not JSON. */
export function jsonOf({ body }: HttpResponse): unknown {
  try {
    return JSON.parse(body.toString())
  } catch {
    return undefined
  }
}

export function failureOfResponse(response: HttpResponse): Failure {
  const { status } = response
  const json = jsonOf(response)
  // A gateway's own JSON may have a `code` too, and its `Retry-After` does not mean that no node got the request.
  const isFromNode = isRecord(json) && String(json['type']).startsWith(PROBLEM_TYPE_PREFIX)
  const problem = GATEWAY_STATUSES.includes(status) && !isFromNode ? undefined : json
  const failure = failureOf(status, problem, headerOf(response, 'retry-after'))
  const port = wrongPortOf(status, response.body, headerOf(response, 'upgrade'))
  if (port === null) return failure
  const message = `this is ${PORT_DESCRIPTIONS[port]}; use its client port (${CLIENT_PORT_HINTS[port]})`
  return { ...failure, message, isWrongPort: true }
}

export interface JsonReply {
  readonly ok: true
  readonly json: Fields
  readonly headers: HttpResponse['headers']
}

/** Converts a 204, or a 200 with a JSON object, to a reply, and anything else to a failure. */
export function jsonReplyOf(response: HttpResponse | Failure): JsonReply | Failure {
  if (!response.ok) return response
  const json = response.status === 204 ? {} : response.status === 200 ? jsonOf(response) : undefined
  return isRecord(json) ? { ok: true, json, headers: response.headers } : failureOfResponse(response)
}

const NOT_ASCII = /[\x80-\uffff]/
const NOT_LATIN_1 = /[\u0100-\uffff]/

/** Encodes text as a UTF-8 header value. Node represents each byte of a header as one Latin-1 character. */
export function encodeHeader(text: string): string {
  return NOT_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}

/** Decodes a header value. Bytes that are not valid UTF-8 are read as Latin-1. */
export function decodeHeader(value: string): string {
  // Early releases of undici 7 have decoded the bytes already.
  if (!NOT_ASCII.test(value) || NOT_LATIN_1.test(value)) return value
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : value
}

export function queryText(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${encodeURIComponent(name)}=${encodeURIComponent(value)}`],
  )
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}

/** Asks a change feed for a page. `query` is the body without its wait. */
export function feedRequest(
  path: string,
  query: Fields,
  waitMs: number,
  headers: Record<string, string> = {},
): HttpRequest {
  return {
    method: 'POST',
    path,
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify({ ...query, wait: waitMs / 1000 }),
    withoutWait: () => feedRequest(path, query, 0, headers),
  }
}
