// How much of the JavaScript heap the decoded requests of one front end may take. Bodies and values are buffers outside
// the heap, but what is parsed from them is inside, and V8 ends the process when the heap is full.

import { getHeapStatistics } from 'node:v8'

const MIB = 1024 * 1024
/** The heap's limit includes a server's young generation, which cannot keep a request that waits. */
const YOUNG_BYTES = 48 * MIB

export const HEAP_SHARE_BYTES: number = Math.max(8 * MIB, (getHeapStatistics().heap_size_limit - YOUNG_BYTES) / 4)
