// V8 controls: flags that are set before a node or a transfer starts, the pace of garbage collections, and a forced one.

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
  allowGarbage(0, 0)
}

/**
 * V8 starts a major collection once buffers and promoted objects together have grown by 8 MiB, but by default lets
 * young buffers reach 64 MiB before it starts a young collection. Buffers that die young, such as every read from a
 * socket, would then be freed by major collections, which cost fifty times as much. So young buffers get a share of the
 * allowed growth, within these bounds.
 */
const YOUNG_BUFFERS = { share: 1 / 4, mibMin: 4, mibMax: 16 }
/** Below `min` nothing is gained over the growth that V8 chooses. By itself, V8 chooses up to 300%. */
const GROWTH_PERCENT = { min: 25, max: 200 }
const MIB = 1 << 20

/** The flags that let up to `bytes` of garbage gather between major collections, in a heap of `heapBytes`. */
export function garbageFlags(bytes: number, heapBytes: number): string[] {
  const affordedPercent = Math.min(GROWTH_PERCENT.max, Math.floor((100 * bytes) / Math.max(1, heapBytes)))
  // With 0, V8 chooses.
  const percent = affordedPercent < GROWTH_PERCENT.min ? 0 : affordedPercent
  const youngMib = (YOUNG_BUFFERS.share * heapBytes * percent) / 100 / MIB
  const boundedMib = Math.min(YOUNG_BUFFERS.mibMax, Math.max(YOUNG_BUFFERS.mibMin, youngMib))
  // The limit on young buffers is twice this capacity. The size of the young generation is fixed when the process starts.
  return [`--heap-growing-percent=${percent}`, `--scavenger-max-new-space-capacity-mb=${Math.floor(boundedMib / 2)}`]
}

let flagsInForce: readonly string[] = []

/** Applies `garbageFlags`. V8 reads the growth at the end of each major collection. */
export function allowGarbage(bytes: number, heapBytes: number): void {
  const flags = garbageFlags(bytes, heapBytes)
  for (const flag of flags) if (!flagsInForce.includes(flag)) setFlagsFromString(flag)
  flagsInForce = flags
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
