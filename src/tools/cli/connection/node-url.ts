// Turns the value of --url or QUORATE_URL into the origins of nodes. Accepts the same spellings as a node's address
// settings.

import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { formatAddress, parseAddress } from '../../../support/config/address.ts'
import { unquote } from '../../../support/config/units.ts'

const CLIENT_PORT_DEFAULT = 7480
const SPELLINGS = 'write host, host:port, [IPv6]:port or a URL such as http://127.0.0.1:7480'

/**
 * Splits a list of addresses at commas and white space. An empty list yields one empty address, which `originOf`
 * rejects.
 */
export function splitAddresses(text: string): string[] {
  const addresses = unquote(text)
    .split(/[\s,]+/)
    .filter((address) => address !== '')
  return addresses.length === 0 ? [''] : addresses
}

/**
 * Without a port, an HTTP or HTTPS URL means that scheme's port, and any other spelling means the default client port.
 * `scheme` applies to an address that has none.
 */
export function originOf(text: string, scheme: 'http' | 'https' = 'http'): string {
  return urlFrom(text, scheme).origin
}

/** Names the parts of a URL that requests do not use. */
export function unusedParts(text: string): string[] {
  const { username, password, pathname, search, hash } = urlFrom(text)
  return [
    ...(username + password === '' ? [] : ['user name and password']),
    ...(pathname + search + hash === '/' ? [] : [`path ${quote(pathname + search + hash)}`]),
  ]
}

function urlFrom(given: string, scheme: string = 'http'): URL {
  const text = unquote(given)
  const refuse = (advice: string): UsageError =>
    new UsageError(`${quote(text.replace(/[^/]*@/, ''))} is not the address of a node: ${advice}`)
  const port = /^:?(\d{1,5})$/.exec(text)?.[1]
  if (port !== undefined) throw refuse(`add the host, as in 127.0.0.1:${port}`)

  const address = parseAddress(text)
  if (address?.host.includes('%')) throw refuse('HTTP URLs cannot have an IPv6 zone index; use another address')
  let spelled = text.includes('://') ? text : `${scheme}://${text}`
  if (address !== null) {
    const isUrl = address.scheme === 'http' || address.scheme === 'https'
    const authority = formatAddress(address.host, address.port ?? (isUrl ? null : CLIENT_PORT_DEFAULT))
    spelled = `${isUrl ? address.scheme : scheme}://${authority}`
  } else if (!text.includes('://') && !/:\d+(?:\/|$)/.test(text)) throw refuse(SPELLINGS)

  const url = URL.parse(spelled)
  if (url === null) throw refuse(SPELLINGS)
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw refuse('the scheme must be http or https')
  return url
}
