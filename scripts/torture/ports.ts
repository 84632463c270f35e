// Finds free loopback ports for processes that a script starts itself.

import { HOST } from '../../src/cli/child-node.ts'
import { portsInUse } from '../../src/cli/free-ports.ts'
import { reservePorts } from '../../src/testing/port-blocks.ts'

const LOWEST = 20_000
const HIGHEST = 27_000

export interface PortPair {
  readonly client: number
  readonly peer: number
}

/** The ports stay reserved until this process exits. */
export async function freePorts(nodes: number): Promise<PortPair[]> {
  const blocks = await Promise.all(Array.from({ length: nodes }, reservePorts))
  return blocks.map(({ port, peerPort }) => ({ client: port, peer: peerPort }))
}

/** Finds a `--base-port` for `quorate dev`, which gives node i three ports from base + 10·i. They are not reserved. */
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
