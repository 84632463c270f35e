// Finds free loopback ports for a cluster, below the ephemeral port range. The ports are not reserved: if another
// process takes one first, the node fails to start and reports why.

import { portsInUse } from '../../src/cli/free-ports.ts'

const HOST = '127.0.0.1'
const LOWEST = 20_000
const HIGHEST = 27_000

export interface PortPair {
  readonly client: number
  readonly peer: number
}

/** Node i gets client port base + 10·i and the next port for peers, as in `quorate dev`. */
export async function freePorts(nodes: number): Promise<PortPair[]> {
  const base = await freeBasePort(nodes)
  return Array.from({ length: nodes }, (_, index) => ({ client: base + 10 * index, peer: base + 10 * index + 1 }))
}

export async function freeBasePort(nodes: number): Promise<number> {
  const span = 10 * nodes
  const places = Math.floor((HIGHEST - LOWEST) / span)
  // Start at a random position, because several test suites may be searching at once.
  const first = Math.floor(Math.random() * places)
  for (let place = 0; place < places; place++) {
    const base = LOWEST + ((first + place) % places) * span
    const wanted = Array.from({ length: nodes }, (_, index) => [0, 1, 2].map((at) => base + 10 * index + at)).flat()
    if ((await portsInUse(HOST, wanted)).length === 0) return base
  }
  throw new Error(`no free ports for ${nodes} nodes between ${LOWEST} and ${HIGHEST}`)
}
