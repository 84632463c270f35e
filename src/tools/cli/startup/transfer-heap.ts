// Gives a transfer the garbage collection of a node, with a young generation of a fixed size.
//
// A record lives until its batch is answered. In a young generation of V8's initial size, every record would be copied
// twice and then need a major collection; one that grows freely would make a long run take more memory than a short one.
// V8 reads its size limits only at the start of the process, but its growth factor whenever it grows.

import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { allowGarbage, tuneEngine } from './engine-flags.ts'

const SEMI_SPACE_BYTES = 16 * 1024 * 1024
const GROWTH_FACTOR_MAX = 4
const POLL_MS = 50
/** A transfer's live heap has about this size however long it runs, so a fixed share of garbage keeps it bounded. */
const HEAP_BYTES = 16 * 1024 * 1024

export function tuneForTransfer(): void {
  tuneEngine()
  allowGarbage(2 * HEAP_BYTES, HEAP_BYTES)
  sizeYoungGeneration()
}

/**
 * Lets the young generation grow to `SEMI_SPACE_BYTES` and no further. It keeps polling, because V8 shrinks the young
 * generation while the command waits.
 */
function sizeYoungGeneration(): void {
  let factorInForce = 0
  const adjust = (): void => {
    const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')
    const bytes = space === undefined ? Infinity : space.space_used_size + space.space_available_size
    const factor = Math.max(1, Math.min(GROWTH_FACTOR_MAX, Math.floor(SEMI_SPACE_BYTES / bytes)))
    if (factor !== factorInForce) setFlagsFromString(`--semi-space-growth-factor=${factor}`)
    factorInForce = factor
  }
  adjust()
  setInterval(adjust, POLL_MS).unref()
}
