// Refuses a request by its head alone, whatever its route: an invalid Host, a coding that the node cannot decode, a
// partial PUT. The check runs before the body is read.

import type { IncomingMessage } from 'node:http'
import { CONTENT_CODINGS, CONTENT_CODINGS_WANTED, normalContentEncoding } from '../../service/content-codings.ts'
import { notReady } from '../errors/failures.ts'
import { decodePart, isKeyTarget, normalTarget } from '../requests/key-target.ts'
import { refusalOfUnknownHeader, unknownHeader } from '../errors/misspellings.ts'
import { Refusal, refusalOf } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

// uri-host [ ":" port ] of RFC 9110, section 7.2; empty if the target has no authority. Node joins two Host lines with
// ", ", which does not match.
const HOST = /^(?:\[[0-9A-Za-z:.%_~-]+\]|(?:[\w.~!$&'()*+,;=-]|%[0-9A-Fa-f]{2})*)(?::\d*)?$/

/** Caches the last valid value, because nearly every request has the same Host as the previous one. */
let lastHost = ''

function isHost(text: string): boolean {
  if (text === lastHost) return true
  if (!HOST.test(text)) return false
  lastHost = text
  return true
}

const IDENTITY = /^[\s,]*(?:identity[\s,]*)*$/i

export function refusalOfHead({ headers, httpVersionMinor, method, url }: IncomingMessage): Refusal | null {
  const { host } = headers
  if (host === undefined) {
    if (httpVersionMinor === 1) return new Refusal('bad-request', 'HTTP/1.1 requires a Host header')
  } else if (!isHost(host))
    return new Refusal('bad-request', `Host must be one host, with or without a port (got ${quoted(host)})`)
  const transferCoding = headers['transfer-encoding']
  // Node decodes only chunks. With any other coding the framing is uncertain, so the connection is closed.
  if (transferCoding !== undefined && transferCoding.trim().toLowerCase() !== 'chunked') {
    const close = { headers: { connection: 'close' } }
    return new Refusal(
      'unsupported-transfer-coding',
      `Transfer-Encoding must be chunked or absent (got ${quoted(transferCoding)})`,
      close,
    )
  }
  if (url !== undefined && !isDecodable(url))
    return new Refusal('bad-url', 'the query is not valid percent-encoded UTF-8; a literal % is %25')
  const unknown = unknownHeader(headers)
  if (unknown !== null) return refusalOfUnknownHeader(unknown, headers[unknown])
  if (method !== 'PUT' && method !== 'POST' && method !== 'PATCH') return null
  const coding = headers['content-encoding']
  if (coding !== undefined && !IDENTITY.test(coding)) {
    // A value is stored as it is, with its coding. Every other body would have to be decoded.
    const isValue = method === 'PUT' && isKeyTarget(normalTarget(url ?? '/'))
    if (!isValue) return unsupportedEncoding(coding, 'send the body without this header', 'identity')
    if (normalContentEncoding(coding) === null)
      return unsupportedEncoding(coding, `it must be ${CONTENT_CODINGS_WANTED}`, CONTENT_CODINGS.join(', '))
  }
  if (method === 'PUT' && headers['content-range'] !== undefined)
    return new Refusal('bad-header', 'Content-Range is not supported on PUT; send the whole value')
  return null
}

/** Refuses a request whose `Expect-Cluster` names another cluster. */
export function refusalOfCluster(
  node: { readonly clusterId: string | null },
  { headers }: IncomingMessage,
): Refusal | null {
  const expected = headers['expect-cluster']
  if (expected === undefined || expected === node.clusterId) return null
  if (node.clusterId === null) return refusalOf(notReady('the cluster is not formed yet'))
  const detail = `this node is not in the cluster ${quoted(expected)}, so it did nothing; check the address, and whether the cluster was created again`
  return new Refusal('wrong-cluster', detail)
}

function unsupportedEncoding(coding: string, advice: string, accepted: string): Refusal {
  const detail = `Content-Encoding ${quoted(coding)} is not supported; ${advice}`
  return new Refusal('unsupported-encoding', detail, { headers: { 'accept-encoding': accepted } })
}

/**
 * Whether the query is valid percent-encoded UTF-8. The query parser leaves what it cannot decode as it is, so a
 * `?prefix=` would silently mean something else.
 */
function isDecodable(url: string): boolean {
  const query = url.indexOf('?')
  return query < 0 || decodePart(url.slice(query + 1)) !== null
}
