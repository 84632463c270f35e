// Explains why no HTTP response came from an address that should be the client port of a node.

import { isTlsFailure, NOT_TLS, UNTRUSTED } from '../../clients/client/errors/tls-failures.ts'
import { codeOf, messageOf } from '../../errors.ts'
import { PROXY_UNREACHABLE } from './credentials.ts'
import { escapeText } from './text.ts'

export const CHECK_URL = 'check --url or QUORATE_URL'
const CHECK_PROXY = 'check --proxy or QUORATE_PROXY'
/** Error codes which mean that the address is wrong or its node is down, and not just that one request has failed. */
const UNREACHABLE = /^(EHOSTUNREACH|ENETUNREACH|EADDRNOTAVAIL|ETIMEDOUT)$|CERT/

/** Describes an error of the HTTP client, with advice. `proxy` is the origin of `--proxy`. */
export function noAnswer(origin: string, error: unknown, proxy: string | null): string {
  const code = codeOf(error)
  const message = escapeText(messageOf(error))
  if (code === PROXY_UNREACHABLE) return `${message}; ${CHECK_PROXY}`
  // In a tunnel, the handshake is with the node itself.
  if (proxy !== null && !isTlsFailure(code))
    return `no answer from ${origin} through the proxy ${proxy}: ${message}; ${CHECK_PROXY}, and that the proxy may reach this address`
  const { hostname, protocol } = new URL(origin)
  if (code === 'ECONNREFUSED')
    return `no node serves at ${origin} (connection refused); is one running? "quorate dev" starts a cluster, --url names a node`
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN')
    return `cannot reach ${origin}: the host name ${hostname} does not resolve (${code}); ${CHECK_URL}`
  if (code.startsWith('HPE_')) return `${origin} is not a Quorate node: it does not answer in HTTP; ${CHECK_URL}`
  const isNotTls = code === 'EPROTO' || NOT_TLS.test(code)
  if (protocol === 'https:' && isNotTls)
    return `${origin} does not speak TLS; a node without --tls-cert serves plain HTTP, so use ${origin.replace('https:', 'http:')}`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `the certificate of ${origin} is not valid for ${hostname} (${message}); give a name that it lists to --url or --tls-name`
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `the certificate of ${origin} is not valid now (${message}); renew it, or check this machine's clock`
  if (UNTRUSTED.test(code))
    return `the certificate of ${origin} is not trusted (${message}); name the certificate of its issuer with --tls-ca or QUORATE_TLS_CA`
  const advice = isNotTls || UNREACHABLE.test(code) ? `; ${CHECK_URL}` : ''
  return `no answer from ${origin}: ${message}${code === '' ? '' : ` (${code})`}${advice}`
}
