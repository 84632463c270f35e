// Finds free loopback ports for processes that a script starts itself.

import { randomInt } from 'node:crypto'
import { HOST } from '../../src/tools/cli/processes/child-node.ts'
import { listenIfFree, portsInUse } from '../../src/tools/cli/processes/free-ports.ts'
import { reservePorts } from '../../src/tools/testing/port-blocks.ts'

const LOWEST = 20_000
/** Enough for nine nodes of `quorate dev`, and the lock. */
const RANGE_PORTS = 100
const RANGES = 70

export interface PortPair {
  readonly client: number
  readonly peer: number
}

/** The ports stay reserved until this process exits. */
export async function freePorts(nodes: number): Promise<PortPair[]> {
  const blocks = await Promise.all(Array.from({ length: nodes }, reservePorts))
  return blocks.map(({ port, peerPort }) => ({ client: port, peer: peerPort }))
}

/**
 * Finds a `--base-port` for `quorate dev`, which gives node i the ports from base + 10·i. As in `reservePorts`, a
 * listener on the range's last port reserves it, here until this process exits.
 */
export async function freeBasePort(nodes: number): Promise<number> {
  const first = randomInt(RANGES)
  for (let tried = 0; tried < RANGES; tried++) {
    const base = LOWEST + ((first + tried) % RANGES) * RANGE_PORTS
    const lock = (await listenIfFree(HOST, base + RANGE_PORTS - 1))?.unref()
    const wanted = Array.from({ length: 10 * nodes }, (_, at) => base + at)
    if (lock && (await portsInUse(HOST, wanted)).length === 0) return base
    lock?.close()
  }
  throw new Error(`no free ports for ${nodes} nodes between ${LOWEST} and ${LOWEST + RANGES * RANGE_PORTS}`)
}
