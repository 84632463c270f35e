// Parses and formats network addresses. Every setting and command-line option that takes an address uses this parser.

import { unquote } from './units.ts'

export interface Address {
  /** In lower case, or null when the text has none. */
  readonly scheme: 'http' | 'https' | 'tcp' | null
  /** A host name, an IPv4 address, or an IPv6 address without brackets. */
  readonly host: string
  /** 0 to 65535, or null when the text has none. */
  readonly port: number | null
}

const SCHEMES = ['http', 'https', 'tcp'] as const
const HOST_NAME = /^[A-Za-z0-9_][A-Za-z0-9._-]{0,253}$/
export const PORT_MAX = 65_535

/**
 * Accepts `host`, `host:port`, `::1`, `[::1]` and `[::1]:port`, optionally quoted, after `http://`, `https://` or
 * `tcp://`, and before a trailing slash. An IPv6 address needs brackets to carry a port: `::1:7481` is itself an
 * address. Returns null for anything else.
 */
export function parseAddress(text: string): Address | null {
  const [, schemeText, authority = ''] = /^(?:([A-Za-z]+):\/\/)?([^/]+)\/?$/.exec(unquote(text)) ?? []
  const scheme = schemeText === undefined ? null : SCHEMES.find((known) => known === schemeText.toLowerCase())
  if (scheme === undefined) return null
  if (isIPv6(authority)) return { scheme, host: authority, port: null }

  const [, bracketed, name = '', portText] = /^(?:\[([^\]]+)\]|([^:]+))(?::(\d{1,5}))?$/.exec(authority) ?? []
  if (bracketed === undefined ? !HOST_NAME.test(name) : !isIPv6(bracketed)) return null
  const port = portText === undefined ? null : Number(portText)
  return port !== null && port > PORT_MAX ? null : { scheme, host: bracketed ?? name, port }
}

/** Returns `host` or `host:port`, with an IPv6 address in brackets. */
export function formatAddress(host: string, port: number | null): string {
  const bracketed = host.includes(':') ? `[${host}]` : host
  return port === null ? bracketed : `${bracketed}:${port}`
}

/** The URL parser knows the IPv6 grammar, except for a zone index (`%eth0`). */
function isIPv6(text: string): boolean {
  const address = /^([0-9A-Fa-f:.]+)(?:%[\w.-]{1,64})?$/.exec(text)?.[1]
  return address !== undefined && URL.canParse(`http://[${address}]`)
}
