// Measures event loop delay by how late a timer fires. The timer does not keep the process alive.
//
// Waking a process costs about as much as a small request, and a loop that mostly waits has little delay to report.
// So the timer runs at its full rate only while the loop is busy.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import type { ProcessMetrics } from '../../../support/schemas/status.ts'
import { DELAY_SAMPLE_MS, delayRecorder, processMetrics } from '../../../support/telemetry/process-metrics.ts'
import { memoryUsage } from '../../../support/telemetry/process-memory.ts'

const QUIET_SAMPLE_MS = 100
/** The loop is busy if it has waited for at most this share of the time since the last sample. */
const WAITING_SHARE_MAX = 0.5

export interface EventLoopWatch {
  metrics(): ProcessMetrics
  /** The same samples in the form of `monitorEventLoopDelay`: in nanoseconds, and including `DELAY_SAMPLE_MS`. */
  readonly intervals: RecordableHistogram
  stop(): void
}

export function watchEventLoop(): EventLoopWatch {
  // A histogram of perf_hooks can only be read or reset as a whole, so `intervals` can serve only one reader.
  const delays = delayRecorder()
  const intervals = createHistogram()
  let timer: NodeJS.Timeout
  const sampleAfter = (waitMs: number): void => {
    const startMs = performance.now()
    const idleMs = performance.nodeTiming.idleTime
    timer = setTimeout(() => {
      const elapsedMs = performance.now() - startMs
      const delayMs = Math.max(0, elapsedMs - waitMs)
      delays.observe(delayMs / 1000)
      intervals.record(Math.round((DELAY_SAMPLE_MS + delayMs) * 1e6))
      const isBusy = performance.nodeTiming.idleTime - idleMs <= elapsedMs * WAITING_SHARE_MAX
      sampleAfter(isBusy ? DELAY_SAMPLE_MS : QUIET_SAMPLE_MS)
    }, waitMs).unref()
  }
  sampleAfter(DELAY_SAMPLE_MS)
  return { metrics: () => processMetrics(memoryUsage(), delays), intervals, stop: () => clearTimeout(timer) }
}
