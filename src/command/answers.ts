// Parses a node's responses (JSON bodies, RFC 9457 problem details, RFC 9651 receipts) and maps failures to exit
// statuses.

import type { HttpResponse } from '../client/http.ts'
import type { NodeResponse } from '../client/types.ts'
import { CommandError, EXIT } from './exit-status.ts'
import { textAt, jsonObject, objectsAt, parseJson, type JsonObject } from './json-object.ts'
import { escapeText, quote } from './text.ts'
import { CHECK_URL } from './wrong-endpoint.ts'

const EXCERPT_LENGTH_MAX = 100
export const GATEWAY_STATUSES: readonly number[] = [502, 503, 504]

/** A buffered HTTP response. */
export interface Answer {
  readonly origin: string
  readonly status: number
  /** Keyed by lower-case name. Repeated headers are joined (RFC 9110, section 5.3). */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}

export function answerOf(origin: string, { status, headers, body }: NodeResponse | HttpResponse): Answer {
  return {
    origin,
    status,
    headers: new Map(Object.entries(headers).map(([name, value = '']) => [name, String(value)])),
    body: Buffer.from(body.buffer, body.byteOffset, body.byteLength),
  }
}

export function jsonBody(answer: Answer): unknown {
  return parseJson(answer.body.toString()) ?? null
}

/**
 * Returns the JSON object of a successful response. `field` is a property that a node always sends, to detect other
 * servers.
 */
export function expectJson(answer: Answer, field: string, json = false): JsonObject {
  const body = jsonObject(jsonBody(answer))
  if (answer.status !== 200 || !body.has(field)) throw failure(answer, json)
  return body
}

/** Throws unless a node carried out the request on a key. */
export function expectSuccess(answer: Answer, json = false): void {
  if (answer.status >= 400 || !isFromNode(answer)) throw failure(answer, json)
}

/** Builds the error that ends a command after an unsuccessful or unrecognized response. */
export function failure(answer: Answer, json = false): CommandError {
  const body = jsonBody(answer)
  const problem = jsonObject(body)
  const code = textAt(problem, 'code')
  if (code === null || !isFromNode(answer)) return new CommandError(foreignAnswer(answer))
  return new CommandError(describe(answer, problem, code), exitStatus(answer.status, code), json ? body : undefined)
}

function exitStatus(status: number, code: string): number {
  if (code === 'not-found' || code === 'unknown-member' || code === 'no-replacement') return EXIT.notFound
  if (code === 'quorum-not-met' || code === 'context-not-reached') return EXIT.quorumNotMet
  // Exit with `usage` for the errors that a node returns only for invalid user input.
  return status === 400 || code === 'key-too-long' ? EXIT.usage : EXIT.failed
}

function describe(answer: Answer, problem: JsonObject, code: string): string {
  const title = textAt(problem, 'title') ?? code
  const lines = [`${title} (${answer.status} ${code})`]
  const detail = textAt(problem, 'detail')
  if (detail !== null && detail !== title) lines.push(`  ${detail}`)
  for (const replica of objectsAt(problem, 'replicas')) {
    lines.push(`  ${textAt(replica, 'node') ?? '?'}: ${textAt(replica, 'answer') ?? '?'}`)
  }
  if (code === 'unauthenticated') lines.push('  the command line takes the token from --token or QUORATE_TOKEN')
  if (code === 'tls-required') lines.push(`  use --url ${answer.origin.replace('http:', 'https:')}`)
  const outcome = textAt(problem, 'outcome')
  if (outcome === 'unknown' && code !== 'members-unreachable')
    lines.push('  the write may or may not appear later; retry it with the same --idempotency-key')
  return lines.map(escapeText).join('\n')
}

/** Parses the Quorate-Receipt header, skipping anything malformed. Returns null if the header is absent. */
export function receiptOf(answer: Answer): Record<string, string | number | boolean> | null {
  const text = answer.headers.get('quorate-receipt')
  if (text === undefined) return null
  const receipt: Record<string, string | number | boolean> = {}
  for (const [, key, value] of text.matchAll(/([a-z*][a-z0-9_.*-]*)(?:=("(?:[^"\\]|\\.)*"|[^,;\s]+))?/g)) {
    if (key !== undefined) receipt[key] = bareItem(value)
  }
  return receipt
}

function bareItem(text: string | undefined): string | number | boolean {
  if (text === undefined) return true
  if (text.startsWith('"')) return text.slice(1, -1).replace(/\\(.)/g, '$1')
  if (text === '?1' || text === '?0') return text === '?1'
  return /^-?\d+(\.\d+)?$/.test(text) ? Number(text) : text
}

/** Whether a response to a request for a key came from a node: it has a Quorate header or is a Quorate problem. */
export function isFromNode(answer: Answer): boolean {
  if ([...answer.headers.keys()].some((name) => name.startsWith('quorate-'))) return true
  return textAt(jsonObject(parseJson(answer.body.toString())), 'type')?.startsWith('urn:quorate:error:') === true
}

/** Describes an HTTP response that did not come from a node's client port. */
export function foreignAnswer({ origin, status, headers, body }: Answer): string {
  if (status === 426 && headers.get('upgrade')?.toLowerCase() === 'quorate') {
    const url = new URL(origin)
    url.port = String(Number(url.port) - 1)
    return `${origin} is the peer port of a Quorate node, which only other nodes use; give --url its client port (usually ${url.origin})`
  }
  const location = headers.get('location')
  const text =
    location === undefined ? body.toString('utf8', 0, 4 * EXCERPT_LENGTH_MAX).trim() : `Location: ${location}`
  const excerpt = text.length > EXCERPT_LENGTH_MAX ? `${text.slice(0, EXCERPT_LENGTH_MAX)}…` : text
  const answered = `answered ${status}${excerpt === '' ? '' : ` ${quote(excerpt)}`}`
  return GATEWAY_STATUSES.includes(status)
    ? `${origin} ${answered}, which is not a Quorate node's answer; if it is a proxy, check the nodes behind it`
    : `${origin} is not a Quorate node: it ${answered}; ${CHECK_URL}`
}
