// Keeps web pages from acting on a node through a visitor's browser. There are two ways in:
//
// - Cross-site request forgery. A page may send a POST anywhere without a preflight. Browsers name the page in `Origin`
//   on every such request, but send `Sec-Fetch-Site` only to HTTPS and localhost, so both are checked.
// - DNS rebinding. The page's own name is made to resolve to the node, so its requests are same-origin and it can read
//   as well. Only `Host` gives that away.
//
// Requests that carry no sign of a browser pass with any `Host`.

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import type { AllowedOrigins } from '../requests/allowed-origins.ts'
import { Refusal } from '../errors/problems.ts'
import { quoted } from '../errors/wording.ts'

export class BrowserGuard {
  readonly #names: readonly string[] | null
  readonly #origins: AllowedOrigins | null
  /** Caches the last result, because nearly every request has the same Host as the previous one. */
  #lastAllowedHost = ''

  /**
   * `allowedHosts`: the names, besides `localhost` and IP addresses, that a browser may use. Null: Host is not checked.
   */
  constructor(allowedHosts: readonly string[] | null, origins: AllowedOrigins | null) {
    this.#origins = origins
    this.#names = allowedHosts === null ? null : ['localhost', '*.localhost', ...allowedHosts.map(hostName)]
  }

  refusalOf(request: IncomingMessage): Refusal | null {
    const { method, headers } = request
    const isRead = method === 'GET' || method === 'HEAD'
    const mayCrossOrigins = isRead || this.#origins?.allows(request)
    return (mayCrossOrigins ? null : refusalOfOrigin(headers)) ?? this.#refusalOfHost(headers)
  }

  #refusalOfHost(headers: IncomingHttpHeaders): Refusal | null {
    const { host = '' } = headers
    if (this.#isAllowedHost(host) || !isFromBrowser(headers)) return null
    const detail = `browsers may not reach this node as ${quoted(hostName(host))}; use localhost or an IP address, or add the name to --allowed-hosts`
    return new Refusal('host-not-allowed', detail)
  }

  #isAllowedHost(host: string): boolean {
    if (this.#names === null || host === this.#lastAllowedHost) return true
    const name = hostName(host)
    const isAllowed = isIP(name) !== 0 || this.#names.some((pattern) => covers(pattern, name))
    if (isAllowed) this.#lastAllowedHost = host
    return isAllowed
  }
}

/** `*.example.com` covers subdomains, and `*` every name. */
function covers(pattern: string, name: string): boolean {
  return pattern.startsWith('*') ? name.endsWith(pattern.slice(1)) : name === pattern
}

/** Normalizes a Host value: lower case, without port, brackets or trailing dot. */
function hostName(host: string): string {
  const name = /^\[(.*)\]/.exec(host)?.[1] ?? host.replace(/:\d*$/, '').replace(/\.$/, '')
  return name.toLowerCase()
}

function isFromBrowser(headers: IncomingHttpHeaders): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true
  // A same-origin GET over plain HTTP has neither header, so check User-Agent. PowerShell also calls itself Mozilla.
  const agent = headers['user-agent'] ?? ''
  if (agent.startsWith('Mozilla/') && !agent.includes('PowerShell/')) return true
  // Firefox lets a page replace User-Agent, but not remove these two. Node's fetch sends them too, together with
  // Sec-Fetch-Mode.
  return (
    headers['accept-language'] !== undefined &&
    headers['sec-fetch-mode'] === undefined &&
    /^(?:gzip, deflate|identity)/.test(headers['accept-encoding'] ?? '')
  )
}

function refusalOfOrigin(headers: IncomingHttpHeaders): Refusal | null {
  const { origin, 'sec-fetch-site': site } = headers
  if (origin === undefined && site === undefined) return null
  const page = origin === undefined ? 'a page of another origin' : `a page with Origin ${quoted(origin)}`
  const detail = `${page} may not change anything on this node; send the request from a server or from the node's own origin (a proxy must pass on Host or set X-Forwarded-Host)`
  // Clients rely on the code `bad-header` for this case.
  if (site === 'cross-site') return new Refusal('bad-header', `Sec-Fetch-Site is cross-site: ${detail}`)
  return isSameOrigin(headers) ? null : new Refusal('cross-origin', detail)
}

function isSameOrigin(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site, 'x-forwarded-host': forwarded } = headers
  if (site === 'same-site') return false
  if (origin === undefined) return true
  const page = URL.parse(origin)
  if (page === null || (page.protocol !== 'http:' && page.protocol !== 'https:')) return false
  // The browser's own judgment also holds behind a proxy that rewrites Host.
  if (site === 'same-origin') return true
  // A page of another origin cannot set X-Forwarded-Host without a preflight, which is not granted in this case.
  const hosts = [host, typeof forwarded === 'string' ? forwarded.split(',')[0]?.trim() : undefined]
  return hosts.some((one) => one !== undefined && URL.parse(`${page.protocol}//${one}`)?.host === page.host)
}
