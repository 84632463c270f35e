// Picks the address to advertise when a node listens on all interfaces: the local address that the hostname resolves
// to, or else the hostname itself. An IP address is preferred because a container's name disappears with the container,
// and a lookup of such a name can take a long time to fail.
//
// The lookup takes as long as the system's resolver allows, so that a slow answer does not change what is advertised.

import { lookup } from 'node:dns/promises'
import { hostname, networkInterfaces } from 'node:os'

/** `family` 4 is for a listener on 0.0.0.0, which no IPv6 address reaches; 0 allows both. */
export async function ownAddress(name: string = hostname(), family: 0 | 4 = 0): Promise<string> {
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address)
  try {
    const found = await lookup(name, { all: true, family })
    return found.find(({ address }) => own.includes(address))?.address ?? name
  } catch {
    return name
  }
}
