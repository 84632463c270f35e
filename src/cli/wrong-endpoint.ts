// Explains why an address does not lead to the client port of a node: nothing answers there, or something else does.

import { NOT_TLS, UNTRUSTED } from '../client/tls-failures.ts'
import { codeOf, messageOf } from '../errors.ts'
import type { Answer } from './answers.ts'
import { textAt, jsonObject, parseJson } from './json-object.ts'
import { escapeText, quote } from './terminal-text.ts'

const EXCERPT_LENGTH_MAX = 100
const CHECK_URL = 'check --url or QUORATE_URL'
const GATEWAY_STATUSES = [502, 503, 504]
/** The address is wrong or its node is down, as opposed to one request having failed. */
const UNREACHABLE = /^(EHOSTUNREACH|ENETUNREACH|EADDRNOTAVAIL|ETIMEDOUT)$|CERT/

/** Describes an error of the HTTP client, with advice. */
export function noAnswer(origin: string, error: unknown): string {
  const code = codeOf(error)
  const { hostname, protocol } = new URL(origin)
  if (code === 'ECONNREFUSED')
    return `no node serves at ${origin} (connection refused); is one running? "quorate dev" starts a cluster, --url names a node`
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN')
    return `cannot reach ${origin}: the host name ${hostname} does not resolve (${code}); ${CHECK_URL}`
  if (code.startsWith('HPE_')) return `${origin} is not a Quorate node: it does not answer in HTTP; ${CHECK_URL}`
  const isNotTls = code === 'EPROTO' || NOT_TLS.test(code)
  if (protocol === 'https:' && isNotTls)
    return `${origin} does not speak TLS; a node without --tls-cert serves plain HTTP, so use ${origin.replace('https:', 'http:')}`
  const message = escapeText(messageOf(error))
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `the certificate of ${origin} is not valid for ${hostname} (${message}); give a name that it lists to --url or --tls-name`
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `the certificate of ${origin} is not valid now (${message}); renew it, or check this machine's clock`
  if (UNTRUSTED.test(code))
    return `the certificate of ${origin} is not trusted (${message}); name the certificate of its issuer with --tls-ca or QUORATE_TLS_CA`
  const advice = isNotTls || UNREACHABLE.test(code) ? `; ${CHECK_URL}` : ''
  return `no answer from ${origin}: ${message}${code === '' ? '' : ` (${code})`}${advice}`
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
