// Reads the process's memory usage, even when no file descriptor is free. On Linux `process.memoryUsage()` opens a file
// in /proc and throws if it cannot. V8's heap statistics need no file, so the last reading is then adjusted by their
// change.

import { getHeapStatistics } from 'node:v8'

let last: NodeJS.MemoryUsage = { rss: 0, heapTotal: 0, heapUsed: 0, external: 0, arrayBuffers: 0 }

/** Never throws. */
export function memoryUsage(): NodeJS.MemoryUsage {
  try {
    last = process.memoryUsage()
    return last
  } catch {
    const { total_heap_size: heapTotal, used_heap_size: heapUsed, external_memory: external } = getHeapStatistics()
    const externalGrowth = external - last.external
    return {
      rss: Math.max(0, last.rss + externalGrowth + heapTotal - last.heapTotal),
      heapTotal,
      heapUsed,
      external,
      arrayBuffers: Math.max(0, last.arrayBuffers + externalGrowth),
    }
  }
}
