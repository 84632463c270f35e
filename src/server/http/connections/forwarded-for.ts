// Reads the hops of X-Forwarded-For. Some proxies, such as Azure's Application Gateway, write each address with its port.

import { isIP } from 'node:net'
import proxyAddr from '@fastify/proxy-addr'

const WITH_PORT = /^(?:\[(?<ipv6>[^\]]*)\]|(?<ipv4>[\d.]*))(?::\d{1,5})?$/

/** The IP address of a hop, or null. A hop can be any text, also in the zone of an IPv6 address, so zones are refused. */
export function addressOfHop(hop: string): string | null {
  const address = withoutPort(hop)
  return isIP(address) !== 0 && !address.includes('%') ? address : null
}

/** The test for fastify's `trustProxy`. `proxies` are addresses and ranges. */
export function trustIn(proxies: readonly string[]): (hop: string | undefined, index: number) => boolean {
  const isTrusted = proxyAddr.compile([...proxies])
  // The first hop is the socket's address, which a closed socket no longer knows.
  return (hop, index) => hop !== undefined && isTrusted(withoutPort(hop), index)
}

function withoutPort(hop: string): string {
  const { ipv6, ipv4 } = WITH_PORT.exec(hop)?.groups ?? {}
  return ipv6 ?? ipv4 ?? hop
}
