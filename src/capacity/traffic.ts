// Bytes that travel between nodes for one request. Decides how often a value is sent: to every home that is not the node that was asked, and
// from every home that a read asks, unless the node has a copy itself and can tell by digests that theirs are equal.

/** A request of any item through any node. */
export interface Path {
  readonly nodes: number
  readonly copies: number
  /** Key and value. */
  readonly itemBytes: number
  /** Of a frame there and one back, beside the item. */
  readonly frameBytes: number
}

/** The part of reads that ask all homes, to heal what differs: `readAllRate` of a node. */
export const READ_ALL_RATE = 0.1

export function writeTraffic({ nodes, copies, itemBytes, frameBytes }: Path): number {
  return (copies - localCopyProbability(nodes, copies)) * (frameBytes + itemBytes)
}

/** `r`: copies that must answer. */
export function readTraffic({ nodes, copies, itemBytes, frameBytes }: Path, r: number): number {
  const own = localCopyProbability(nodes, copies)
  const asked = r + READ_ALL_RATE * (copies - r)
  return (1 - own) * asked * (frameBytes + itemBytes) + own * (asked - 1) * frameBytes
}

function localCopyProbability(nodes: number, copies: number): number {
  return Math.min(1, copies / nodes)
}
