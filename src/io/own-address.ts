// Where others reach this machine while it listens everywhere: the address of its own that its name stands for, or else the name.
// Rather an address, for a container's name dies with it, and who looks for a dead name may wait long for nobody's answer.

import { lookup } from 'node:dns/promises'
import { hostname, networkInterfaces } from 'node:os'

/** A name that no file knows and no server answers for must not hold up the start. */
const LOOKUP_MS = 1000

/** `family` 4 is for a listener on 0.0.0.0, which no IPv6 address reaches; 0 allows both. */
export async function ownAddress(name: string = hostname(), family: 0 | 4 = 0): Promise<string> {
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address)
  const tooLate = Promise.withResolvers<readonly { readonly address: string }[]>()
  const timer = setTimeout(() => tooLate.resolve([]), LOOKUP_MS)
  try {
    const found = await Promise.race([lookup(name, { all: true, family }), tooLate.promise])
    return found.find(({ address }) => own.includes(address))?.address ?? name
  } catch {
    return name
  } finally {
    clearTimeout(timer)
  }
}
