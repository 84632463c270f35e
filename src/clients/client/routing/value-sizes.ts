// Tells whether an operation's values are small enough for it to gather (`gathering.ts`). A coordinator without a copy
// fetches a value twice, and the size of a stored value is unknown until it is read. So the values that the client has
// lately read or written in a bucket stand for the others.

import { hasCondition, type Operation, type Success } from '../operations.ts'
import type { GatheredRoute } from './gathering.ts'

const GATHERED_BYTES_MAX = 2 << 10
/** The weight of one value in its bucket's mean. */
const SMOOTHING = 1 / 64
const BUCKETS_MAX = 1000

export class ValueSizes {
  readonly #meanBytes = new Map<string, number>()

  note({ op, bucket, content }: Operation, { values }: Success): void {
    if (op !== 'get' && content === undefined) return
    let bytes = content?.bytes.length ?? 0
    if (op === 'get') for (const { value } of values) bytes += value.length
    const mean = this.#meanBytes.get(bucket)
    if (mean === undefined && this.#meanBytes.size >= BUCKETS_MAX) this.#meanBytes.clear()
    this.#meanBytes.set(bucket, mean === undefined ? bytes : mean + SMOOTHING * (bytes - mean))
  }

  /** How an operation that any primary replica could serve may gather, if at all. */
  gatheringOf(operation: Operation): GatheredRoute['gathers'] {
    const { op, bucket, content, context } = operation
    if ((content?.bytes.length ?? 0) > GATHERED_BYTES_MAX) return undefined
    // A read with a context shares no message between nodes.
    if (op === 'get' && context !== undefined) return undefined
    // A node without a copy would forward each increment on its own.
    if (op === 'increment') return undefined
    if (isBlindWrite(operation)) return 'blind'
    return (this.#meanBytes.get(bucket) ?? Infinity) <= GATHERED_BYTES_MAX ? 'reading' : undefined
  }
}

/** Whether the coordinator writes without reading the key first. */
function isBlindWrite(operation: Operation): boolean {
  const { op, context, idempotencyKey } = operation
  return op === 'put' && context !== 'latest' && idempotencyKey === undefined && !hasCondition(operation)
}
