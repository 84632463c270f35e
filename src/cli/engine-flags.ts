// V8 controls: flags that are set before a node or a transfer starts, and a forced garbage collection.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * Disables pretenuring, by which V8 allocates directly in the old generation at sites whose objects tend to survive.
 * Here the same sites allocate both stored data and per-request objects. Pretenured request garbage keeps young objects
 * alive, so young collections copy megabytes instead of kilobytes and take 30 ms instead of 2.
 *
 * Also keeps the hidden classes of request objects through major collections that find no such object alive. The
 * optimized code that depends on them would be discarded with them.
 */
export function tuneEngine(): void {
  setFlagsFromString('--no-allocation-site-pretenuring')
  setFlagsFromString('--retain-maps-for-n-gc=100')
}

let collector: ((options: object) => void) | null = null

/** Runs a full collection and returns free pages to the operating system. Blocks for a few hundred milliseconds. */
export function collectGarbage(): void {
  if (collector === null) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('gc') as (options: object) => void // V8 defines `gc` in contexts created under this flag
  }
  collector({ type: 'major', execution: 'sync', flavor: 'last-resort' })
}

/**
 * For a command that streams records. V8 lets the heap of a long run grow to twice that of a short one, although the
 * live data is the same. Keeping it small costs about 15 µs per record.
 */
export function keepHeapSmall(): void {
  setFlagsFromString('--semi-space-growth-factor=1')
  setFlagsFromString('--heap-growing-percent=30')
}
