// Reserves loopback ports for the nodes of test clusters.
//
// Finding a free port and then passing it to a node is a race against other clusters that start in parallel, and the
// port is unprotected again whenever the node is down. So ports come in blocks, and a block's owner listens on its last
// port for as long as it needs the block. That is a lock across processes which ends with its holder. The range is
// below the ephemeral ports of Linux and macOS, so an outgoing connection never takes one of these ports.

import { randomInt } from 'node:crypto'
import { HOST } from '../cli/processes/child-node.ts'
import { listenIfFree, portsInUse } from '../cli/processes/free-ports.ts'

const LOWEST = 27_200
/** Enough for a node with `--processes 3`, and the lock. */
const BLOCK_PORTS = 9
const BLOCKS = 533

export interface PortBlock {
  readonly port: number
  readonly peerPort: number
  readonly sparePort: number
  release(): void
}

export async function reservePorts(): Promise<PortBlock> {
  const first = randomInt(BLOCKS)
  for (let tried = 0; tried < BLOCKS; tried++) {
    const port = LOWEST + ((first + tried) % BLOCKS) * BLOCK_PORTS
    const lock = await listenIfFree(HOST, port + BLOCK_PORTS - 1)
    if (lock === null) continue
    lock.unref().on('connection', (socket) => socket.destroy())
    const taken = await portsInUse(
      HOST,
      Array.from({ length: BLOCK_PORTS - 1 }, (_, at) => port + at),
    )
    if (taken.length === 0) return { port, peerPort: port + 1, sparePort: port + 2, release: () => void lock.close() }
    lock.close()
  }
  throw new Error(`no ports are free on ${HOST} between ${LOWEST} and ${LOWEST + BLOCKS * BLOCK_PORTS}`)
}
