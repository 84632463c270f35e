// Estimates the peer traffic of one request. A write sends the value to every primary replica other than the
// coordinator. A read fetches the value from every replica that it asks, unless the coordinator has a copy and can
// compare digests instead.

/** A request for a random item through a random node. */
export interface Path {
  readonly nodes: number
  readonly copies: number
  /** Size of key and value. */
  readonly itemBytes: number
  /** Size of one request frame and its reply, excluding the item. */
  readonly frameBytes: number
}

/** The fraction of reads that ask all primary replicas for read repair (a node's `readAllRate`). */
export const READ_ALL_RATE = 0.1

export function writeTraffic({ nodes, copies, itemBytes, frameBytes }: Path): number {
  return (copies - localCopyProbability(nodes, copies)) * (frameBytes + itemBytes)
}

/** `r` is the number of replicas that must answer. */
export function readTraffic({ nodes, copies, itemBytes, frameBytes }: Path, r: number): number {
  const own = localCopyProbability(nodes, copies)
  const asked = r + READ_ALL_RATE * (copies - r)
  return (1 - own) * asked * (frameBytes + itemBytes) + own * (asked - 1) * frameBytes
}

function localCopyProbability(nodes: number, copies: number): number {
  return Math.min(1, copies / nodes)
}
