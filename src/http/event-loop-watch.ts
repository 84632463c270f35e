// Measures event loop delay by how late a periodic timer fires. The timer does not keep the process alive.

import type { ProcessMetrics } from '../schemas/status.ts'
import { DELAY_SAMPLE_MS, delayRecorder, processMetrics } from '../telemetry/process-metrics.ts'
import { memoryUsage } from '../telemetry/process-memory.ts'

export interface EventLoopWatch {
  metrics(): ProcessMetrics
  stop(): void
}

export function watchEventLoop(): EventLoopWatch {
  const delays = delayRecorder()
  let last = performance.now()
  // The histogram of perf_hooks can only be read or reset as a whole, so one reader's reset would affect the others.
  const timer = setInterval(() => {
    const now = performance.now()
    delays.observe(Math.max(0, now - last - DELAY_SAMPLE_MS) / 1000)
    last = now
  }, DELAY_SAMPLE_MS)
  timer.unref()
  return { metrics: () => processMetrics(memoryUsage(), delays), stop: () => clearInterval(timer) }
}
