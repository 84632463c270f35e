// Parses a node's responses (JSON bodies, RFC 9457 problem details, RFC 9651 receipts) and maps failures to exit
// statuses.

import {
  GATEWAY_STATUSES,
  headerOf,
  type HttpResponse,
  PROBLEM_TYPE_PREFIX,
} from '../../clients/client/transport/http.ts'
import { withoutLowerQuorum } from '../../clients/client/session/advice.ts'
import { shellWord } from '../../support/shell-word.ts'
import type { NodeResponse, Receipt } from '../../clients/client/api/types.ts'
import { parseReceipt } from '../../clients/client/requests/single-request.ts'
import { CLIENT_PORT_HINTS, PORT_DESCRIPTIONS, wrongPortOf } from '../../clients/client/errors/wrong-port.ts'
import { BODY, type BodyCheck, type Problem } from './bodies.ts'
import { CommandError, EXIT } from './exit-status.ts'
import { jsonObject, parseJson, textAt } from './json-object.ts'
import { escapeText, quote } from './text.ts'
import { CHECK_URL } from './wrong-endpoint.ts'

const EXCERPT_LENGTH_MAX = 100
/** The start of a foreign response that is searched for an excerpt. */
const PAGE_HEAD_BYTES_MAX = 2048

/** A buffered HTTP response. */
export interface Answer {
  readonly origin: string
  /** The origin of `--proxy`, if any. The response may then be the proxy's own and not a node's. */
  readonly proxy: string | null
  readonly status: number
  /** Keyed by lower-case name. Repeated headers are joined (RFC 9110, section 5.3). */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}

export function answerOf(origin: string, response: NodeResponse | HttpResponse, proxy: string | null): Answer {
  const { status, headers, body } = response
  return {
    origin,
    proxy,
    status,
    headers: new Map(Object.keys(headers).map((name) => [name, headerOf(response, name) ?? ''])),
    body: Buffer.from(body.buffer, body.byteOffset, body.byteLength),
  }
}

export function jsonBody(answer: Answer): unknown {
  return parseJson(answer.body.toString()) ?? null
}

/** Returns the body of a successful response, or null if the request failed or another server answered. */
export function bodyIn<Body>(answer: Answer, isExpected: BodyCheck<Body>): Body | null {
  const body = jsonBody(answer)
  return answer.status === 200 && isExpected(body) ? body : null
}

/** The same, but it throws instead of returning null. */
export function expectJson<Body>(answer: Answer, isExpected: BodyCheck<Body>, json = false): Body {
  const body = bodyIn(answer, isExpected)
  if (body === null) throw failure(answer, json)
  return body
}

/** Null unless the response is a node's error. */
export function problemIn(answer: Answer): Problem | null {
  const body = answer.status === 200 ? null : jsonBody(answer)
  return BODY.problem(body) && isFromNode(answer) ? body : null
}

/** Throws unless a node carried out the request on a key. */
export function expectSuccess(answer: Answer, json = false): void {
  if (answer.status >= 400 || !isFromNode(answer)) throw failure(answer, json)
}

/**
 * Builds the error that ends a command after an unsuccessful or unrecognized response. `takesQuorums` says whether the
 * command has options for a lower quorum.
 */
export function failure(answer: Answer, json = false, takesQuorums = true): CommandError {
  const problem = problemIn(answer)
  if (problem === null) return new CommandError(foreignAnswer(answer))
  const status = exitStatus(answer.status, problem.code)
  return new CommandError(describe(answer, problem, takesQuorums), status, json ? problem : undefined, problem.code)
}

function exitStatus(status: number, code: string): number {
  if (code === 'not-found' || code === 'unknown-member' || code === 'no-replacement') return EXIT.notFound
  if (code === 'quorum-not-met' || code === 'context-not-reached') return EXIT.quorumNotMet
  // Exit with `usage` for the errors that a node returns only for invalid user input.
  return status === 400 || code === 'key-too-long' ? EXIT.usage : EXIT.failed
}

function describe(answer: Answer, problem: Problem, takesQuorums: boolean): string {
  const { title, code, replicas = [], outcome } = problem
  const lines = [`${title} (${answer.status} ${code})`]
  const detail = takesQuorums ? problem.detail : withoutLowerQuorum(problem.detail)
  if (detail !== title) lines.push(`  ${detail}`)
  for (const replica of replicas) lines.push(`  ${replica.node}: ${replica.answer}`)
  if (code === 'unauthenticated')
    lines.push('  the command line takes the token from --token or QUORATE_TOKEN, or else QUORATE_TOKEN_FILE')
  if (/\bQuorate-[RW]:/.test(detail)) lines.push('  on the command line, Quorate-R is -r and Quorate-W is -w')
  if (code === 'tls-required') lines.push(`  use --url ${shellWord(answer.origin.replace('http:', 'https:'))}`)
  if (outcome === 'unknown' && code !== 'members-unreachable')
    lines.push(
      '  the write may or may not appear later; if the command takes --idempotency-key, retry with the same one',
    )
  return lines.map(escapeText).join('\n')
}

/** Null if the response has no receipt. */
export function receiptOf(answer: Answer): Receipt | null {
  return parseReceipt(answer.headers.get('quorate-receipt'))
}

/** Whether a response to a request for a key came from a node: it has a Quorate header or is a Quorate problem. */
export function isFromNode(answer: Answer): boolean {
  if ([...answer.headers.keys()].some((name) => name.startsWith('quorate-'))) return true
  return textAt(jsonObject(jsonBody(answer)), 'type')?.startsWith(PROBLEM_TYPE_PREFIX) === true
}

/** Whether the status is one by which a gateway reports that a node is down. Some forward proxies use 500 for that. */
export function hasOutageStatus({ status, proxy }: Answer): boolean {
  return proxy === null ? GATEWAY_STATUSES.includes(status) : status >= 500
}

/** Describes an HTTP response that did not come from a node's client port. */
export function foreignAnswer({ origin, proxy, status, headers, body }: Answer): string {
  const port = wrongPortOf(status, body, headers.get('upgrade'))
  if (port !== null) {
    const below = new URL(origin)
    below.port = String(Number(below.port) - 1)
    const hint = port === 'peer' ? `usually ${below.origin}` : CLIENT_PORT_HINTS[port]
    return `${origin} is ${PORT_DESCRIPTIONS[port]}; give --url its client port (${hint})`
  }
  const location = headers.get('location')
  const start = body.toString('utf8', 0, PAGE_HEAD_BYTES_MAX).trim()
  // A forward proxy's error page opens with boilerplate, and has the reason in its title.
  const title = proxy === null ? undefined : /<title>([^<]*)</i.exec(start)?.[1]
  const text = location === undefined ? (title ?? start) : `Location: ${location}`
  const excerpt = text.length > EXCERPT_LENGTH_MAX ? `${text.slice(0, EXCERPT_LENGTH_MAX)}…` : text
  const answered = `answered ${status}${excerpt === '' ? '' : ` ${quote(excerpt)}`}`
  if (proxy !== null) {
    // Some proxies refuse a wrong password with 401 instead of 407.
    const advice =
      status === 401
        ? 'check the user name and password in --proxy or QUORATE_PROXY'
        : 'check that the proxy may reach this address, and that a node serves there'
    return `the proxy ${proxy} ${answered} for ${origin}, which is not a Quorate node's answer; ${advice}`
  }
  return GATEWAY_STATUSES.includes(status)
    ? `${origin} ${answered}, which is not a Quorate node's answer; if it is a proxy, check the nodes behind it`
    : `${origin} is not a Quorate node: it ${answered}; ${CHECK_URL}`
}
