// The memory usage and event loop delay of the process.
// Invariant: the delay histogram is never reset, so any reader can subtract two readings without disturbing other
// readers.

import type { ProcessMetrics } from '../schemas/status.ts'
import { type LatencyHistogram, LatencyRecorder } from './latency.ts'

/** The interval between samples of a busy event loop: the default resolution of `perf_hooks.monitorEventLoopDelay`. */
export const DELAY_SAMPLE_MS = 10

/** Six buckets per doubling, from 0.5 ms to 8 s, so a percentile read from them is at most one eighth too high. */
const DELAY_BOUNDS: readonly number[] = Array.from({ length: 6 * 14 + 1 }, (_, index) =>
  Number((0.0005 * 2 ** (index / 6)).toPrecision(4)),
)

export function delayRecorder(): LatencyRecorder {
  return new LatencyRecorder(DELAY_BOUNDS)
}

export function processMetrics(memory: NodeJS.MemoryUsage, delays: LatencyHistogram): ProcessMetrics {
  return {
    rssBytes: memory.rss,
    heapUsedBytes: memory.heapUsed,
    heapTotalBytes: memory.heapTotal,
    externalBytes: memory.external,
    arrayBuffersBytes: memory.arrayBuffers,
    eventLoopDelaySeconds: delays,
  }
}
